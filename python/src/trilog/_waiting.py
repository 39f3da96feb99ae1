"""Waits for a blocking socket in slices, between which the caller may leave its server."""

import math
import socket
from collections.abc import Callable
from typing import Any, TypeVar

from . import _clock, _http
from ._http import Limits
from ._interruptions import is_interruption
from ._movement import Movement

T = TypeVar("T")

_READ_BYTES = 65_536


class Wait:
    """The times of one exchange."""

    def __init__(self, limits: Limits) -> None:
        now = _clock.monotonic()
        self._limits = limits
        self._end = self._due = now + limits.total
        self._check_at = now + _http.STALL_SECONDS
        self._overdue_at = math.inf
        #: It exists once the dial has succeeded.
        self._movement: Movement | None = None
        self._sample_at = math.inf

    def begin_dial(self, seconds: float) -> None:
        """A dial gets its chance however long the name server has taken."""
        self._check_at = _clock.monotonic() + _http.STALL_SECONDS
        self.allow(seconds)

    def end_dial(self, request_bytes: int) -> None:
        now = _clock.monotonic()
        self._movement = Movement(self._limits, request_bytes, now)
        self._sample_at = now + self._limits.check_seconds
        if self._limits.overdue is not None:
            self._check_at = _clock.monotonic() + _http.STALL_SECONDS
            self._overdue_at = _clock.monotonic() + self._limits.overdue

    def allow(self, seconds: float) -> None:
        """Begins a phase, such as a lookup or a handshake, that may take this long."""
        self._due = min(self._end, _clock.monotonic() + seconds)

    def next_seconds(self) -> float:
        """Returns how long the next call may block, or raises `OSError`."""
        now, should_leave = _clock.monotonic(), self._limits.should_leave
        if now >= self._due:
            raise TimeoutError("timed out")
        if should_leave is None:
            return self._due - now
        if now >= self._overdue_at:
            self._check_at, self._overdue_at = now, math.inf
        if now >= self._check_at:
            if should_leave(self._movement is not None):
                raise _http.SilentServerError
            self._check_at = now + self._limits.check_seconds
        return min(self._due, self._check_at, self._overdue_at) - now

    def call(self, connection: socket.socket, method: Callable[..., T], *arguments: Any) -> T:
        while True:
            connection.settimeout(self.next_seconds())
            try:
                return method(*arguments)
            except TimeoutError as error:
                if not _is_end_of_slice(error):
                    raise

    def send(self, connection: socket.socket, data: memoryview) -> int:
        return self._move(connection, lambda: connection.send(data), True, None)

    def receive(self, connection: socket.socket, idle_seconds: float | None) -> bytes:
        return self._move(connection, lambda: connection.recv(_READ_BYTES), False, idle_seconds)

    def _move(
        self, connection: socket.socket, call: Callable[[], T], is_writing: bool, idle: float | None
    ) -> T:
        movement, interval = self._movement, self._limits.check_seconds
        assert movement is not None
        while True:
            if (now := _clock.monotonic()) >= self._sample_at:
                movement.sample(connection, now)
                self._sample_at = now + interval
            self._due = min(self._end, movement.due(is_writing, idle))
            # Setting a timeout is a system call, which also yields to another thread.
            if (seconds := min(self.next_seconds(), interval)) != connection.gettimeout():
                connection.settimeout(seconds)
            try:
                result = call()
            except TimeoutError as error:
                if not _is_end_of_slice(error):
                    raise
                self._sample_at = -math.inf
            else:
                movement.record(_clock.monotonic())
                return result


def _is_end_of_slice(error: TimeoutError) -> bool:
    # With a number, it is the kernel that has given the connection up.
    return error.errno is None and not is_interruption(error)
