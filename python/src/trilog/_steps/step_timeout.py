"""Fails one try of an `async` step at its timeout, even if its function ignores a cancellation."""

import asyncio
from collections.abc import Coroutine
from typing import Any

from .. import _timers
from .._requests import T
from .messages import Scope

#: The event loop keeps only weak references to its tasks.
_abandoned: set[asyncio.Task[Any]] = set()


async def run_within(seconds: float, scope: Scope, work: Coroutine[Any, Any, T]) -> T:
    task = asyncio.get_running_loop().create_task(work)
    try:
        await _timers.wait(task, seconds)
        if task.done():
            return task.result()
        scope.is_cut_off = True
    except asyncio.CancelledError:
        scope.is_cut_off = True
        raise
    finally:
        if scope.is_cut_off:
            task.cancel()
            _abandoned.add(task)
            task.add_done_callback(_forget)
        del task  # The traceback of its error holds this frame.
    reason = f"it ran longer than its timeout of {seconds:g} seconds"
    raise TimeoutError(f"Cannot finish step {scope.step_name!r}: {reason}")


def _forget(task: asyncio.Task[Any]) -> None:
    _abandoned.discard(task)
    if not task.cancelled():
        task.exception()  # The try has failed already, and asyncio would log this late error.
