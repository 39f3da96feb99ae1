"""Replays one record with the classes of a worker.

A worker stores its version before it starts a step, so no step runs if that write ends the run.
"""

import contextlib
import dataclasses
import logging
import math
import sys
from typing import Any, Literal, NamedTuple

from .._attempt import Attempt, Terms
from .._attempt_log import Line
from .._definition import Definition
from .._errors import Retry, StepError, Suspended, invalid
from .._job import AsyncJob, Job
from .._logs import running_attempt
from .._options import Fields
from .._steps import deferred_failures, failure_codes, input_defaults
from .._worker.wrappers import Handler
from ._local_run import LocalReporter, LocalRun

OWN_CURSORS = (input_defaults.CURSOR, deferred_failures.CURSOR, failure_codes.CURSOR)

_TERMS: Terms = {
    "retries": math.inf,
    "keeps_results": True,
    "keeps_logs": True,
}


class Verdict(NamedTuple):
    outcome: Literal["continues", "held", "throws"]
    error: BaseException | None = None
    called: tuple[str, ...] = ()
    waived: tuple[str, ...] = ()
    cursors_outside_steps: tuple[str, ...] = ()


class Replay(LocalRun):
    """`job` has the fields of a delivery that do not depend on attempts."""

    def __init__(self, queue: Definition, handler: Handler, job: Fields) -> None:
        # A copy has warnings of its own, so the replay suppresses none of a worker's.
        queue = dataclasses.replace(
            queue,
            client_middleware=[self._keep_job, *queue.client_middleware],
            hooks={},
            advised=set(),
        )
        versioned = {**job["versioned"], "needs_version": True}
        job = {**job, "attempt": 1, "last_attempt": False, "versioned": versioned}
        super().__init__(_Reporter(), queue, handler, job, _TERMS)
        self._view: Job[Any] | AsyncJob[Any] | None = None
        self.verdict = Verdict("continues")

    def _keep_job(self, job: Any) -> contextlib.AbstractContextManager[None]:
        self._view = job
        return contextlib.nullcontext()

    def start_trace(self) -> None:
        """A replay is no attempt of the job, so it has no span."""

    def respond(self, route: str, fields: Fields) -> Fields:
        if _is_own_save(route, fields):
            # Such a save would otherwise count as the write of the version.
            return {"needs_version": True}
        if isinstance(self._view, Job):
            # Other branches may have stored results yet to receive.
            self._view._order.turn(sys.maxsize)
        self.end(None, {}, Suspended())
        raise Suspended

    async def respond_async(self, route: str, fields: Fields) -> Fields:
        if isinstance(self._view, AsyncJob) and not _is_own_save(route, fields):
            await self._view._order.turn(sys.maxsize)
        return self.respond(route, fields)

    def decide(self) -> None:
        if self.match.refusal is not None or self.hold is not None:
            reason = self.match.refusal if self.hold is None else self.hold.reason
            self.verdict = Verdict("held", invalid("continue the job", str(reason)))
        # A handler that has compensated for a stored failure usually raises it again.
        elif self.failure is not None and not isinstance(self.failure, StepError | Retry):
            self.verdict = Verdict("throws", self.failure)
        # The `finally` blocks of the handler may call further steps from now on.
        if self._view is not None:
            steps = self._view._lazy_steps.get()
            called, waived = steps.names_at_refusal or (steps.names.called, steps.waived)
            self.verdict = self.verdict._replace(
                called=tuple(called),
                waived=tuple(waived),
                cursors_outside_steps=tuple(steps.cursors_outside_steps),
            )


class _Reporter(LocalReporter):
    """Passes on the outcome of a replay, and discards everything else."""

    def report(self, attempt: Attempt, route: str | None, fields: Fields) -> None:
        assert isinstance(attempt, Replay)
        attempt.decide()

    def report_progress(self, attempt: Attempt, value: object) -> None:
        pass

    def report_line(self, address: str, line: Line) -> None:
        pass


def _is_own_save(route: str, fields: Fields) -> bool:
    return route == "save" and fields["name"] in OWN_CURSORS


# The warnings of a worker would describe retries and deaths that a replay does not cause.
logging.getLogger("trilog").addFilter(lambda _: not isinstance(running_attempt.get(), Replay))
