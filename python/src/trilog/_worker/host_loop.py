"""Keeps `sys.exit` in a handler's child task from ending the application's own event loop.

asyncio raises a task's `SystemExit` out of its loop, and only the task's coroutine can prevent
that. A task factory therefore wraps the coroutines of handlers' tasks, and no others.
"""

import asyncio
import contextlib
from collections.abc import Callable, Coroutine, Iterator
from typing import Any

from .._interruptions import is_interruption
from .._logs import running_attempt


class _Guarded(Coroutine[Any, Any, Any]):
    """Unlike an `async def`, it adds no frame, and needs no turn to pass a cancellation on."""

    def __init__(self, coroutine: Any) -> None:
        self._coroutine = coroutine

    def __getattr__(self, name: str) -> Any:
        return getattr(self._coroutine, name)

    def __await__(self) -> Any:
        return self._coroutine.__await__()

    def send(self, value: Any) -> Any:
        return _without_exit(self._coroutine.send, value)

    def throw(self, *error: Any) -> Any:
        try:
            return _without_exit(self._coroutine.throw, *error)
        finally:
            del error

    def close(self) -> None:
        self._coroutine.close()


def _without_exit(resume: Callable[..., Any], *arguments: Any) -> Any:
    try:
        return resume(*arguments)
    except SystemExit as error:
        if is_interruption(error):
            raise
        raise RuntimeError(f"A task of the handler has called sys.exit({error.code!r})") from error
    finally:
        # An exception that is thrown in would form a cycle with this frame of its traceback.
        del arguments


class _Factory:
    def __init__(self) -> None:
        self.workers = 0

    def __call__(self, loop: asyncio.AbstractEventLoop, coroutine: Any, **options: Any) -> Any:
        if running_attempt.get() is not None and asyncio.iscoroutine(coroutine):
            coroutine = _Guarded(coroutine)
        return asyncio.Task(coroutine, loop=loop, **options)


@contextlib.contextmanager
def guarding_child_tasks(loop: asyncio.AbstractEventLoop) -> Iterator[None]:
    """The application's own factory stays, because libraries such as AnyIO inspect it."""
    factory: Any = loop.get_task_factory() or _Factory()
    if not isinstance(factory, _Factory):
        yield
        return
    loop.set_task_factory(factory)
    factory.workers += 1
    try:
        yield
    finally:
        factory.workers -= 1
        if factory.workers == 0 and loop.get_task_factory() is factory:
            loop.set_task_factory(None)
