"""Decides for both transports which connection is used again, and which address is dialled."""

import contextlib
from collections import deque
from collections.abc import Callable, Sequence
from typing import TypeVar

from . import _clock
from ._http import Endpoint

A = TypeVar("A")

#: A connection is not used after this long without use, because a gateway may have forgotten it.
IDLE_SECONDS = 15
#: This equals the permits of a client. A supervisor has none, and so can open more in a burst.
MAX_IDLE = 128
#: The next address of a name is tried after this time, as RFC 8305 recommends.
NEXT_ADDRESS_SECONDS = 0.25


class IdleConnections[C]:
    """Threads share it without a lock, because whoever pops a connection owns it."""

    def __init__(self, is_open: Callable[[C], bool], close: Callable[[C], None]) -> None:
        self._is_open, self._close = is_open, close
        #: Each connection has the monotonic and the wall time of its last use. The newest is last.
        self._idle: dict[Endpoint, deque[tuple[C, float, float]]] = {}
        self._dials: dict[Endpoint, int] = {}

    def __len__(self) -> int:
        return sum(map(len, list(self._idle.values())))

    def take(self, endpoint: Endpoint) -> C | None:
        """Returns the most recent connection, so that those of a burst can expire."""
        self.close_expired()
        while True:
            try:
                connection = self._idle[endpoint].pop()[0]
            except LookupError:
                return None
            if self._is_open(connection):
                return connection
            self._close(connection)

    def keep(self, endpoint: Endpoint, connection: C) -> None:
        if (idle := self._idle.get(endpoint)) is None:
            idle = self._idle.setdefault(endpoint, deque())
        if len(idle) < MAX_IDLE:
            idle.append((connection, _clock.monotonic(), _clock.wall()))
        else:
            self._close(connection)

    def close_expired(self) -> None:
        """The monotonic clock stands still while a machine is suspended, so both clocks count."""
        monotonic, wall = _clock.monotonic() - IDLE_SECONDS, _clock.wall() - IDLE_SECONDS
        for idle in list(self._idle.values()):
            with contextlib.suppress(IndexError):
                while idle and (idle[0][1] <= monotonic or idle[0][2] <= wall):
                    self._close(idle.popleft()[0])

    def close_to(self, endpoint: Endpoint) -> None:
        """Whatever has broken one connection has probably broken the others to its address."""
        with contextlib.suppress(LookupError):
            while True:
                self._close(self._idle[endpoint].pop()[0])

    def close_all(self) -> None:
        for endpoint in list(self._idle):
            self.close_to(endpoint)

    def in_dial_order(self, endpoint: Endpoint, addresses: Sequence[A]) -> list[A]:
        """The addresses of a name take turns, because a server that hangs still accepts dials."""
        turn = self._dials[endpoint] = self._dials.get(endpoint, -1) + 1
        first = turn % max(1, len(addresses))
        return [*addresses[first:], *addresses[:first]]
