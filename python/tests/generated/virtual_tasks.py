"""Runs an `async` handler on an event loop whose time advances only when it has nothing to do."""

import asyncio
import collections
import contextvars
import heapq
import itertools

import trilog


class _Timer:
    def __init__(self, call):
        self.call = call

    def cancel(self):
        self.call = None


class _Loop(asyncio.AbstractEventLoop):
    """It calls back in the order of asyncio's own loop, which would take twice as long."""

    def __init__(self):
        self._now = 0.0
        self._ready = collections.deque()
        self._timers = []
        self._numbers = itertools.count()

    def time(self):
        return self._now

    def get_debug(self):
        return False

    def call_exception_handler(self, context):
        """A run that has ended leaves tasks behind, whose errors are of no interest."""

    def create_future(self):
        return asyncio.Future(loop=self)

    def create_task(self, coro, **options):
        return asyncio.Task(coro, loop=self, **options)

    def call_soon(self, callback, *arguments, context=None):
        context = contextvars.copy_context() if context is None else context
        self._ready.append((context, callback, arguments))

    call_soon_threadsafe = call_soon

    def call_at(self, when, callback, *arguments):
        timer = _Timer((contextvars.copy_context(), callback, arguments))
        heapq.heappush(self._timers, (when, next(self._numbers), timer))
        return timer

    def run_forever(self):
        """Returns when no event is left."""
        ready, timers = self._ready, self._timers
        asyncio._set_running_loop(self)
        while ready or timers:
            if not ready:
                self._now = max(self._now, timers[0][0])
                while timers and timers[0][0] <= self._now:
                    if call := heapq.heappop(timers)[2].call:
                        ready.append(call)
                continue
            context, callback, arguments = ready.popleft()
            context.run(callback, *arguments)
        asyncio._set_running_loop(None)


class VirtualTasks:
    job_class = trilog.AsyncJob
    can_cancel = True

    def __init__(self):
        self._loop = _Loop()
        self._tasks = []
        self.time = self._loop.time
        self.future = self._loop.create_future

    def run(self, main):
        """Runs a function and everything that it starts, until no event is left."""
        task = self.spawn(main)
        self._loop.run_forever()
        if task.done():
            task.result()
        while pending := [task for task in self._tasks if not task.done()]:
            for task in pending:
                task.cancel()
            self._loop.run_forever()

    def spawn(self, function, *, keeps_context=True):
        context = contextvars.copy_context() if keeps_context else contextvars.Context()
        self._tasks.append(context.run(self._loop.create_task, function()))
        return self._tasks[-1]

    def sleep(self, seconds):
        future = self.future()
        self._loop.call_at(self.time() + seconds, lambda: future.done() or future.set_result(None))
        return future

    async def wait(self, futures):
        await asyncio.wait(futures, return_when=asyncio.FIRST_COMPLETED)

    def result_of(self, future):
        return future

    async def all(self, functions, is_group):
        if not is_group or not hasattr(asyncio, "TaskGroup"):
            return await asyncio.gather(*map(self.spawn, functions))
        try:
            async with asyncio.TaskGroup() as group:
                tasks = [group.create_task(function()) for function in functions]
                self._tasks += tasks
        except Exception as errors:
            # A worker too decides by the most severe error of a group.
            permanent = [one for one in errors.exceptions if isinstance(one, trilog.PermanentError)]
            raise (permanent or errors.exceptions)[0] from None
        return [task.result() for task in tasks]

    def settled(self, functions):
        return asyncio.gather(*map(self.spawn, functions), return_exceptions=True)

    def awaitable(self, returned):
        """Returns what a method of the job has returned, in a form that can be awaited."""
        return returned

    def for_job(self, function):
        """Returns an `async` function in the form that the job calls."""
        return function
