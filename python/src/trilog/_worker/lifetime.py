"""Decides when a handler process starts no more jobs: at a stop, or when it is retired."""

import itertools
import sys
from collections.abc import Callable

from .alarm import Alarm
from .options import WorkerOptions
from .protocol import FromHandlers
from .stop import Stop
from .stop_signals import StopSignals

#: macOS reports the peak of memory in bytes, and Linux in KiB.
_UNITS_PER_MIB = 1 << 20 if sys.platform == "darwin" else 1 << 10


class Lifetime:
    def __init__(self, options: WorkerOptions, send: Callable[[FromHandlers], None]) -> None:
        self._options = options
        self._send = send
        self._job_numbers = itertools.count(1)
        self._is_retired = False
        self.stop = Stop()
        self.signals = StopSignals(self.stop, lambda: send(("ask",)))
        #: Wakes the thread that applies the limits on time.
        self.alarm = Alarm()

    @property
    def is_over(self) -> bool:
        return self._is_retired or self.stop.is_requested

    def retire(self) -> None:
        self._is_retired = True
        self.alarm.set()

    def admit_job(self) -> bool:
        """The supervisor cannot count for it, because it sends prefetched jobs ahead."""
        if (limit := self._options.max_jobs) is None:
            return True
        if (number := next(self._job_numbers)) == limit:
            self._reach_limit(f"it has started {limit:,} job{'' if limit == 1 else 's'}")
        return number <= limit

    def check_memory(self) -> None:
        if (limit := self._options.max_memory) is None:
            return
        # Windows lacks the module `resource`, so the worker command refuses the limit there.
        if sys.platform == "win32":
            return
        import resource

        peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // _UNITS_PER_MIB
        if peak > limit:
            self._reach_limit(f"it has used {peak:,} MiB, and the limit is {limit:,}")

    def _reach_limit(self, reason: str) -> None:
        if not self.is_over:
            self._send(("retire", reason))
            self.retire()
