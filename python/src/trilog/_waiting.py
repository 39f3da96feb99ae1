"""Waits for a blocking socket in slices, between which the caller may leave its server."""

import math
import socket
from collections.abc import Callable
from typing import Any, TypeVar

from . import _clock, _http
from ._http import Limits
from ._interruptions import is_interruption

T = TypeVar("T")


class Wait:
    """The times of one exchange."""

    def __init__(self, limits: Limits) -> None:
        now = _clock.monotonic()
        self._limits = limits
        self._end = self._due = now + limits.total
        self._check_at = now + _http.STALL_SECONDS
        self._overdue_at = math.inf
        self._is_connected = False

    def begin_dial(self, seconds: float) -> None:
        """A dial gets its chance however long the name server has taken."""
        self._check_at = _clock.monotonic() + _http.STALL_SECONDS
        self.allow(seconds)

    def end_dial(self) -> None:
        self._is_connected = True
        if self._limits.overdue is not None:
            self._check_at = _clock.monotonic() + _http.STALL_SECONDS
            self._overdue_at = _clock.monotonic() + self._limits.overdue

    def allow(self, seconds: float) -> None:
        """Begins a phase, such as a dial or a read, that may take this long."""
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
            if should_leave(self._is_connected):
                raise _http.SilentServerError
            self._check_at = now + self._limits.check_seconds
        return min(self._due, self._check_at, self._overdue_at) - now

    def call(self, connection: socket.socket, method: Callable[..., T], *arguments: Any) -> T:
        while True:
            connection.settimeout(self.next_seconds())
            try:
                return method(*arguments)
            except TimeoutError as error:
                # With a number, it is the kernel that has given the connection up.
                if error.errno is not None or is_interruption(error):
                    raise
