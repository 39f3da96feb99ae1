"""Knows which stored steps a run has not called yet.

A job may have compensated for a stored failure, so it must not go on under a handler that skips
that step. "Skipped failures" in the design of TypeScript's library gives the reasons.
"""

from collections.abc import Callable, Iterable

from .._errors import TrilogError, invalid
from .._options import Fields
from .failed_steps import is_cancellation

#: How many seconds a parallel branch may do other things before it calls its failed step.
PATIENCE = 5.0


class UncalledSteps:
    def __init__(self, delivered: list[Fields]) -> None:
        failures = {step["name"]: step["error"] for step in delivered if step.get("error")}
        #: The steps with stored failures that this run has not called. Threads share it.
        self._failed = dict.fromkeys(failures)
        self._cancelled = [name for name, failure in failures.items() if is_cancellation(failure)]
        #: The job's newest stored step or wait, or None once this run has called it.
        self.last: str | None = next(
            (step["name"] for step in reversed(delivered) if step["kind"] != "cursor"), None
        )
        #: Wakes the calls that are held back.
        self.on_called: Callable[[], object] = bool

    def has_failure(self) -> bool:
        return bool(self._failed)

    def note_call(self, name: str) -> None:
        self._forget([name])

    def note_cursor_read(self) -> None:
        """A stored cursor lets an unchanged handler resume behind any step."""
        self.last = None
        self._forget(list(self._failed))

    def note_return_before_steps(self) -> None:
        """Such a handler has found that its job is not needed, or has worked without steps."""
        if not self.has_failure():
            self.last = None
        self._forget(list(self._failed))

    def note_parallel_tasks(self) -> None:
        """A replay is faster, so it may cancel a task before that has reached its step."""
        cancelled, self._cancelled = self._cancelled, []
        self._forget(cancelled)

    def _forget(self, names: Iterable[str]) -> None:
        had_failure = self.has_failure()
        for name in names:
            self._failed.pop(name, None)
            if name == self.last:
                self.last = None
        if had_failure and not self.has_failure():
            self.on_called()

    def refusal(self) -> TrilogError | None:
        """Returns the error of the attempt if its handler goes on now, if any."""
        if not (steps := list(self._failed)):
            return None
        return invalid(
            "continue the job",
            f"it may have compensated for the failure of step {steps[0]!r}, but this handler goes "
            "on without calling that step. Restore the call and the code that catches its error, "
            "ahead of any new step, and retry the job if it is dead. The step's function may be "
            "empty. If the handler is unchanged, something that it reads outside steps has changed "
            "its path",
        )
