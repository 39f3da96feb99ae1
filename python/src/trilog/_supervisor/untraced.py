"""Keeps a supervisor's polls and renewals out of the application's traces."""

import contextlib
import sys


def untraced() -> contextlib.AbstractContextManager[object]:
    """`opentelemetry-instrument` instruments aiohttp in every interpreter that it reaches."""
    utilities = sys.modules.get("opentelemetry.instrumentation.utils")
    return getattr(utilities, "suppress_instrumentation", contextlib.nullcontext)()
