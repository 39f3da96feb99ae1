"""Calls blocking handlers in threads, and `async` handlers in tasks."""

import asyncio
import contextlib
import contextvars
import inspect
import queue
import threading
from collections.abc import Callable
from typing import Any

from .._async_transport import AsyncTransport
from .._attempt import Attempt
from .._errors import PermanentError, Release
from .._job import AsyncJob, Job
from .._transport import Transport
from .dispatcher import Dispatcher
from .outcomes import complete, fail, input_of

Handler = Callable[[Any], Any]


def is_async(handler: Callable[..., Any]) -> bool:
    candidates = handler, inspect.unwrap(handler), type(handler).__call__
    return any(inspect.iscoroutinefunction(candidate) for candidate in candidates)


class ThreadRunner:
    """Its threads are daemons, so that a handler that hangs cannot keep the process alive."""

    def __init__(self, dispatcher: Dispatcher, handler: Handler) -> None:
        self._dispatcher = dispatcher
        self._handler = handler
        self._transport = Transport(dispatcher.queue.connection)
        self._assigned: queue.SimpleQueue[Attempt | None] = queue.SimpleQueue()
        self._idle_threads = threading.Semaphore(0)
        self._threads = 0

    def start_jobs(self) -> None:
        while attempt := self._dispatcher.next():
            self._assigned.put(attempt)
            if not self._idle_threads.acquire(blocking=False):
                self._threads += 1
                name = f"trilog-{self._dispatcher.queue.name}-{self._threads}"
                threading.Thread(target=self._serve, name=name, daemon=True).start()

    def close(self) -> None:
        for _ in range(self._threads):
            self._assigned.put(None)
        self._transport.close()

    def _serve(self) -> None:
        while attempt := self._assigned.get():
            while attempt is not None:
                if self._dispatcher.begin(attempt):
                    # A job must not see the context variables of the previous one.
                    contextvars.Context().run(self._run, attempt)
                attempt = self._dispatcher.next(attempt)
            self._idle_threads.release()

    def _run(self, attempt: Attempt) -> None:
        try:
            attempt.start_trace()
            job = Job(self._transport, attempt, input_of(attempt))
            result = job._call(self._handler)
            if inspect.iscoroutine(result):
                result.close()
                raise PermanentError("Cannot await the handler: declare it with async def")
            complete(attempt, job, result)
        except BaseException as error:
            fail(attempt, error)


class TaskRunner:
    def __init__(
        self, dispatcher: Dispatcher, handler: Handler, loop: asyncio.AbstractEventLoop
    ) -> None:
        self._dispatcher = dispatcher
        self._is_stopping = dispatcher.is_stopping
        self._handler = handler
        self._loop = loop
        self._transport = AsyncTransport(dispatcher.queue.connection)
        # The event loop keeps only weak references to its tasks.
        self._tasks: set[asyncio.Task[None]] = set()

    def start_jobs(self) -> None:
        self._call_in_loop(self._start_jobs)

    def close(self) -> None:
        self._call_in_loop(lambda: self._keep(self._loop.create_task(self._transport.close())))

    def _call_in_loop(self, call: Callable[[], object]) -> None:
        with contextlib.suppress(RuntimeError):  # The application has closed the loop.
            self._loop.call_soon_threadsafe(call, context=contextvars.Context())

    def _keep(self, task: asyncio.Task[None]) -> None:
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def _start_jobs(self, finished: Attempt | None = None) -> None:
        while attempt := self._dispatcher.next(finished):
            self._start(attempt)

    def _start(self, attempt: Attempt) -> None:
        task = self._loop.create_task(self._begin(attempt))
        self._keep(task)
        attempt.on_abort = lambda: self._call_in_loop(task.cancel)
        task.add_done_callback(lambda _: self._after_task(attempt))

    def _after_task(self, attempt: Attempt) -> None:
        # A task that is cancelled before its first turn runs none of its code.
        if attempt.end_reason is None:
            fail(attempt, Release(delay=0))
        self._start_jobs(attempt)

    async def _begin(self, attempt: Attempt) -> None:
        # The handler of an earlier task may have blocked the event loop since this one was created.
        if self._dispatcher.begin(attempt):
            await self._run(attempt)

    async def _run(self, attempt: Attempt) -> None:
        try:
            attempt.require_running()
            attempt.start_trace()
            job = AsyncJob(self._transport, attempt, input_of(attempt))
            result = await job._call(self._handler)
            complete(attempt, job, result)
        except asyncio.CancelledError as error:
            # `asyncio.run` ends by cancelling all tasks, and the worker's own may come last.
            try:
                await asyncio.sleep(0)
            finally:
                fail(attempt, Release(delay=0) if self._is_stopping() else error)
        except BaseException as error:
            fail(attempt, error)
