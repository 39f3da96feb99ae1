"""Waits for a blocking socket in slices, between which the caller may leave its server.

An exchange has two stages. `Wait` gives each phase of the dial a fixed time. `Transfer` then waits
for as long as bytes move. Both ask `_Checks` between their slices.
"""

import math
import socket
from collections.abc import Callable
from typing import Any

from . import _clock, _http
from ._http import Limits
from ._interruptions import is_interruption
from ._movement import Movement

_READ_BYTES = 65_536


class _Checks:
    """Asks the caller at intervals whether to leave the server."""

    def __init__(self, limits: Limits) -> None:
        self._limits = limits
        self.restart()

    def restart(self, overdue_seconds: float = math.inf) -> None:
        """One check comes after `overdue_seconds`, in addition to the regular ones."""
        now = _clock.monotonic()
        self._regular_at, self._overdue_at = now + _http.STALL_SECONDS, now + overdue_seconds

    def slice_until(self, due: float, *, is_connected: bool) -> float:
        """Returns how long the next call may block, or raises `OSError`."""
        now, should_leave = _clock.monotonic(), self._limits.should_leave
        if now >= due:
            raise TimeoutError("timed out")
        if should_leave is None:
            return due - now
        if now >= self._overdue_at:
            self._regular_at, self._overdue_at = now, math.inf
        if now >= self._regular_at:
            if should_leave(is_connected):
                raise _http.SilentServerError
            self._regular_at = now + self._limits.check_seconds
        return min(due, self._regular_at, self._overdue_at) - now


class Wait:
    """The wait for a connection."""

    def __init__(self, limits: Limits) -> None:
        self._limits, self._checks = limits, _Checks(limits)
        self._end = self._phase_end = _clock.monotonic() + limits.total

    def allow(self, seconds: float) -> None:
        """Begins a phase, such as a lookup or a handshake, that may take this long."""
        self._phase_end = min(self._end, _clock.monotonic() + seconds)

    def begin_dial(self, seconds: float) -> None:
        """A dial gets its chance however long the name server has taken."""
        self._checks.restart()
        self.allow(seconds)

    def next_seconds(self) -> float:
        """Returns how long the next call may block, or raises `OSError`."""
        return self._checks.slice_until(self._phase_end, is_connected=False)

    def call[T](self, connection: socket.socket, method: Callable[..., T], *arguments: Any) -> T:
        while True:
            connection.settimeout(self.next_seconds())
            try:
                return method(*arguments)
            except TimeoutError as error:
                if not _is_end_of_slice(error):
                    raise

    def begin_transfer(self, connection: socket.socket, request_bytes: int) -> Transfer:
        if self._limits.overdue is not None:
            self._checks.restart(self._limits.overdue)
        movement = Movement(self._limits, request_bytes, _clock.monotonic())
        return Transfer(connection, movement, self._checks, self._limits.check_seconds, self._end)


class Transfer:
    """The wait for a request and its response to cross a connection."""

    def __init__(
        self,
        connection: socket.socket,
        movement: Movement,
        checks: _Checks,
        sample_seconds: float,
        end: float,
    ) -> None:
        self._connection, self._movement, self._checks = connection, movement, checks
        self._sample_seconds, self._end = sample_seconds, end
        self._sample_at = _clock.monotonic() + sample_seconds

    def send(self, data: memoryview) -> int:
        return self._move(lambda: self._connection.send(data), True, None)

    def receive(self, idle_seconds: float | None) -> bytes:
        return self._move(lambda: self._connection.recv(_READ_BYTES), False, idle_seconds)

    def _move[T](self, call: Callable[[], T], is_writing: bool, idle_seconds: float | None) -> T:
        connection, movement = self._connection, self._movement
        while True:
            if (now := _clock.monotonic()) >= self._sample_at:
                movement.sample(connection, now)
                self._sample_at = now + self._sample_seconds
            due = min(self._end, movement.due(is_writing, idle_seconds))
            seconds = min(self._checks.slice_until(due, is_connected=True), self._sample_seconds)
            # Setting a timeout is a system call, which also yields to another thread.
            if seconds != connection.gettimeout():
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
