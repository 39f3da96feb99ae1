"""One limit on the jobs that several queues run at a time in one process."""

import threading
from collections import deque
from collections.abc import Callable
from typing import Protocol

from ._errors import invalid

MAX_CONCURRENCY = 10_000

Wake = Callable[[], object]


def checked_concurrency(concurrency: int, option: str = "concurrency") -> int:
    if type(concurrency) is not int or not 1 <= concurrency <= MAX_CONCURRENCY:
        raise invalid(f"use option {option}", f"it must be from 1 to {MAX_CONCURRENCY:,}")
    return concurrency


class Member(Protocol):
    def grant(self) -> Wake:
        """Takes over a slot, and returns what must be called once the lock is released."""

    def resize(self, size: int) -> None:
        """Learns of the pool's new size."""


class Pool:
    """Its members hold its lock during each call, and protect their own state with it too."""

    def __init__(self, size: int) -> None:
        self.lock = threading.Lock()
        self.size = size
        self.used = 0
        self.line: deque[Member] = deque()
        self.members: set[Member] = set()

    @property
    def has_room(self) -> bool:
        return self.used < self.size and not self.line

    def hand_over(self, caller: Member | None = None) -> list[Wake]:
        """Gives the free slots to the members in the line. The caller needs no wake-up."""
        wakes = []
        while self.line and self.used < self.size:
            member = self.line.popleft()
            self.used += 1
            wake = member.grant()
            if member is not caller:
                wakes.append(wake)
        return wakes


class SharedSlots:
    """A limit that queues share, and at whose free slots they take turns. See `Client.slots`."""

    def __init__(self, size: int) -> None:
        self._pool = Pool(checked_concurrency(size, "slots"))

    @property
    def size(self) -> int:
        """The number of slots, which any thread may change. Lowering it interrupts no job."""
        return self._pool.size

    @size.setter
    def size(self, size: int) -> None:
        pool = self._pool
        with pool.lock:
            pool.size = checked_concurrency(size, "slots")
            for member in pool.members:
                member.resize(size)
            wakes = pool.hand_over()
        for wake in wakes:
            wake()


def checked_slots(slots: SharedSlots | None) -> SharedSlots | None:
    if slots is None or isinstance(slots, SharedSlots):
        return slots
    raise invalid(
        "use option slots", "pass the result of client.slots(n), the same one to each queue"
    )
