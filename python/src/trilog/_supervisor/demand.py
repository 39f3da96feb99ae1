"""Decides how many jobs the next poll of a queue asks for. It does no I/O."""

import math
from collections.abc import Sequence

from .._batches import MAX_BATCH
from .._options import Fields
from .handler_process import Assignment
from .identity import MAX_HELD

#: The worker prefetches as many jobs as it runs in this time.
_PREFETCH_SECONDS = 0.1
#: In a fair queue it prefetches less, because a new key's job waits behind those jobs.
_FAIR_PREFETCH_SECONDS = 0.025


class Demand:
    def __init__(self, prefetch: int) -> None:
        self._prefetch = prefetch
        self._mean_run_seconds = math.inf
        #: The cluster forbids prefetching while suspects are ready.
        self.may_prefetch = True
        self.is_fair = False

    def record_run(self, seconds: float) -> None:
        """A job that has never started takes for ever, which ends prefetching until the next."""
        mean = self._mean_run_seconds
        self._mean_run_seconds = seconds if mean == math.inf else mean + (seconds - mean) / 10

    def of(self, assignments: Sequence[Assignment], leased: int) -> Fields | None:
        """Returns the fields of a poll for the processes that accept jobs, if one is worthwhile."""
        slots = sum(one.expected_slots for one in assignments)
        immediate = sum(max(0, one.free_slots) for one in assignments)
        seconds = _FAIR_PREFETCH_SECONDS if self.is_fair else _PREFETCH_SECONDS
        ahead = slots * seconds / max(self._mean_run_seconds, 1e-6)
        ahead = min(self._prefetch, int(ahead)) if self.may_prefetch else 0
        room = max(immediate, ahead + sum(one.free_slots for one in assignments))
        room = min(room, MAX_BATCH, MAX_HELD - leased)
        if room < (1 if immediate > 0 else max(1, min(MAX_BATCH, ahead // 2))):
            return None
        fields = {"max": room, "immediate": min(room, immediate)}
        return {**fields, "wait_seconds": 0} if any(one.has_turn for one in assignments) else fields
