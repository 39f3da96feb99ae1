"""Decides when the tasks of an `async` handler learn results, and when they have nothing to do.

A handler that calls steps from its own task alone needs a turn only before a wait.
"""

import asyncio
import contextlib
import heapq
import itertools
import math
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

from .. import _timers
from .._errors import PermanentError
from .._requests import T
from .steps import SLOW_STEP_SECONDS

#: In this many iterations of the event loop, a result passes through several nested task groups.
_ITERATIONS_PER_TURN = 32


def has_ready_work(loop: asyncio.AbstractEventLoop) -> bool:
    """Only asyncio's own loop shows that it has nothing else to run."""
    return bool(getattr(loop, "_ready", True))


class TaskOrder:
    def __init__(
        self,
        handler_task: asyncio.Task[Any] | None,
        next_position: int,
        on_slow_step: Callable[[], None],
    ) -> None:
        """`next_position` is the number of steps that earlier runs have stored."""
        self._on_slow_step = on_slow_step
        self._handler_task = handler_task
        self._is_parallel = False
        self._positions = itertools.count(next_position)
        self._arrivals = itertools.count()
        self._bind(asyncio.get_running_loop())

    def _bind(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        #: The results that tasks have asked for and not yet received, by their positions.
        self._ready: list[tuple[float, int, asyncio.Future[None]]] = []
        self._iterations_left = 0
        self._running = 0
        self._writing = asyncio.Lock()
        self._writes: set[asyncio.Task[Any]] = set()
        self._ended = asyncio.Event()
        self._held = asyncio.Lock()

    async def turn(self, position: int, *, after_new_tasks: bool = False) -> None:
        """Returns in a turn of its own, once no result with a lower position is waiting.

        With `after_new_tasks`, the tasks that the handler has just created make their calls first.
        """
        if self._note_caller() or (after_new_tasks and has_ready_work(self._loop)):
            await self._await_turn(position)

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Encloses a step or a save. Its result follows all that are known when it ends."""
        self._note_caller()
        async with self._held:
            self._running += 1
        is_cancelled = is_permanent = False
        try:
            yield
        except asyncio.CancelledError, GeneratorExit:
            is_cancelled = True
            raise
        except PermanentError:
            is_permanent = True
            raise
        finally:
            self._running -= 1
            self._ended.set()
            if is_permanent:
                await self._turn_despite_cancellation()
            elif not is_cancelled:
                await self.turn(next(self._positions))

    async def _turn_despite_cancellation(self) -> None:
        """Postpones a cancellation by a task group, which would replace the error of the step."""
        try:
            await self.turn(next(self._positions))
        except asyncio.CancelledError:
            task = asyncio.current_task()
            if task is None or task is self._handler_task:
                raise
            task.uncancel()
            task.cancel()

    async def write(self, send: Callable[[], Awaitable[T]]) -> T:
        """Writes take turns, so that their results follow each other in the order of the record."""

        async def in_turn() -> T:
            async with self._writing:
                return await send()

        if not self._is_parallel:
            return await in_turn()
        # A task group cancels a step whose function has ended too, which must not run again.
        task = self._loop.create_task(in_turn())
        self._writes.add(task)
        task.add_done_callback(self._after_write)
        return await asyncio.shield(task)

    def _after_write(self, task: asyncio.Task[Any]) -> None:
        self._writes.discard(task)
        self._ended.set()
        if not task.cancelled():
            task.exception()  # Its step may be cancelled, and asyncio would then log the error.

    @contextlib.asynccontextmanager
    async def idle(
        self,
        patience: float = math.inf,
        *,
        for_wait: bool = False,
        is_behind: Callable[[], bool] = bool,
    ) -> AsyncIterator[None]:
        """Waits until the handler has nothing left to start, and holds new steps back meanwhile.

        A step whose function is still running after `patience` seconds does not count. While
        `is_behind` returns True, another caller goes first.
        """
        deadline = _timers.now(asyncio.get_running_loop()) + patience
        # A task that the handler has just created may not have called its step yet.
        while self._note_caller() or for_wait:
            await self._await_turn(math.inf)
            if self._ready and self._ready[0][0] < math.inf:
                continue
            if self._held.locked():
                # The holder may let the handler go on.
                async with self._held:
                    continue
            if self._writes or (self._running and _timers.now(self._loop) < deadline):
                await self._await_ending(math.inf if self._writes else deadline)
            elif self._running or not is_behind():
                break
        async with self._held:
            yield

    async def hold(self, is_held: Callable[[], bool], patience: float) -> None:
        """Waits while `is_held` returns True, which it asks again after `wake`."""
        self._note_caller()
        deadline = _timers.now(self._loop) + patience
        while is_held() and _timers.now(self._loop) < deadline:
            await self._await_ending(deadline)

    def wake(self) -> None:
        self._ended.set()

    def wake_from_any_thread(self) -> None:
        with contextlib.suppress(RuntimeError):  # The application has closed the loop.
            self._loop.call_soon_threadsafe(self.wake)

    @property
    def is_parallel(self) -> bool:
        """Whether a call has come from another task than the handler's."""
        return self._is_parallel

    async def _await_ending(self, deadline: float) -> None:
        self._ended.clear()
        if deadline == math.inf:
            timer = _timers.after(self._loop, SLOW_STEP_SECONDS, self._on_slow_step)
        else:
            timer = _timers.at(self._loop, deadline, self._ended.set)
        try:
            await self._ended.wait()
        finally:
            timer.cancel()

    def _note_caller(self) -> bool:
        # A blocking wrapper runs the handler in a loop of its own, while the worker's task waits.
        if (loop := asyncio.get_running_loop()) is not self._loop:
            self._bind(loop)
        self._is_parallel |= asyncio.current_task() is not self._handler_task
        return self._is_parallel

    async def _await_turn(self, position: float) -> None:
        future: asyncio.Future[None] = self._loop.create_future()
        heapq.heappush(self._ready, (position, next(self._arrivals), future))
        self._begin_turn()
        await future

    def _begin_turn(self) -> None:
        if self._iterations_left == 0:
            self._loop.call_soon(self._iterate)
        self._iterations_left = _ITERATIONS_PER_TURN

    def _iterate(self) -> None:
        self._iterations_left -= 1
        if self._iterations_left > 0 and has_ready_work(self._loop):
            self._loop.call_soon(self._iterate)
            return
        self._iterations_left = 0
        future = heapq.heappop(self._ready)[2]
        if not future.cancelled():
            future.set_result(None)
        if self._ready:
            self._begin_turn()
