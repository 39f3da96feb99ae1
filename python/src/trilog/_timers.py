"""Timers for the application's event loop, whose own timers stop while a test freezes the time."""

import asyncio
import contextlib
import functools
import threading
from collections.abc import Callable
from typing import Any, Protocol

from . import _clock


class Timer(Protocol):
    def cancel(self) -> None: ...


def now(loop: asyncio.AbstractEventLoop) -> float:
    return _clock.monotonic() if _clock.is_frozen() else loop.time()


def at(
    loop: asyncio.AbstractEventLoop, when: float, callback: Callable[..., object], *arguments: Any
) -> Timer:
    if _clock.is_frozen():
        return _ThreadTimer(loop, when - now(loop), functools.partial(callback, *arguments))
    return loop.call_at(when, callback, *arguments)


def after(
    loop: asyncio.AbstractEventLoop, delay: float, callback: Callable[..., object], *arguments: Any
) -> Timer:
    return at(loop, now(loop) + delay, callback, *arguments)


async def sleep(seconds: float) -> None:
    if _clock.is_frozen():
        await wait(asyncio.get_running_loop().create_future(), seconds)
    else:
        await asyncio.sleep(seconds)


async def wait(future: asyncio.Future[Any], seconds: float) -> None:
    """Returns when the future is done or the time has passed, and never cancels the future."""
    expiry = future.get_loop().create_future()
    timer = after(future.get_loop(), seconds, expiry.set_result, None)
    try:
        await asyncio.wait([future, expiry], return_when=asyncio.FIRST_COMPLETED)
    finally:
        timer.cancel()


class _ThreadTimer:
    """Its thread waits for a lock, whose timeout the operating system measures."""

    def __init__(
        self, loop: asyncio.AbstractEventLoop, seconds: float, callback: Callable[[], object]
    ) -> None:
        self._callback: Callable[[], object] | None = callback
        self._thread = threading.Timer(min(seconds, threading.TIMEOUT_MAX / 2), self._wake, [loop])
        self._thread.name, self._thread.daemon = "trilog-timer", True
        self._thread.start()

    def cancel(self) -> None:
        self._callback = None
        self._thread.cancel()

    def _wake(self, loop: asyncio.AbstractEventLoop) -> None:
        # The loop may have been closed.
        with contextlib.suppress(RuntimeError):
            loop.call_soon_threadsafe(self._call)

    def _call(self) -> None:
        if self._callback is not None:
            self._callback()
