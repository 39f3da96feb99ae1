"""A queue has one place in the line for shared slots, so the queues take turns.

A job that gets no slot soon is released, but its queue keeps its place. The supervisor then takes
no jobs for it until its turn, for which a slot stays free during one short poll.
"""

import math
from collections.abc import Callable

from .._clock import monotonic
from .._shared_slots import Pool, Wake
from .alarm import Alarm
from .protocol import FromHandlers

#: A job waits this long for a slot before it is released.
_WAIT_SECONDS = 0.2
#: A slot stays free this long for a poll, whose coordinator may be unavailable.
_RESERVE_SECONDS = 0.2
#: A turn lasts at least this long, because a switch of threads costs more than a very short job.
_TURN_SECONDS = 0.005


class Seat:
    """It knows runs by the names of their jobs. Its owner holds the pool's lock in each call."""

    def __init__(
        self,
        pool: Pool,
        number: int,
        send: Callable[[FromHandlers], None],
        alarm: Alarm,
        needs: Callable[[], tuple[bool, bool]],
        wake: Wake,
    ) -> None:
        """`needs` returns whether a run lacks only a slot, and whether a new job could start."""
        self.pool, self._number, self._send, self._alarm = pool, number, send, alarm
        self._needs, self._wake = needs, wake
        self._runs: set[str] = set()
        #: The slots that the queue has, and in which nothing runs yet.
        self._spare = 0
        self._turn_began = -math.inf
        self._in_line_since = math.inf
        self._reserved_until = math.inf
        #: Whether the supervisor takes no jobs for the queue until its turn.
        self._is_awaited = False

    def take(self, name: str) -> bool:
        if self._spare:
            self._spare -= 1
        elif self.pool.has_room:
            self.pool.used += 1
            self._turn_began = monotonic()
        else:
            return False
        self._runs.add(name)
        return True

    def free(self, name: str) -> None:
        if name not in self._runs:
            return
        self._runs.remove(name)
        is_turn_over = monotonic() - self._turn_began >= _TURN_SECONDS
        if is_turn_over or self.pool.used > self.pool.size or not self._needs()[0]:
            self.pool.used -= 1
        else:
            self._spare += 1

    def grant(self) -> Wake:
        self._spare += 1
        self._turn_began, self._in_line_since = monotonic(), math.inf
        return self._wake

    def resize(self, size: int) -> None:
        self._send(("resize", self._number, size))

    def settle(self) -> list[Wake]:
        """Follows a change of the needs. If a run lacks only a slot, the caller must try `take`."""
        wakes = []
        while True:
            self._adjust()
            spare = self._spare
            wakes += self.pool.hand_over(self)
            if self._spare == spare:
                return wakes

    def _adjust(self) -> None:
        has_run, has_room = self._needs()
        wants_turn = self._is_awaited and has_room and not has_run
        if wants_turn and self._spare:
            self._is_awaited = wants_turn = False
            self._reserved_until = monotonic() + _RESERVE_SECONDS
            self._alarm.set(self._reserved_until)
            self._send(("turn", self._number))
        if not has_run and self._spare:
            kept = int(has_room and self._reserved_until < math.inf)
            self.pool.used -= self._spare - kept
            self._spare = kept
        lacks_slot = wants_turn or (has_run and not self._spare and not self.pool.has_room)
        if lacks_slot and self._in_line_since == math.inf:
            self._in_line_since = monotonic()
            self._alarm.set(self._in_line_since + _WAIT_SECONDS)
            self.pool.line.append(self)
        elif not (wants_turn or has_run) and self._in_line_since < math.inf:
            self._in_line_since = math.inf
            self.pool.line.remove(self)

    def end_turn(self, has_jobs: bool) -> None:
        """After a turn with jobs, the supervisor awaits the next one."""
        self._reserved_until = math.inf
        self._is_awaited |= has_jobs

    def must_release(self, has_jobs: bool, now: float) -> bool:
        """Applies the limits on time, and returns whether the queue's waiting jobs must go back."""
        if now >= self._reserved_until:
            self._reserved_until = math.inf
        self._alarm.set(self._reserved_until)
        if not has_jobs:
            return False
        if now < (due := self._in_line_since + _WAIT_SECONDS):
            self._alarm.set(due)
            return False
        self._is_awaited = True
        self._send(("await_turn", self._number))
        return True
