"""Decides when the threads of a blocking handler learn results, and when they have nothing to do.

Threads have no turns, so a short pause stands for the time that they need to react to a result.
A handler that calls steps from its own thread alone pauses only before a wait.
"""

import collections
import contextlib
import heapq
import itertools
import math
from collections.abc import Callable, Iterator
from threading import Condition, get_ident

from .._clock import monotonic
from .steps import SLOW_STEP_SECONDS, SUSPECTED_LOSER_PATIENCE

#: The seconds between two results.
_TURN = 0.002
#: The seconds that other threads get to call a step before a later one or a wait overtakes it.
_LONG_TURN = 0.02


class ThreadOrder:
    def __init__(
        self, handler_thread: int, next_position: int, on_slow_step: Callable[[], None]
    ) -> None:
        """`next_position` is the number of steps that earlier runs have stored."""
        self._on_slow_step = on_slow_step
        self._changed = Condition()
        self._changed_at = monotonic()
        self._handler_thread = handler_thread
        self._is_parallel = False
        self._positions = itertools.count(next_position)
        #: The positions of the results that threads have asked for and not yet received.
        self._ready: list[int] = []
        self._highest_delivered = -1
        self._running = 0
        self._running_in_handler_thread = 0
        #: One token for each write, in order. Only the first may send its request.
        self._writers: collections.deque[object] = collections.deque()
        self._is_held = False

    @property
    def patience_of_new_step(self) -> float:
        """How long the failure of a step that is called now may wait for the running steps.

        A pool loses the context, so a step in the handler's thread may be waiting for this one.
        """
        may_be_nested = self._running_in_handler_thread and get_ident() != self._handler_thread
        return SUSPECTED_LOSER_PATIENCE if may_be_nested else math.inf

    def turn(self, position: int) -> None:
        """Returns once no result with a lower position is waiting."""
        with self._changed:
            self._await_turn(position)

    @contextlib.contextmanager
    def running(self) -> Iterator[Callable[[], None]]:
        """Encloses a step or a save, and gives the function that it must call before it writes.

        Writes take turns, so that their results follow each other in the order of the record.
        """
        token, is_handler_thread = object(), get_ident() == self._handler_thread
        with self._changed:
            self._note_caller()
            while self._is_held:
                self._changed.wait()
            self._running += 1
            self._running_in_handler_thread += is_handler_thread
        try:
            yield lambda: self._begin_write(token)
        finally:
            with self._changed:
                self._running -= 1
                self._running_in_handler_thread -= is_handler_thread
                if token in self._writers:
                    self._writers.remove(token)
                self._await_turn(next(self._positions))

    def write(self, send: Callable[[], None]) -> None:
        """Makes a write that has no result, inside `running`."""
        token = object()
        try:
            self._begin_write(token)
            send()
        finally:
            with self._changed:
                self._writers.remove(token)
                self._changed.notify_all()

    def _begin_write(self, token: object) -> None:
        with self._changed:
            self._writers.append(token)
            while self._writers[0] is not token:
                self._changed.wait()

    @contextlib.contextmanager
    def idle(
        self,
        patience: float = math.inf,
        *,
        for_wait: bool = False,
        is_behind: Callable[[], bool] = bool,
    ) -> Iterator[None]:
        """Waits until the handler has nothing left to start, and holds new steps back meanwhile.

        A step whose function is still running after `patience` seconds does not count. While
        `is_behind` returns True, another caller goes first.
        """
        with self._changed:
            self._note_caller()
            # A thread that the handler has just started may not have called its step yet.
            if self._is_parallel or for_wait:
                self._note_change()
                deadline = monotonic() + patience
                warn_at = monotonic() + SLOW_STEP_SECONDS
                while (remaining := self._time_until_idle(deadline, is_behind)) > 0:
                    if (now := monotonic()) >= warn_at:
                        warn_at = math.inf
                        self._on_slow_step()
                    self._wait(min(remaining, warn_at - now))
            self._is_held = True
        try:
            yield
        finally:
            with self._changed:
                self._is_held = False
                self._note_change()

    def hold(self, is_held: Callable[[], bool], patience: float) -> None:
        """Waits while `is_held` returns True, which it asks again after `wake`."""
        with self._changed:
            self._note_caller()
            deadline = monotonic() + patience
            while is_held() and (remaining := deadline - monotonic()) > 0:
                self._wait(remaining)

    def wake(self) -> None:
        with self._changed:
            self._note_change()

    def _time_until_idle(self, deadline: float, is_behind: Callable[[], bool]) -> float:
        if self._ready or self._writers or self._is_held or (not self._running and is_behind()):
            return math.inf
        quiet_at = self._changed_at + (_LONG_TURN if self._is_parallel else _TURN)
        return (max(quiet_at, deadline) if self._running else quiet_at) - monotonic()

    def _await_turn(self, position: int) -> None:
        self._note_caller()
        if self._is_parallel:
            heapq.heappush(self._ready, position)
            self._note_change()
            while (remaining := self._time_until_turn(position)) > 0:
                self._wait(remaining)
            heapq.heappop(self._ready)
            self._note_change()
        self._highest_delivered = max(self._highest_delivered, position)

    def _time_until_turn(self, position: int) -> float:
        if self._ready[0] != position:
            return math.inf
        overtakes = position > self._highest_delivered + 1
        return self._changed_at + (_LONG_TURN if overtakes else _TURN) - monotonic()

    def _note_caller(self) -> None:
        self._is_parallel |= get_ident() != self._handler_thread

    def _note_change(self) -> None:
        self._changed_at = monotonic()
        self._changed.notify_all()

    def _wait(self, seconds: float) -> None:
        self._changed.wait(None if seconds == math.inf else seconds)
