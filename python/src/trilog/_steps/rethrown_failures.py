"""Keeps a job that has rethrown a stored failure from going on without receiving it again."""

import contextlib
from collections.abc import Iterator

from .._errors import PermanentError, StepError, awaiting_repair
from .._verdicts import members_of
from .deferred_failures import DeferredFailures


def failed_steps_in(raised: BaseException) -> list[str]:
    """Returns the steps whose errors are this one, or among its causes, contexts and members."""
    seen: dict[int, BaseException] = {}
    waiting = [raised]
    while waiting:
        if id(error := waiting.pop()) not in seen:
            seen[id(error)] = error
            linked = (error.__cause__, error.__context__, *members_of(error))
            waiting += [one for one in linked if one is not None]
    return [error.step for error in seen.values() if isinstance(error, StepError)]


class RethrownFailures:
    def __init__(self, cursor: DeferredFailures, has_own_cursor: bool) -> None:
        self._cursor = cursor
        #: The steps whose failures earlier runs have rethrown.
        self._earlier = list(cursor.rethrown)
        #: A cursor lets an unchanged handler resume behind the failed step.
        self._required = [] if has_own_cursor else self._earlier
        #: The messages of the stored failures that this run has received, by step.
        self.received: dict[str, str] = {}
        #: One entry for each call that is held back. A list needs no lock among threads.
        self._held_calls: list[None] = []

    @property
    def missing(self) -> str | None:
        """A step whose failure an earlier run has rethrown, and this one has not received."""
        return next((step for step in self._required if step not in self.received), None)

    @property
    def is_holding_calls(self) -> bool:
        return bool(self._held_calls)

    @contextlib.contextmanager
    def holding(self) -> Iterator[None]:
        self._held_calls.append(None)
        try:
            yield
        finally:
            self._held_calls.pop()

    def note_raised(self, error: BaseException) -> str:
        """Is called with the error that has ended the handler. Returns the note for its report."""
        linked, received = failed_steps_in(error), self.received.copy()
        if linked:
            steps = [step for step in linked if step in received]
        else:
            text = " ".join(one for one in error.args if isinstance(one, str))
            steps = [step for step, message in received.items() if message and message in text]
        gives_up = isinstance(error, PermanentError) and not error._awaits_repair
        for step in list(received) if gives_up and not linked and not steps else steps:
            self._cursor.add_rethrown(step)
        if (repeated := next((step for step in steps if step in self._earlier), None)) is None:
            return ""
        return (
            f"The failure of step {repeated!r} was stored in an earlier run, and no retry repeats "
            "that step. Run the job again with `trilog job rerun`"
        )

    def refusal(self) -> PermanentError | None:
        """Returns the error with which the job dies if its handler goes on now, if any."""
        if (step := self.missing) is None:
            return None
        return awaiting_repair(
            f"Cannot continue the job: it has gone on from the failure of step {step!r} and may "
            "have compensated for it, but this handler no longer calls that step before it goes "
            "on. Run the job again with `trilog job rerun`, or cancel it"
        )
