"""Finds the task groups that are cancelling the current task, and the errors that caused it.

A cancellation does not say where it comes from, so this reads the private state of asyncio. Where
that differs, no group is found, and `asyncio_check.py` warns.
"""

import asyncio
import inspect
from collections.abc import Iterator
from typing import Any


def errors_of(group: object) -> list[BaseException]:
    """A group has errors from its first failure until it raises them."""
    return getattr(group, "_errors", None) or []


def failing_groups() -> list[object]:
    try:
        pending: list[Any] = [asyncio.current_task()]
    except RuntimeError:  # A blocking handler has no event loop.
        return []
    found: dict[int, object] = {}
    while pending:
        if id(one := pending.pop()) not in found:
            found[id(one)] = one
            pending += _waiters_of(one)
    return [one for one in found.values() if _is_group(one) and errors_of(one)]


def _is_group(value: object) -> bool:
    # `isinstance` would evaluate a lazy object.
    return issubclass(type(value), asyncio.TaskGroup)


def _waiters_of(one: Any) -> Iterator[object]:
    """Yields the futures, tasks and groups that can pass a cancellation on to this one."""
    if _is_group(one):
        yield getattr(one, "_parent_task", None)
    if isinstance(one, asyncio.Task):
        # A group also cancels its own block, which only a variable connects with it.
        for value in _variables_of(one):
            if _is_group(value) and getattr(value, "_parent_task", None) is one:
                yield value
    for callback, _ in getattr(one, "_callbacks", None) or ():
        if getattr(callback, "__qualname__", "").startswith("gather.<locals>."):
            yield inspect.getclosurevars(callback).nonlocals.get("outer")
        owner = getattr(callback, "__self__", None)
        if isinstance(owner, asyncio.Task) or _is_group(owner):
            yield owner


def _variables_of(task: asyncio.Task[Any]) -> Iterator[object]:
    if task is asyncio.current_task():
        frame = inspect.currentframe()
        while frame := frame and frame.f_back:
            if frame.f_code.co_flags & inspect.CO_COROUTINE:
                yield from list(frame.f_locals.values())
        return
    awaited: Any = task.get_coro()
    while frame := getattr(awaited, "cr_frame", None):
        yield from list(frame.f_locals.values())
        awaited = awaited.cr_await
