"""Finds out whether a handler still needs what one of its tasks is waiting for.

Only the private state of asyncio shows that. `asyncio_check.py` warns where it has changed.
"""

import asyncio
import inspect
from collections.abc import Callable, Iterator
from typing import Any


def watch_branch() -> Callable[[], bool]:
    """Returns a function that tells whether an error has ended the `gather` of this task.

    A task group cancels its other tasks after an error. `gather` lets them run on, and only the
    callbacks of a task show that nothing will read its result.
    """
    task = current_task()
    return lambda: _is_abandoned(task)


def watch_races() -> Callable[[], bool]:
    """Returns a function that tells whether this task has lost a race, or is being cancelled.

    A race removes its callbacks once it is decided, so they are read now.
    """
    task = current_task()
    endings = list(_races_of(task))

    def has_lost() -> bool:
        awaited = getattr(task, "_fut_waiter", None)
        is_cancelled = getattr(task, "_must_cancel", False) or (awaited and awaited.cancelled())
        return bool(is_cancelled) or any(one.done() for one in endings)

    return has_lost


def is_in_race() -> bool:
    return any(True for _ in _races_of(current_task()))


def current_task() -> asyncio.Task[Any] | None:
    try:
        return asyncio.current_task()
    except RuntimeError:  # A blocking handler has no event loop.
        return None


def _races_of(future: object) -> Iterator[asyncio.Future[Any]]:
    """Yields what each `asyncio.wait` for the first result awaits, if this future takes part."""
    for callback, _ in getattr(future, "_callbacks", None) or ():
        name = getattr(callback, "__qualname__", "")
        if name.startswith("gather.<locals>."):
            yield from _races_of(inspect.getclosurevars(callback).nonlocals.get("outer"))
        elif name.startswith("_wait.<locals>."):
            variables = inspect.getclosurevars(callback).nonlocals
            if variables.get("return_when") == asyncio.FIRST_COMPLETED and "waiter" in variables:
                yield variables["waiter"]
        elif isinstance(task := getattr(callback, "__self__", None), asyncio.Task):
            yield from _races_of(task)


def _is_abandoned(future: object) -> bool:
    callbacks = getattr(future, "_callbacks", None) or ()
    return bool(callbacks) and all(_is_in_vain(callback) for callback, _ in callbacks)


def _is_in_vain(callback: Callable[..., object]) -> bool:
    """Follows a callback to the future that it completes, or to the task that it wakes."""
    if getattr(callback, "__qualname__", "").startswith("gather.<locals>."):
        outer = inspect.getclosurevars(callback).nonlocals.get("outer")
        if isinstance(outer, asyncio.Future) and outer.done():
            return not outer.cancelled() and outer.exception() is not None
        return _is_abandoned(outer)
    task = getattr(callback, "__self__", None)
    return isinstance(task, asyncio.Task) and _is_abandoned(task)
