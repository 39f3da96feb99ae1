"""Times the leases of a worker that has `abort_when_cut_off` on the worker's own clock."""

import asyncio
from collections.abc import Callable, Iterable

from .. import _clock
from .leases import Leases

_CHECK_SECONDS = 0.1


class Deadlines:
    def __init__(self, leases: Leases, on_expired: Callable[[set[str]], None]) -> None:
        self._leases = leases
        self._on_expired = on_expired
        #: A check is scheduled exactly while this has entries.
        self._ends: dict[str, float] = {}

    def confirm(self, names: Iterable[str], since: float) -> None:
        """Records a delivery or a renewal."""
        was_empty = not self._ends
        self._ends.update(dict.fromkeys(names, since + self._leases.seconds))
        if was_empty:
            self._schedule()

    def _schedule(self) -> None:
        if self._ends:
            asyncio.get_running_loop().call_later(_CHECK_SECONDS, self._check)

    def _check(self) -> None:
        now, held = _clock.monotonic(), self._ends.keys() & self._leases.names
        expired = {name for name in held if self._ends[name] <= now}
        self._ends = {name: self._ends[name] for name in held - expired}
        self._schedule()
        if expired:
            self._on_expired(expired)
