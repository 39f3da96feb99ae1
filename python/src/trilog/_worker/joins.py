"""Finds the workers whose stop cannot end, because their handlers await the end of that stop.

A handler may await the task of its own worker's `run_async`, or that of another worker whose
handler does the reverse. A future keeps the context of each waiter, which names the waiter's job.
"""

import asyncio
from typing import Any

from .._attempt import Attempt
from .._logs import running_attempt
from .host import Host

#: The task of each worker that is in `run_async`.
tasks: dict[Host, asyncio.Task[Any]] = {}


def awaits_itself(host: Host) -> bool:
    """Returns whether all running jobs of a worker wait for workers, and thereby for their own."""
    seen: set[Host] = set()
    pending = [host]
    while pending:
        awaited = _awaited_by(pending.pop())
        if host in awaited:
            return True
        pending.extend(awaited - seen)
        seen |= awaited
    return False


def _awaited_by(host: Host) -> set[Host]:
    """It is empty while any job of the worker is doing something else."""
    waiters = {other: _waiters_of(task) for other, task in list(tasks.items())}
    awaited = [
        {other for other, attempts in waiters.items() if attempt in attempts}
        for attempt in host.running_attempts
    ]
    return set().union(*awaited) if all(awaited) else set()


def _waiters_of(task: asyncio.Task[Any]) -> list[Attempt | None]:
    callbacks = getattr(task, "_callbacks", None) or ()
    return [context.get(running_attempt) for _, context in callbacks]
