"""Limits the requests that a client sends at a time, and thereby its sockets.

Long polls have permits of their own, so that no other request waits behind them. A wait that gets
no such permit reads its job at growing intervals instead.
"""

import asyncio
import contextlib
import dataclasses
import random
import threading
from collections import OrderedDict
from collections.abc import Callable

from . import _clock, _timers
from ._requests import RESPONSE_TIMEOUT, Request, T

#: Together, these leave half of the 256 descriptors that macOS allows by default.
MAX_REQUESTS = 64
MAX_LONG_POLLS = 64
#: The rate at which all waits without a long poll read their jobs, once they have waited a while.
_SHORT_POLLS_PER_SECOND = 100
_SHORTEST_INTERVAL_SECONDS = 0.25
#: A waiting thread looks this often for a permit whose holder was interrupted while returning it.
_RECHECK_SECONDS = 1


def patience_of(long_poll: Request, waiting: int) -> float:
    """Returns how long a long poll waits for a permit, if `waiting` others do so too."""
    assert long_poll.waiting_since is not None and long_poll.fields is not None
    if long_poll.short_poll_timeout is not None:
        return 0
    age = _clock.monotonic() - long_poll.waiting_since
    interval = min(max(_SHORTEST_INTERVAL_SECONDS, age), max(1, waiting / _SHORT_POLLS_PER_SECOND))
    return min(interval * random.uniform(0.75, 1.25), float(long_poll.fields["wait_seconds"]))


def shortened(long_poll: Request, waited_seconds: float) -> Request:
    """Returns the long poll for the rest of its time, which may be none."""
    assert long_poll.fields is not None
    seconds = max(0, round(long_poll.fields["wait_seconds"] - waited_seconds - 0.4))
    fields, limit = {**long_poll.fields, "wait_seconds": seconds}, RESPONSE_TIMEOUT + seconds
    return dataclasses.replace(long_poll, fields=fields, response_timeout=limit)


def as_short_poll(long_poll: Request) -> Request:
    fields = {**(long_poll.fields or {}), "wait_seconds": 0}
    return dataclasses.replace(
        long_poll,
        fields=fields,
        response_timeout=RESPONSE_TIMEOUT,
        timeout=long_poll.short_poll_timeout or long_poll.timeout,
        waiting_since=None,
    )


class _Ticket:
    def __init__(self) -> None:
        #: The interpreter releases it without running Python code, which a signal could interrupt.
        self.in_use = threading.Lock()
        #: A waiting thread blocks on this lock.
        self.bell: threading.Lock | None = None


class Permits:
    """A line of threads, of which the first `count` have a permit.

    An alarm can raise between any two instructions, even in a `finally` block. There is therefore
    no counter and no shared lock, and any thread removes the tickets that are no longer in use.
    """

    def __init__(self, count: int) -> None:
        self._count = count
        self._line: list[_Ticket] = []

    @property
    def waiting(self) -> int:
        return max(0, len(self._line) - self._count)

    def run(self, timeout: float, action: Callable[[], T]) -> T | None:
        """Calls `action` with a permit, or returns None if it gets none in time."""
        ticket = _Ticket()
        try:
            with ticket.in_use:
                self._line.append(ticket)
                has_permit = len(self._line) <= self._count or self._wait(ticket, timeout)
                return action() if has_permit else None
        finally:
            self._remove(ticket)

    def _wait(self, ticket: _Ticket, timeout: float) -> bool:
        end, bell = _clock.monotonic() + timeout, threading.Lock()
        ticket.bell = bell
        while ticket not in (holders := self._line[: self._count]):
            if unused := next((one for one in holders if not one.in_use.locked()), None):
                self._remove(unused)
            elif (remaining := end - _clock.monotonic()) > 0:
                bell.acquire(timeout=min(remaining, _RECHECK_SECONDS))
            else:
                return False
        ticket.bell = None
        return True

    def _remove(self, ticket: _Ticket) -> None:
        """Another thread may already have removed the ticket, or rung a bell."""
        with contextlib.suppress(ValueError):
            self._line.remove(ticket)
        for holder in self._line[: self._count]:
            if (bell := holder.bell) is not None:
                with contextlib.suppress(RuntimeError):
                    bell.release()


class AsyncPermits:
    """A semaphore with a timeout, which also expires while a test has frozen the time."""

    def __init__(self, count: float) -> None:
        self._free = count
        self._waiters: OrderedDict[asyncio.Future[bool], None] = OrderedDict()

    @property
    def waiting(self) -> int:
        return len(self._waiters)

    async def acquire(self, timeout: float) -> bool:
        if self._free > 0:
            self._free -= 1
            return True
        loop = asyncio.get_running_loop()
        waiter: asyncio.Future[bool] = loop.create_future()
        self._waiters[waiter] = None
        timer = _timers.after(loop, min(timeout, threading.TIMEOUT_MAX), _resolve, waiter, False)
        try:
            return await waiter
        except asyncio.CancelledError:
            if not waiter.cancelled() and waiter.result():
                self.release()
            raise
        finally:
            timer.cancel()
            self._waiters.pop(waiter, None)

    def release(self) -> None:
        while self._waiters:
            if _resolve(self._waiters.popitem(last=False)[0], True):
                return
        self._free += 1


def _resolve(waiter: asyncio.Future[bool], is_acquired: bool) -> bool:
    if waiter.done():
        return False
    waiter.set_result(is_acquired)
    return True
