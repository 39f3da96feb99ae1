"""Sends the writes of a run with the version of its worker."""

from .._attempt import Attempt
from .._errors import invalid
from .._options import Fields
from .._requests import Operation
from .uncalled_steps import UncalledSteps
from .writes import write


def require_version(attempt: Attempt, action: str) -> None:
    if not attempt.queue.version:
        declaration = "event.workflow" if attempt.queue.event else "client.workflow"
        reason = f"that needs a workflow with a version. Pass version=1 to {declaration}"
        raise invalid(action, reason)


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
        if not attempt.queue.version or is_open_wait or self._uncalled.has_required():
            return (yield from write(attempt, route, name, fields))
        response = yield from write(
            attempt, route, name, {**fields, "version": attempt.queue.version}
        )
        self.is_stored = True
        return response
