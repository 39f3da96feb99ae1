"""The warnings about handlers that probably do not do what their authors expect."""

import logging

from .._attempt import Attempt

log = logging.getLogger("trilog")


class Advice:
    def __init__(self, attempt: Attempt) -> None:
        self._job, self._queue = attempt.job, attempt.queue

    def once(self, subject: str, predicate: str) -> None:
        if subject not in self._queue.advised:
            self._queue.advised.add(subject)
            self._warn(predicate)

    def _warn(self, predicate: str) -> None:
        log.warning("Job %s %s", self._job["address"], predicate)

    def ended_with_stored_failure(self, step: str) -> None:
        self._warn(
            f"has failed with the stored error of step {step!r}, which no retry repeats, so "
            "retrying the job does not help. A rerun (trilog job rerun) repeats every step, so "
            "start one only if the job has undone its other steps"
        )

    def ignored_option(self, option: str, step: str) -> None:
        self.once(
            option,
            f"ignores the {option} of step {step!r}, because it is called inside another step or "
            "before the handler. Give the option to a step that the handler itself calls",
        )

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
            "retries than its queue. Raise the queue's option retries to allow more",
        )
