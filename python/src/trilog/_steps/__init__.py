"""The steps, cursors, waits and messages of a job.

lib/client/workflows/DESIGN.md states the rules, which the TypeScript library shares.
"""

from .names import step_key

__all__ = ["step_key"]
