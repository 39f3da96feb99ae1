"""Calls blocking handlers in threads, and `async` handlers in tasks."""

import asyncio
import contextlib
import contextvars
import inspect
import itertools
import queue
import threading
from collections.abc import Callable

from .._async_transport import AsyncTransport
from .._attempt import Attempt
from .._errors import Release, awaiting_repair
from .._job import Job
from .._logs import running_attempt
from .._middleware import Middleware, enter_async_middleware, enter_middleware
from .._steps.large_values import load_values
from .._stop_failures import await_signals, await_signals_async
from .._transport import Transport
from .context import ApplicationContext
from .dispatcher import Dispatcher
from .outcomes import complete, fail, input_of
from .thread_end import start_application_thread
from .watched_job import WatchedJob
from .wrappers import Handler, awaitable_handler

#: A thread ends after this time without a job. It may hold a connection to a database.
_IDLE_SECONDS = 10


def _middleware_of(attempt: Attempt) -> list[Middleware]:
    return attempt.queue.client_middleware + attempt.queue.middleware


class ThreadRunner:
    """Its threads are daemons, so that a handler that hangs cannot keep the process alive."""

    def __init__(
        self,
        dispatcher: Dispatcher,
        handler: Handler,
        context: ApplicationContext,
        transport: Transport,
    ) -> None:
        self._dispatcher = dispatcher
        self._handler = handler
        self._context = context
        self._transport = transport
        self._assigned: queue.SimpleQueue[Attempt | None] = queue.SimpleQueue()
        self._lock = threading.Lock()
        self._thread_numbers = itertools.count(1)
        self._idle_threads = 0
        self._is_closed = False

    def start_jobs(self) -> None:
        while attempt := self._dispatcher.next():
            self._assigned.put(attempt)
            with self._lock:
                has_idle_thread = self._idle_threads > 0
                self._idle_threads -= has_idle_thread
            if not has_idle_thread:
                name = f"trilog-{self._dispatcher.queue.name}-{next(self._thread_numbers)}"
                start_application_thread(name, self._serve)

    def close(self) -> None:
        with self._lock:
            self._is_closed = True
            for _ in range(self._idle_threads):
                self._assigned.put(None)
        self._transport.close()

    def _serve(self) -> None:
        while attempt := self._await_attempt():
            while attempt is not None:
                if self._dispatcher.begin(attempt):
                    self._context.copy().run(self._run, attempt)
                self._dispatcher.finish(attempt)
                attempt = self._dispatcher.next()
            with self._lock:
                # Each handler that has ignored its abort has been replaced by another thread.
                if self._is_closed or self._idle_threads >= self._dispatcher.concurrency:
                    return
                self._idle_threads += 1

    def _await_attempt(self) -> Attempt | None:
        while True:
            with contextlib.suppress(queue.Empty):
                return self._assigned.get(timeout=_IDLE_SECONDS)
            with self._lock:
                # Otherwise `start_jobs` has just counted on this thread.
                if self._idle_threads > 0:
                    self._idle_threads -= 1
                    return None

    def _run(self, attempt: Attempt) -> None:
        running_attempt.set(attempt)
        try:
            attempt.start_trace()
            if "large_values" in attempt.job:
                self._transport.run(load_values(attempt))
            job, result = Job(self._transport, attempt, input_of(attempt)), None
            with contextlib.ExitStack() as stack:
                enter_middleware(stack, _middleware_of(attempt), job)
                try:
                    result = job._call(self._handler)
                except Exception as error:
                    await_signals(attempt, error)
                    raise
            if inspect.iscoroutine(result):
                result.close()
                raise awaiting_repair("Cannot await the handler: declare it with async def")
            complete(attempt, job, result)
        except BaseException as error:
            fail(attempt, error)


class TaskRunner:
    def __init__(
        self,
        dispatcher: Dispatcher,
        handler: Handler,
        context: ApplicationContext,
        transport: AsyncTransport,
        loop: asyncio.AbstractEventLoop,
    ) -> None:
        self._dispatcher = dispatcher
        self._handler = awaitable_handler(handler)
        self._context = context
        self._loop = loop
        self._transport = transport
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

    def _start_jobs(self) -> None:
        while attempt := self._dispatcher.next():
            self._start(attempt)

    def _start(self, attempt: Attempt) -> None:
        task = self._context.copy().run(self._loop.create_task, self._begin(attempt))
        self._keep(task)
        attempt.on_abort = lambda: self._call_in_loop(lambda: attempt.cancel_task(task))
        task.add_done_callback(lambda _: self._after_task(attempt))

    def _after_task(self, attempt: Attempt) -> None:
        # A task that is cancelled before its first turn runs none of its code.
        if attempt.end_reason is None:
            fail(attempt, Release(delay=0))
        self._dispatcher.finish(attempt)
        self._start_jobs()

    async def _begin(self, attempt: Attempt) -> None:
        # The handler of an earlier task may have blocked the event loop since this one was created.
        if self._dispatcher.begin(attempt):
            await self._run(attempt)

    async def _run(self, attempt: Attempt) -> None:
        token = running_attempt.set(attempt)
        try:
            attempt.require_running()
            attempt.start_trace()
            if "large_values" in attempt.job:
                await self._transport.run(load_values(attempt))
            job, result = WatchedJob(self._transport, attempt, input_of(attempt)), None
            async with contextlib.AsyncExitStack() as stack:
                await enter_async_middleware(stack, _middleware_of(attempt), job)
                try:
                    result = await job._call(self._handler)
                except Exception as error:
                    await await_signals_async(attempt, error)
                    raise
            complete(attempt, job, result)
        except asyncio.CancelledError as error:
            # `asyncio.run` ends by cancelling all tasks, and the worker's own may come last.
            try:
                await asyncio.sleep(0)
            finally:
                fail(attempt, error)
        except BaseException as error:
            fail(attempt, error)
        finally:
            # The collector may close this coroutine in another context.
            with contextlib.suppress(ValueError):
                running_attempt.reset(token)
