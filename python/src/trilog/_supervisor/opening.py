"""A process that is replaced after few jobs is offered to one queue after another.

If all queues polled for it at once, the same one could win every time. The queue that has gone
longest without starting a job comes first.
"""

import asyncio
from collections.abc import Iterable

from .handler_process import Assignment
from .served_queue import ServedQueue

#: The others wait at most this long for a queue, whose coordinator may be unavailable.
_TURN_SECONDS = 0.5


def open_in_turns(queues: Iterable[tuple[ServedQueue, Assignment]]) -> None:
    loop = asyncio.get_running_loop()
    line = sorted(queues, key=lambda entry: entry[0].ledger.last_start)
    for _, assignment in line:
        assignment.is_held_back = True

    def open_next() -> None:
        if line:
            queue, assignment = line.pop(0)
            assignment.is_held_back = False
            assignment.on_opened = open_soon
            loop.call_later(_TURN_SECONDS, assignment.end_opening)
            queue.begin_turn(assignment)

    def open_soon() -> None:
        loop.call_soon(open_next)

    open_next()
