"""Decides what a worker does with a job whose input does not fit the queue's type.

During a rolling deployment, a worker of another release may accept that input.
"""

import logging
import math
import random

from . import _clock
from ._errors import PermanentError, Release, awaiting_repair
from ._json import time_of
from ._options import Duration, Fields, seconds_of

log = logging.getLogger("trilog")

_MIN_DELAY = 1
#: The delay grows with the job's age, so that an invalid job is delivered a few dozen times.
_DELAY_SHARE = 0.05
_WARNING_INTERVAL = 60
_DEFAULT_GRACE = 3_600


class InputRelease(Release):
    """Releases a refused job. A release stores no error, so the job's log gets the reason."""

    def __init__(self, refusal: str, delay: float) -> None:
        super().__init__(delay=delay)
        self.log_line = f"[Released back to the queue because its input is invalid: {refusal}]"


class InvalidInputGrace:
    def __init__(self, grace: Duration | None = None) -> None:
        self._grace = _DEFAULT_GRACE if grace is None else seconds_of("invalid_input_grace", grace)
        self._warned_at = -math.inf

    def error_for(self, job: Fields, refusal: str) -> Release | PermanentError:
        """Returns the exception that releases a refused job, or that makes it dead."""
        return self.release_of(job, refusal, "be dead") or awaiting_repair(refusal)

    def release_of(self, job: Fields, refusal: str, consequence: str) -> Release | None:
        """Returns None once the grace has ended. `consequence` is what the job will do then."""
        age = _clock.wall() - _due_time(job)
        # A timestamp in the distant future would otherwise keep the job alive until then.
        if abs(age) >= self._grace:
            return None
        remaining = self._grace - age
        if _clock.monotonic() - self._warned_at >= _WARNING_INTERVAL:
            self._warned_at = _clock.monotonic()
            text = (
                "Job %s was released back to the queue because its input is invalid, and will %s "
                "unless a worker accepts it within %ds: %s"
            )
            shown = "".join(one if one.isprintable() else repr(one)[1:-1] for one in refusal)
            log.warning(text, job["address"], consequence, math.ceil(remaining), shown)
        # Jobs that became due together would all go to the worker that is idle as it refuses them.
        delay = max(_MIN_DELAY, age * _DELAY_SHARE) * random.uniform(1, 2)
        return InputRelease(refusal, min(remaining, delay))


def _due_time(job: Fields) -> float:
    """Any producer can set the time and the header, so neither has to be valid."""
    try:
        added_at = time_of(job["time"]).timestamp()
    except ValueError:
        return math.inf
    try:
        return max(added_at, float(job["headers"]["trilog-not-before"]) / 1000)
    except KeyError, TypeError, ValueError:
        return added_at
