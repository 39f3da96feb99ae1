"""Makes the standard library follow simulated time and the seed, and refuses blocking calls.

This helps honest programs. It is no sandbox, because Python code can undo all of it.
"""

import _thread
import asyncio
import datetime
import os
import random
import socket
import threading
import time
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass
from typing import Any, NoReturn

EPOCH = 1_700_000_000
NEW_LOCK = threading.Lock
MAX_CLOCK_READS = 500_000

violations: list[Exception] = []
"""The refusals since the current request began."""


class BlockingCallError(RuntimeError):
    pass


@dataclass
class Clock:
    """The time of the server that is running."""

    now: float = 0.0
    wall_offset: float = 0.0
    reads: int = 0

    def monotonic(self) -> float:
        self.reads += 1
        if self.reads > MAX_CLOCK_READS:
            self.reads = 0
            refuse("a loop reads the clock and never waits, so simulated time cannot pass")
        return self.now

    def wall(self) -> float:
        return EPOCH + self.wall_offset + self.monotonic()


clock = Clock()
entropy = random.Random(0)


def seed(number: int) -> None:
    entropy.seed(number)
    random.seed(entropy.getrandbits(64))


def refuse(message: str) -> NoReturn:
    violations.append(BlockingCallError(message))
    raise violations[-1]


def refusing(call: str, remedy: str) -> Callable[..., NoReturn]:
    return lambda *_, **__: refuse(f"{call} cannot run on simulated time; {remedy}")


class Lock:
    """There is only one thread, so waiting for a lock would never end."""

    def __init__(self) -> None:
        self.lock = NEW_LOCK()
        self.release = self.lock.release
        self.locked = self.lock.locked

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        if blocking and self.locked():
            refuse("threading.Lock is already held, and blocks all tasks; use asyncio.Lock")
        return self.lock.acquire(False)

    __enter__ = acquire

    def __exit__(self, *_: object) -> None:
        self.release()

    def _at_fork_reinit(self) -> None:
        """Modules of the standard library refer to this method when they are imported."""


class SimulatedDatetime(datetime.datetime):
    @classmethod
    def now(cls, tz: datetime.tzinfo | None = None) -> SimulatedDatetime:
        return cls.fromtimestamp(clock.wall(), tz)

    @classmethod
    def utcnow(cls) -> SimulatedDatetime:
        return cls.now(datetime.UTC).replace(tzinfo=None)


def install() -> None:
    seed_generator, as_completed = random.Random.seed, asyncio.as_completed

    def seed_from_entropy(generator: random.Random, a: Any = None, version: int = 2) -> None:
        seed_generator(generator, entropy.getrandbits(64) if a is None else a, version)

    def as_completed_in_order(awaitables: Iterable[Awaitable[Any]], **options: Any) -> Any:
        # The original starts the coroutines in the order of their addresses.
        return as_completed([asyncio.ensure_future(item) for item in awaitables], **options)

    use_task = "use asyncio.create_task"
    replacements: list[tuple[object, str, object]] = [
        (time, "time", clock.wall),
        (time, "time_ns", lambda: round(clock.wall() * 1e9)),
        (time, "monotonic", clock.monotonic),
        (time, "monotonic_ns", lambda: round(clock.monotonic() * 1e9)),
        (time, "perf_counter", clock.monotonic),
        (time, "perf_counter_ns", lambda: round(clock.monotonic() * 1e9)),
        (datetime, "datetime", SimulatedDatetime),
        (os, "urandom", entropy.randbytes),
        (random, "_urandom", entropy.randbytes),
        (random.Random, "seed", seed_from_entropy),
        (asyncio, "as_completed", as_completed_in_order),
        (threading, "Lock", Lock),
        (time, "sleep", refusing("time.sleep", "use await asyncio.sleep")),
        (threading.Thread, "start", refusing("a thread (threading.Thread)", use_task)),
        (threading.Timer, "start", refusing("a thread (threading.Timer)", "use loop.call_later")),
        (_thread, "start_new_thread", refusing("a thread (start_new_thread)", use_task)),
        (
            asyncio.BaseEventLoop,
            "run_in_executor",
            refusing("a thread (to_thread or run_in_executor)", "call the function directly"),
        ),
        (
            threading.Condition,
            "wait",
            refusing("a blocking wait of threading or queue", "use asyncio's Event or Queue"),
        ),
        (socket.socket, "__init__", refusing("a socket", "use peers[i].call")),
    ]
    for owner, name, replacement in replacements:
        setattr(owner, name, replacement)
    # The module's function is a method that was bound before the replacement.
    vars(random)["seed"] = vars(random)["_inst"].seed
