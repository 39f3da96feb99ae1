"""Warns about handlers that rely on what only a workflow does, once for each declared queue."""

import logging
import math

from .. import _clock
from .._attempt import Attempt
from .._json import time_of
from .._options import Fields
from .messages import SENT_HEADER

log = logging.getLogger("trilog")

_DEFAULT_UNIQUE_FOR_SECONDS = 3_600


class Advice:
    def __init__(self, attempt: Attempt) -> None:
        self._job, self._queue = attempt.job, attempt.queue

    def once(self, subject: str, predicate: str) -> None:
        if subject not in self._queue.advised:
            self._queue.advised.add(subject)
            self._warn(predicate)

    def _warn(self, predicate: str) -> None:
        log.warning("Job %s %s", self._job["address"], predicate)

    def suspended_after_failure(self, step: str) -> None:
        self.once(
            "caught step",
            f"was suspended although step {step!r} had failed. It runs again after the wait, even "
            f"if an except block has compensated for it. With {self._declaration}, a step is "
            "retried before its error is raised, and does not run again afterwards",
        )

    def suspended_in(self, name: str, wait: Fields) -> None:
        """The id of a child or of a sent job is only a label, and no subscription holds an id."""
        job = self._job
        is_label = "parent" in job or SENT_HEADER in job.get("headers", {})
        if job["id"] is None or is_label or self._queue.event:
            return
        end = _clock.application_time() + wait.get("seconds", 0 if "children" in wait else math.inf)
        if "until_ms" in wait:
            end = wait["until_ms"] / 1000
        try:
            added_at = time_of(job["time"]).timestamp()
        except ValueError:  # Any producer can set the time.
            return
        if end - added_at > _DEFAULT_UNIQUE_FOR_SECONDS:
            self.once(
                "id",
                f"may still be in wait {name!r} when its id expires, which by default is an hour "
                "after it was added. Adding that id again then starts a second job. With "
                "client.workflow, an id lasts until its job has finished",
            )

    def skipped_step(self, step: str) -> None:
        """Every such job warns, because the line is how an operator finds it."""
        self._warn(
            f"has gone on without calling {step!r}, the last step or wait that it had stored. If "
            "that was a compensation, the job may have continued work that it had undone, so "
            "check it. Compensate only for a StepError"
        )

    def ended_with_stored_failure(self, step: str) -> None:
        self._warn(
            f"has ended with the stored failure of step {step!r}, which no retry repeats. A rerun "
            "repeats every step, so start one only if the job has undone its other steps"
        )

    def ignored_retries(self, step: str) -> None:
        reason = f"only a workflow retries single steps. Use {self._declaration}"
        if self._queue.is_workflow:
            reason = "it is nested. Give the option to the outermost step"
        self.once("retries", f"ignores the retries of step {step!r}, because {reason}")

    def ignored_timeout(self, step: str) -> None:
        reason = "only the outermost steps of a workflow have one"
        self.once("timeout", f"ignores the timeout of step {step!r}, because {reason}")

    def replayed_before_save(self, step: str, cursor: str) -> None:
        self.once(
            "repeated name",
            f"has moved cursor {cursor!r} right after replaying step {step!r}, which was stored "
            "before the cursor's first save. If a loop repeats that name, the step has run only "
            "once. Add the item to the name",
        )

    def excess_retries(self, step: str, retries: float) -> None:
        self.once(
            "excess retries",
            f"gives step {step!r} only the {retries} retries of its workflow. Raise that setting "
            "to let the step have more",
        )

    @property
    def _declaration(self) -> str:
        return "event.workflow" if self._queue.event else "client.workflow"
