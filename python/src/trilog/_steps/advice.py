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
            f"was suspended although step {step!r} had failed. That step will run again after the "
            f"wait, even if an except block has compensated for it. With {self._declaration}, a "
            "step is retried before its error is raised, and does not run again afterwards",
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
                "after it was added. Adding a job with the same id would then start a second job. "
                "Use client.workflow, which deduplicates an id until its job has finished",
            )

    def skipped_step(self, step: str) -> None:
        """Every such job warns, because the line is how an operator finds it."""
        self._warn(
            f"has gone on without calling {step!r}, the last step or wait that an earlier run had "
            "stored. If that step undid earlier work (a compensation), the job may now have "
            "continued that work, so check its effects. In your handler, compensate only when you "
            "catch a StepError"
        )

    def ended_with_stored_failure(self, step: str) -> None:
        self._warn(
            f"has failed with the stored error of step {step!r}, which no retry repeats, so "
            "retrying the job does not help. A rerun (trilog job rerun) repeats every step, so "
            "start one only if the job has undone its other steps"
        )

    def omitted_outcomes(self, wait: str) -> None:
        self.once(
            "omitted outcomes",
            f"has received outcomes without their results or errors in {wait!r} (omitted is True), "
            "because the results of all its children share less than 512 KiB. Return smaller "
            "results, or call job.restart (continue-as-new) between the calls of job.children",
        )

    def ignored_retries(self, step: str) -> None:
        reason = f"only a workflow retries single steps. Use {self._declaration}"
        if self._queue.is_workflow:
            reason = "it is nested. Give the option to the outermost step"
        self.once("retries", f"ignores the retries of step {step!r}, because {reason}")

    def ignored_timeout(self, step: str) -> None:
        reason = (
            "that option works only in a workflow (client.workflow), and not for a step inside "
            "another step"
        )
        self.once("timeout", f"ignores the timeout of step {step!r}, because {reason}")

    def replayed_before_save(self, step: str, cursor: str) -> None:
        self.once(
            "repeated name",
            "seems to use one step name for every item of a loop, because it has moved cursor "
            f"{cursor!r} right after replaying step {step!r}. If so, that step ran only for the "
            "first item. Give each item its own step name",
        )

    def excess_retries(self, step: str, retries: float) -> None:
        self.once(
            "excess retries",
            f"retries step {step!r} at most {retries} times, because a step cannot have more "
            "retries than its workflow. Raise the workflow's option retries to allow more",
        )

    @property
    def _declaration(self) -> str:
        return "event.workflow" if self._queue.event else "client.workflow"
