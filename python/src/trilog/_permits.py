"""Limits the requests that a client sends at a time, and thereby its sockets.

Long polls have permits of their own, so that no other request waits behind them. A wait that gets
no such permit reads its job at growing intervals instead.
"""

import asyncio
import dataclasses
import random
import threading
import time
from collections import OrderedDict

from ._requests import RESPONSE_TIMEOUT, Request

#: Together, these leave half of the 256 descriptors that macOS allows by default.
MAX_REQUESTS = 64
MAX_LONG_POLLS = 64
#: The rate at which all waits without a long poll read their jobs, once they have waited a while.
_SHORT_POLLS_PER_SECOND = 100
_SHORTEST_INTERVAL_SECONDS = 0.25


def patience_of(long_poll: Request, waiting: int) -> float:
    """Returns how long a long poll waits for a permit, if `waiting` others do so too."""
    assert long_poll.waiting_since is not None and long_poll.fields is not None
    if long_poll.short_poll_timeout is not None:
        return 0
    age = time.monotonic() - long_poll.waiting_since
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


class Permits:
    """A semaphore for threads that counts its waiters."""

    def __init__(self, count: int) -> None:
        self._free = count
        self._changed = threading.Condition(threading.Lock())
        self.waiting = 0

    def acquire(self, timeout: float) -> bool:
        with self._changed:
            self.waiting += 1
            try:
                limit = min(timeout, threading.TIMEOUT_MAX)
                is_acquired = self._changed.wait_for(lambda: self._free > 0, limit)
            finally:
                self.waiting -= 1
            self._free -= is_acquired
            return is_acquired

    def release(self) -> None:
        with self._changed:
            self._free += 1
            self._changed.notify()


class AsyncPermits:
    """A semaphore with a timeout. Before Python 3.12, `wait_for` can swallow a cancellation."""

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
        timer = loop.call_later(min(timeout, threading.TIMEOUT_MAX), _resolve, waiter, False)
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
