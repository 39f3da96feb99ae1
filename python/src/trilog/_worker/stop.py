"""The deadlines of a worker's stop."""

import math

from .._clock import monotonic

#: A stop waits this long for the end of its polls, whose responses may have jobs to release.
LAST_POLL_SECONDS = 3.0
#: After a second signal, it waits only for the round trip to a healthy server.
_ROUND_TRIP_SECONDS = 0.25


class Stop:
    """It takes no lock, because signal handlers call it."""

    def __init__(self) -> None:
        self.is_requested = False
        self.abort_at = math.inf
        #: From this time on, a job starts no step, which the abort would probably cut off.
        self.drain_at = math.inf
        self.abandon_polls_at = math.inf

    def request(self, grace_seconds: float) -> None:
        now = monotonic()
        is_urgent = grace_seconds == 0 and self.is_requested
        poll_seconds = _ROUND_TRIP_SECONDS if is_urgent else LAST_POLL_SECONDS
        self.abandon_polls_at = min(self.abandon_polls_at, now + poll_seconds)
        self.abort_at = min(self.abort_at, now + grace_seconds)
        self.drain_at = min(self.drain_at, now + grace_seconds / 2)
        self.is_requested = True
