"""Calls a plain function that wraps an `async` handler, as many decorators do.

One kind of wrapper returns the coroutine. Another blocks until it has run it, as `asyncio.run` and
Django's `async_to_sync` do, which is impossible in a thread with an event loop. Only a call shows
the kind, so the wrapper runs in a thread until it has proved to be of the first.
"""

import asyncio
import contextlib
import inspect
import traceback
from collections.abc import Callable
from typing import Any

from .thread_end import run_and_clean_up
from .threads import in_thread

Handler = Callable[[Any], Any]


def _is_declared_async(function: Callable[..., Any]) -> bool:
    return any(map(inspect.iscoroutinefunction, (function, type(function).__call__)))


def is_async(function: Callable[..., Any]) -> bool:
    """Whether the function gets an `AsyncJob`, because it is `async` or wraps one that is."""
    return _is_declared_async(function) or inspect.iscoroutinefunction(inspect.unwrap(function))


def awaitable_handler(handler: Handler) -> Handler:
    return handler if _is_declared_async(handler) else _Wrapper(handler)


class _Wrapper:
    def __init__(self, handler: Handler) -> None:
        self._handler = handler
        self._returns_awaitable = False

    async def __call__(self, job: object) -> object:
        if not self._returns_awaitable:
            try:
                returned = await self._call_in_thread(job)
            except RuntimeError as error:
                if not self._needs_event_loop(error):
                    raise
            else:
                self._returns_awaitable = inspect.isawaitable(returned)
                return await returned if self._returns_awaitable else returned
        returned = self._handler(job)
        self._returns_awaitable = True
        return await returned if inspect.isawaitable(returned) else returned

    async def _call_in_thread(self, job: object) -> Any:
        call = asyncio.wrap_future(
            in_thread("trilog-wrapper", lambda: run_and_clean_up(lambda: self._handler(job)))
        )
        try:
            return await asyncio.shield(call)
        except asyncio.CancelledError:
            # Like a blocking handler, the thread continues after an abort, and still uses the job.
            with contextlib.suppress(Exception):
                await call
            raise
        finally:
            # The traceback of the call's exception holds this frame.
            del call

    def _needs_event_loop(self, error: RuntimeError) -> bool:
        """Whether the wrapper has failed before the handler began, as `create_task` makes it."""
        inner = getattr(inspect.unwrap(self._handler), "__code__", None)
        frames = (frame for frame, _ in traceback.walk_tb(error.__traceback__))
        lacks_loop = "no running event loop" in str(error) or "no current event loop" in str(error)
        return lacks_loop and all(frame.f_code is not inner for frame in frames)
