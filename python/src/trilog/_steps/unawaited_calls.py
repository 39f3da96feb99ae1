"""An async handler that tests a call's coroutine, or drops it at once, has forgotten `await`.

Correct code drops unstarted coroutines too, such as the call of a task that was cancelled while it
waited for a semaphore. But it does so only after it has awaited something else. No limiter holds a
wait, so a handler that returns without having started one has forgotten it too.
"""

import asyncio
import sys
from collections.abc import Callable, Coroutine, Generator
from types import CoroutineType
from typing import Any

from .._errors import TrilogError, invalid

_NEVER_AWAITED = (
    "its coroutine was never awaited. Put await before the call, or close the coroutine if you do "
    "not need it"
)


class UnawaitedCalls:
    def __init__(self, note_mistake: Callable[[TrilogError], None]) -> None:
        self._note_mistake = note_mistake
        self._loop = asyncio.get_running_loop()
        #: Stands for the time until the loop turns or a call starts. A replay may not turn it.
        self.moment: asyncio.Handle | None = None
        #: The coroutines of the waits that are neither started nor closed, with their names.
        self.unstarted_waits: dict[Coroutine[Any, Any, Any], object] = {}

    def watched(self, coroutine: Coroutine[Any, Any, Any], name: object) -> object:
        """Leaves a call from another thread alone, which may be on its way to the loop."""
        if asyncio._get_running_loop() is not self._loop:
            return coroutine
        self.moment = self.moment or self._loop.call_soon(self.end_moment)
        if getattr(coroutine, "__name__", None) not in ("step", "save"):
            self.unstarted_waits[coroutine] = name
        return _Call(self, coroutine, name)

    def require_started_waits(self) -> None:
        """Is called when the handler has returned."""
        for coroutine, name in list(self.unstarted_waits.items()):
            self.refuse(coroutine, name, _NEVER_AWAITED)

    def refuse(self, coroutine: Any, name: object, reason: str) -> TrilogError:
        method = coroutine.__name__
        is_named = isinstance(name, str) and method != "restart"
        error = invalid(f"call job.{method}" + (f"({name!r})" if is_named else ""), reason)
        coroutine.close()
        self._note_mistake(error)
        return error

    def end_moment(self) -> None:
        if self.moment is not None:
            self.moment.cancel()
            self.moment = None


class _Call(Coroutine[Any, Any, Any]):
    __slots__ = ("__weakref__", "_calls", "_coroutine", "_moment", "_name")

    def __init__(
        self, calls: UnawaitedCalls, coroutine: Coroutine[Any, Any, Any], name: object
    ) -> None:
        self._calls, self._coroutine, self._name = calls, coroutine, name
        #: It is None once the call has been started or closed.
        self._moment = calls.moment

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        """Libraries such as AnyIO accept only what `inspect.iscoroutine` does."""
        return CoroutineType

    def __getattr__(self, name: str) -> Any:
        return getattr(self._coroutine, name)

    def __repr__(self) -> str:
        return repr(self._coroutine)

    def _stop_watching(self) -> None:
        self._moment = None
        self._calls.unstarted_waits.pop(self._coroutine, None)

    def _started(self) -> Coroutine[Any, Any, Any]:
        if self._moment is not None:
            self._calls.end_moment()
        self._stop_watching()
        return self._coroutine

    def __await__(self) -> Generator[Any, Any, Any]:
        return self._started().__await__()

    def send(self, value: Any) -> Any:
        return self._started().send(value)

    def throw(self, *error: Any) -> Any:
        return self._started().throw(*error)

    def close(self) -> None:
        self._stop_watching()
        self._coroutine.close()

    def __bool__(self) -> bool:
        # asyncio tests the coroutine of a task whenever it prints that task.
        if self._moment is None or sys._getframe(1).f_globals.get("__package__") == "asyncio":
            return True
        raise self._refused("its coroutine is used as a condition. Put await before the call")

    def __del__(self) -> None:
        if self._moment is not None and self._moment is self._calls.moment:
            self._refused(_NEVER_AWAITED)

    def _refused(self, reason: str) -> TrilogError:
        self._stop_watching()
        return self._calls.refuse(self._coroutine, self._name, reason)
