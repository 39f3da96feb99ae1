"""Finds the calls of an async handler whose coroutines never start, because `await` is missing.

A coroutine that has not started may also belong to a task that was cancelled while it waited for
a semaphore, or be a fallback that was not needed. A call therefore fails the attempt only if
nothing refers to its coroutine when its caller next yields or begins another call. The others warn.
"""

import asyncio
import contextlib
import inspect
import sys
from dataclasses import dataclass
from types import CoroutineType
from typing import Any

from .._attempt import Attempt
from .._errors import TrilogError, invalid
from .advice import Advice
from .lazy_steps import LazySteps


@dataclass(slots=True)
class _Call:
    coroutine: "CoroutineType[Any, Any, Any]"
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
    def __init__(self, attempt: Attempt, lazy: LazySteps | None) -> None:
        self._attempt, self._lazy = attempt, lazy
        #: The loop of the handler, while that is running.
        self._loop: asyncio.AbstractEventLoop | None = None
        self._new: list[_Call] = []
        #: The calls that had not started at their review, and that the handler may still await.
        self._kept: list[_Call] = []
        #: Its count of references is that of a coroutine which only this object knows.
        self._unreferenced = object()

    def begin(self) -> None:
        self._loop = asyncio.get_running_loop()

    def end(self) -> None:
        self._loop, self._new, self._kept = None, [], []

    def add(self, coroutine: object, name: object) -> None:
        """Ignores a call from another thread, which may be on its way to the loop."""
        loop = self._loop
        if loop is None or asyncio._get_running_loop() is not loop:
            return
        if isinstance(coroutine, CoroutineType):
            if not self._new:
                loop.call_soon(self.review)
            self._new.append(_Call(coroutine, name))

    def review(self) -> None:
        """Reports the new calls that can never start, so that no step follows them."""
        calls, self._new = [call for call in self._new if call.is_unstarted], []
        if not calls:
            return
        self._kept = [call for call in self._kept if call.is_unstarted]
        for call in calls:
            if self._references_to(call) == 0:
                call.coroutine.close()
                self._report(call, is_discarded=True)
            else:
                self._kept.append(call)

    def review_last(self, *, may_tasks_start: bool = False) -> None:
        """Is called when the handler returns or restarts, after which it awaits nothing more."""
        self.review()
        for call in self._kept:
            if call.is_unstarted and not may_tasks_start:
                self._report(call, is_discarded=False)

    def _references_to(self, call: _Call) -> int | None:
        if sys.implementation.name != "cpython":
            return None
        return sys.getrefcount(call.coroutine) - sys.getrefcount(self._unreferenced)

    def _report(self, call: _Call, *, is_discarded: bool) -> None:
        if self._attempt.end_reason is not None:
            return
        problem = (
            f"has called {call.text} without awaiting it, so that call has not run. Put await "
            "before the call, or close its coroutine if you do not need it"
        )
        steps = self._lazy.get() if self._lazy is not None and is_discarded else None
        if steps is None or not steps.version.is_strict:
            Advice(self._attempt).once("unawaited", problem)
            return
        # The run keeps the mistake, and raises it at its next step or at its end.
        with contextlib.suppress(TrilogError), steps.checked():
            raise invalid("continue the job", f"its handler {problem}")
