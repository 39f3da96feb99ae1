"""A handler that returns must not leave the failure of a step in a task that it never awaited."""

import asyncio
from collections.abc import Callable
from typing import NamedTuple

from .._errors import StepError
from .branches import current_task, watch_races


class _Raised(NamedTuple):
    step: str
    task: asyncio.Task[object] | None
    #: The steps and waits that the handler had called by then.
    called: frozenset[str]


class BranchFailures:
    def __init__(self) -> None:
        self._races: dict[str, Callable[[], bool]] = {}
        self._raised: list[_Raised] = []
        #: The steps that other threads than the handler's have called.
        self.in_threads: set[str] = set()

    def watch(self, step: str) -> None:
        """Is called in the task of a step that runs in parallel with the handler."""
        self._races[step] = watch_races()

    def has_lost(self, step: str | None) -> bool:
        return step in self._races and self._races[step]()

    def note_raise(self, step: str, called: dict[str, None]) -> None:
        self._raised.append(_Raised(step, current_task(), frozenset(called)))

    @property
    def has_raised(self) -> bool:
        return bool(self._raised)

    def is_excused(self, step: str) -> bool:
        """A handler that has caught one failure may leave its earlier calls unawaited."""
        # Nothing shows a race among threads, so each of several may be its loser.
        may_have_lost = step in self.in_threads and len(self.in_threads) > 1
        return (
            may_have_lost
            or self.has_lost(step)
            or any(
                step in one.called and _unretrieved_error_of(one.task) is None
                for one in self._raised
            )
        )

    def unretrieved(self) -> StepError | None:
        errors = (
            _unretrieved_error_of(one.task) for one in self._raised if not self.is_excused(one.step)
        )
        return next((error for error in errors if error is not None), None)

    def clear(self) -> None:
        """The tasks refer to the run through their errors."""
        self._races.clear()
        self._raised.clear()


def _unretrieved_error_of(task: object) -> StepError | None:
    """Calling `exception` would retrieve it."""
    error = getattr(task, "_exception", None) if getattr(task, "_log_traceback", False) else None
    return error if isinstance(error, StepError) else None
