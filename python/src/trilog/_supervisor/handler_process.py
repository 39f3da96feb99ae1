"""What a supervisor knows about one handler process, and about the jobs that it has given to it."""

import socket
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import NamedTuple

from .._options import Fields
from .._worker.protocol import FromHandlers, Plan
from .link import Link


class HandlerProcess:
    def __init__(
        self,
        connection: socket.socket,
        on_message: Callable[[HandlerProcess, FromHandlers], None],
    ) -> None:
        self.link = Link(connection, lambda message: on_message(self, message))
        self.is_retired = False
        #: It is False from a ping until its answer.
        self.is_responsive = True
        #: Its started jobs are released only when it has ended, because they may still be running.
        self.is_being_killed = False
        #: The jobs whose handlers have outlived their timeouts, and may yet return in time.
        self.overrunning: set[str] = set()

    @property
    def accepts_jobs(self) -> bool:
        return self.is_responsive and not self.is_retired and not self.overrunning

    def ping(self) -> None:
        if self.is_responsive:
            self.is_responsive = False
            self.link.send(("ping", False))


class Delivery(NamedTuple):
    """The jobs that one message has given to a process."""

    start_deadline: float
    names: list[str]
    #: The jobs of their poll that were taken to start at once.
    had_room: set[str]


@dataclass(eq=False)
class SlotShare:
    """The slots that several queues share in one process."""

    size: int
    assignments: list[Assignment] = field(default_factory=list)


@dataclass(eq=False)
class Assignment:
    """The jobs of one queue in one process."""

    process: HandlerProcess
    #: The position of the queue among those of the process.
    number: int
    plan: Plan
    #: The jobs that the process has not ended, and those of them that it has not started.
    open: set[str] = field(default_factory=set)
    unstarted: set[str] = field(default_factory=set)
    #: The open jobs that become dead if they fail.
    last_attempts: set[str] = field(default_factory=set)
    #: The open jobs whose runs have given up their slots.
    vacated: set[str] = field(default_factory=set)
    #: The jobs that were released at their deadlines, until the process has dropped them too.
    overdue: set[str] = field(default_factory=set)
    #: Their starts have not been checked. One check is scheduled exactly while there are any.
    deliveries: deque[Delivery] = field(default_factory=deque)
    share: SlotShare | None = None
    #: Whether it takes no jobs until its process has a shared slot for it.
    awaits_turn: bool = False
    #: Whether it takes no jobs until the queues before it have had their turns at a new process.
    is_held_back: bool = False
    #: Whether others are waiting for its next poll, which must therefore not wait for jobs.
    has_turn: bool = False
    #: Is called once, when it has started a job or has found none.
    on_opened: Callable[[], None] | None = None

    @property
    def accepts_jobs(self) -> bool:
        is_waiting = self.awaits_turn or self.is_held_back
        return self.process.accepts_jobs and not self.overdue and not is_waiting

    @property
    def expected_slots(self) -> float:
        """The slots on which it can count while it has a backlog."""
        if self.share is None:
            return self.plan.concurrency
        others = sum(1 for one in self.share.assignments if one.open and one is not self)
        return min(self.plan.concurrency, self.share.size / (others + 1))

    @property
    def free_slots(self) -> int:
        """It is negative while the process has prefetched jobs."""
        share, held = self.share, len(self.open) - len(self.vacated)
        if share is None:
            return self.plan.concurrency - held
        free = self.plan.concurrency - held
        if len(self.unstarted) < share.size:
            taken = sum(len(one.open) - len(one.vacated) for one in share.assignments)
            if taken < share.size:
                return min(free, share.size - taken)
        # One job shows that the queue has work, and gets it a place in the line.
        return min(free, 1 - len(self.unstarted))

    def end_turn(self, has_jobs: bool) -> None:
        self.has_turn = False
        if self.share is not None:
            self.awaits_turn |= has_jobs
            self.process.link.send(("turn", self.number, has_jobs))
        if not has_jobs:
            self.end_opening()

    def end_opening(self) -> None:
        if (on_opened := self.on_opened) is not None:
            self.on_opened = None
            on_opened()

    def confirm_report(self, result: Fields) -> None:
        """Passes on the cluster's response to an outcome, which the hooks of the process await."""
        self.process.link.send(("reported", self.number, result))
