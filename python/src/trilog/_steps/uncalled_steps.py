"""Knows which stored steps a run has not called yet.

A job with a version requires every step and wait. One of version 0 requires its waits, the steps
that have failed, and its newest entry. "Versions" and "Jobs of version 0" in the design of
TypeScript's library give the reasons.
"""

from collections.abc import Callable, Iterable

from .._errors import TrilogError, invalid
from .._holds import RecordMatch
from .._options import Fields
from .branches import is_in_race
from .failed_steps import is_cancellation
from .names import Ended

#: How many seconds a parallel branch may do other things before it calls its stored step.
PATIENCE = 5.0
#: A run keeps its slot for this long, in which the other branches usually finish their replay.
SECONDS_IN_SLOT = 0.02


class UncalledSteps:
    def __init__(self, delivered: list[Fields], match: RecordMatch) -> None:
        self._match = match
        failures = {step["name"]: step["error"] for step in delivered if step.get("error")}
        #: The kinds of the entries that this run must still call or waive. Threads share it.
        self._required = match.required
        cancelled = [name for name, failure in failures.items() if is_cancellation(failure)]
        self._has_cancellations = bool(cancelled)
        #: The steps that a job without a version need not call once it has parallel tasks.
        self._cancelled = [] if match.version else cancelled
        #: Whether a result may still wait for the calls of the entries that precede it.
        self.keeps_order = match.version > 0
        #: A wait that the handler has called, and the signal that has ended it but is not accepted.
        self._unaccepted: tuple[str, str] | None = None
        #: Wakes the calls that are held back.
        self.on_called: Callable[[], object] = bool

    def has_required(self) -> bool:
        return bool(self._required)

    def note_call(self, name: str) -> None:
        self._forget([name])

    def is_early(self, name: str, ended: Ended) -> bool:
        """Whether this result could cancel a task that has yet to call an earlier entry."""
        if not self.keeps_order or name not in self._required or next(iter(self._required)) == name:
            return False
        return ended.error is not None or self._has_cancellations or is_in_race()

    def note_unaccepted_signal(self, wait: str, signal: str) -> bool:
        """Returns False if the wait may be replayed all the same, because it is waived."""
        if wait in self._required:
            self._unaccepted = self._unaccepted or (wait, signal)
        return wait in self._required

    def excuse_all(self) -> None:
        """Lets a job of version 0 go on without its record. One with a version is never excused."""
        if not self._match.version:
            self._forget(list(self._required))

    def note_parallel_tasks(self) -> None:
        """A replay is faster, so it may cancel a task before that has reached its step."""
        cancelled, self._cancelled = self._cancelled, []
        self._forget(cancelled)

    def _forget(self, names: Iterable[str]) -> None:
        # A `finally` block that the refusal itself has started must not lift it.
        if self._match.refusal is not None:
            return
        count = len(self._required)
        for name in names:
            self._required.pop(name, None)
        if len(self._required) < count and (self.keeps_order or not self._required):
            self.on_called()

    def refuse(self) -> TrilogError | None:
        """Returns the error of the attempt if its handler goes on now, if any."""
        if (first := next(iter(self._required.copy().items()), None)) is None:
            return None
        self._match.refusal = self._reason_of(*first)
        return invalid("continue the job", self._match.refusal)

    def _reason_of(self, name: str, kind: str) -> str:
        if self._unaccepted is None:
            return self._match.reason_of(name, kind)
        wait, signal = self._unaccepted
        return (
            f"signal {signal!r} has ended its wait {wait!r}, but this handler does not accept "
            "that signal there. Deploy code that accepts that signal in this wait"
        )
