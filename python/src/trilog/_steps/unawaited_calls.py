"""Warns about an async handler's calls whose coroutines never start, as when `await` is missing.

Correct code also leaves coroutines unstarted, such as a fallback that was not needed, or the call
of a task that was cancelled while it waited for a semaphore. The two cannot be told apart, so such
a call never fails the attempt.
"""

import asyncio
import inspect
from dataclasses import dataclass
from types import CoroutineType
from typing import Any

from .._attempt import Attempt
from .advice import Advice

_MIN_CALLS_TO_PRUNE = 16


@dataclass(slots=True)
class _Call:
    coroutine: CoroutineType[Any, Any, Any]
    name: object

    @property
    def is_unstarted(self) -> bool:
        return inspect.getcoroutinestate(self.coroutine) == inspect.CORO_CREATED

    @property
    def text(self) -> str:
        method = self.coroutine.__name__
        is_named = isinstance(self.name, str) and method != "restart"
        return f"job.{method}({self.name!r})" if is_named else f"job.{method}"


class UnawaitedCalls:
    def __init__(self, attempt: Attempt) -> None:
        self._attempt = attempt
        #: The loop of the handler, while that is running.
        self._loop: asyncio.AbstractEventLoop | None = None
        self._calls: list[_Call] = []
        #: A loop may save its cursor millions of times, so the calls that have started are dropped.
        self._prune_at = _MIN_CALLS_TO_PRUNE

    def begin(self) -> None:
        self._loop = asyncio.get_running_loop()

    def end(self) -> None:
        self._loop, self._calls = None, []

    def add(self, coroutine: object, name: object) -> None:
        """Ignores a call from another thread, which may be on its way to the loop."""
        loop = self._loop
        if loop is None or asyncio._get_running_loop() is not loop:
            return
        if len(self._calls) >= self._prune_at:
            self._calls = [call for call in self._calls if call.is_unstarted]
            self._prune_at = max(_MIN_CALLS_TO_PRUNE, 2 * len(self._calls))
        if isinstance(coroutine, CoroutineType):
            self._calls.append(_Call(coroutine, name))

    def warn(self) -> None:
        """Is called when the handler returns or restarts, after which it awaits nothing more."""
        call = next((call for call in self._calls if call.is_unstarted), None)
        if call is not None and self._attempt.end_reason is None:
            Advice(self._attempt).once(
                "unawaited",
                f"has called {call.text} without awaiting it, so that call has not run. Put await "
                "before the call, or close its coroutine if you do not need it",
            )
