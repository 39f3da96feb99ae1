"""Watches and readers are feeds, which fetch their next items only when the caller needs them.

A feed has no thread, task or connection between two calls, so a loop may leave it at any time. Its
position changes only when a response has arrived, so an interrupted call loses nothing.
"""

import asyncio
import weakref
from collections import deque
from collections.abc import Callable
from typing import Self

from ._async_transport import AsyncTransport
from ._cluster import ClusterRestoredError
from ._errors import TrilogError
from ._requests import Operation, T, is_outage
from ._transport import Transport

Check = Callable[[], bool]

#: The pause before a request is sent again after its own repetitions have failed.
RETRY_SECONDS = 0.1


def is_passing(error: TrilogError) -> bool:
    """After a restore, a repetition learns from the new cluster what has become of its position."""
    return is_outage(error) or isinstance(error, ClusterRestoredError)


class Closings:
    """Counts the calls of `close`, because a client can be used again after each."""

    def __init__(self) -> None:
        self._count = 0
        self._of_loop = weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, Closings]()

    def record(self) -> None:
        self._count += 1

    def from_now(self) -> Check:
        """Returns a function that says whether the client has been closed since this call."""
        count = self._count
        return lambda: self._count != count

    def of_running_loop(self) -> Closings:
        return self._of_loop.setdefault(asyncio.get_running_loop(), Closings())


class Source[Item]:
    """The position of a feed, and the items that it has fetched but not delivered."""

    def __init__(self) -> None:
        self.items: deque[Item] = deque()
        self.is_stopped = False
        self.is_client_closed: Check | None = None

    def has_ended(self) -> bool:
        return self.is_stopped or bool(self.is_client_closed and self.is_client_closed())

    def fetch(self) -> Operation[None]:
        """Adds any number of items. Its requests are abandoned when the feed has ended."""
        raise NotImplementedError

    def wait_for_item(self) -> Operation[bool]:
        """Returns false if the feed has ended instead."""
        while not self.has_ended():
            if self.items:
                return True
            try:
                yield from self.fetch()
            except TrilogError:
                if not self.has_ended():
                    raise
        return False


class _Stoppable[Item]:
    _source: Source[Item]

    def stop(self) -> None:
        """Ends the iteration without an error. The loop itself or any thread may call it."""
        self._source.is_stopped = True


class Feed[Item](_Stoppable[Item]):
    """An iterator that waits for new items until it is stopped, or its client is closed.

    One thread at a time may iterate. After an error or an interruption, it can continue.
    """

    def __init__(self, transport: Transport, closings: Closings, source: Source[Item]) -> None:
        self._transport, self._source = transport, source
        source.is_client_closed = closings.from_now()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Item:
        if not self._transport.run(self._source.wait_for_item()):
            raise StopIteration
        return self._source.items.popleft()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.stop()


class AsyncFeed[Item](_Stoppable[Item]):
    """The asyncio form of `Feed`. A call that is cancelled loses no item."""

    def __init__(self, transport: AsyncTransport, closings: Closings, source: Source[Item]) -> None:
        self._transport, self._closings, self._source = transport, closings, source

    async def _run(self, operation: Operation[T]) -> T:
        if self._source.is_client_closed is None:
            self._source.is_client_closed = self._closings.of_running_loop().from_now()
        return await self._transport.run(operation)

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Item:
        # A backlog must not keep the loop from other tasks, such as the renewal of a lock.
        await asyncio.sleep(0)
        if not await self._run(self._source.wait_for_item()):
            raise StopAsyncIteration
        return self._source.items.popleft()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        self.stop()
