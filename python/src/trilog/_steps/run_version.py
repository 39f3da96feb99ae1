"""Sends the writes of a run with the version of its worker."""

from .._attempt import Attempt
from .._options import Fields
from .._requests import Operation
from .uncalled_steps import UncalledSteps
from .writes import write


class RunVersion:
    def __init__(self, attempt: Attempt, uncalled: UncalledSteps) -> None:
        self._attempt, self._uncalled = attempt, uncalled
        #: Whether the job began with a version, so that its handler must match its whole record.
        self.is_strict = attempt.match.version > 0
        #: Whether older workers are kept from the job, as they must be before a step has an effect.
        self.is_stored: bool = not attempt.job.get("versioned", {}).get("needs_version")

    def write(self, route: str, name: str | None, fields: Fields) -> Operation[Fields]:
        attempt = self._attempt
        # A rollback must still reach a job that this worker has only replayed.
        is_open_wait = self.is_strict and route == "wait" and name in attempt.match.open_waits
        if is_open_wait or self._uncalled.has_required():
            return (yield from write(attempt, route, name, fields))
        response = yield from write(
            attempt, route, name, {**fields, "version": attempt.queue.version}
        )
        self.is_stored = not response.get("needs_version")
        return response
