"""An event loop on simulated time, which runs only until all of its tasks wait."""

import asyncio
import itertools
import math
from collections.abc import Callable, Coroutine
from typing import Any

MAX_TURNS = 100_000
"""No event needs this many turns of the loop, so a task is waiting for the time to change."""

RESOLUTION = 1e-7
"""Less than the scenarios' microsecond, and more than the rounding errors of their times."""


class Numbered:
    """Gives sets, such as those of `asyncio.wait`, an order that does not depend on addresses."""

    def __init__(self, *args: Any, number: int, **options: Any) -> None:
        self.number = number
        super().__init__(*args, **options)

    def __hash__(self) -> int:
        return self.number


class Future(Numbered, asyncio.Future[Any]):
    pass


class Task(Numbered, asyncio.Task[Any]):
    pass


class BusyLoopError(RuntimeError):
    def __init__(self, tasks: list[Task]) -> None:
        super().__init__("a loop never waits for any time, so simulated time cannot pass")
        self.tasks = tasks


class SimulatedLoop(asyncio.BaseEventLoop):
    """The loop is its own selector, which it asks to wait only when no task can run."""

    def __init__(self) -> None:
        super().__init__()
        self._selector = self
        self._clock_resolution = RESOLUTION
        self.now = 0.0
        self.tasks: dict[Task, None] = {}
        self.numbers = itertools.count()
        self.failed_tasks: list[Task] = []
        self.errors: list[BaseException] = []
        self.turns = 0
        self.sleep = math.inf
        self.on_idle: Callable[[], None] = lambda: None
        self.on_timer: Callable[[float], None] = lambda _: None

    def run_until_idle(self, on_idle: Callable[[], None]) -> float:
        """Return the seconds until the next timer, or raise the first unhandled exception."""
        self.turns = 0
        self.on_idle = on_idle
        self.run_forever()
        # asyncio itself would report these only when the garbage collector frees the task.
        failed, self.failed_tasks = self.failed_tasks, []
        self.errors += [task.exception() or RuntimeError() for task in failed if is_unhandled(task)]
        if self.errors:
            raise self.errors[0]
        return self.sleep

    def select(self, timeout: float | None) -> list[object]:
        self.turns += 1
        if self.turns > MAX_TURNS:
            raise BusyLoopError([task for task in self.tasks if is_runnable(task)])
        if timeout is None or timeout > RESOLUTION:
            self.sleep = math.inf if timeout is None else timeout
            self.on_idle()
            self.stop()
        return []

    def call_at(self, when: float, *args: Any, **options: Any) -> asyncio.TimerHandle:  # type: ignore[override]
        self.on_timer(when - self.now)
        return super().call_at(when, *args, **options)

    def time(self) -> float:
        return self.now

    def create_future(self) -> Future:
        return Future(loop=self, number=next(self.numbers))

    def create_task(self, coro: Coroutine[Any, Any, Any], **options: Any) -> Task:
        given = {name: value for name, value in options.items() if value is not None}
        task = Task(coro, loop=self, number=next(self.numbers), **given)
        self.tasks[task] = None
        task.add_done_callback(self.forget)
        return task

    def forget(self, task: Task) -> None:
        del self.tasks[task]
        if is_unhandled(task):
            self.failed_tasks.append(task)

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        # Without a handle, the report comes from the garbage collector, at no repeatable time.
        if "handle" in context and "exception" in context:
            self.errors.append(context["exception"])

    def _process_events(self, events: list[object]) -> None:
        pass

    def _write_to_self(self) -> None:
        pass


def is_unhandled(task: Task) -> bool:
    return task._log_traceback


def is_runnable(task: Task) -> bool:
    waiter = getattr(task, "_fut_waiter", None)
    return waiter is None or waiter.done()
