"""Decides when an exchange has stalled, from the bytes that cross its connection.

The kernel accepts megabytes that it may need a minute to deliver, so a finished write shows little.
The evidence is what the peer has acknowledged, on the systems that report it.
"""

import socket
import struct
import sys
from typing import Any

from . import _http
from ._http import Limits
from ._interruptions import is_interruption

#: Of Linux's `tcp_info`: bytes_acked, bytes_received, data_segs_in and delivered. The last two also
#: count the segments that arrive while an earlier one is being resent.
_LINUX_COUNTERS = struct.Struct("=120xQQ16xI36xI")
#: The option of macOS for the bytes of a socket that the peer has not acknowledged.
_SO_NWRITE = 0x1024


def counters_of(connection: Any) -> object | None:
    """Returns a value that changes when bytes cross, or None if the system does not report that."""
    try:
        if sys.platform == "linux":
            size = _LINUX_COUNTERS.size
            info = connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, size)
            counters = _LINUX_COUNTERS.unpack(info.ljust(size, b"\0"))
            # Sandboxes such as gVisor leave them at zero.
            return counters if any(counters) else None
        elif sys.platform == "darwin":
            return int(connection.getsockopt(socket.SOL_SOCKET, _SO_NWRITE))
        else:
            return None
    except OSError as error:
        if is_interruption(error):
            raise
        return None


class Movement:
    """The last movement of one exchange. Both transports use it, each with its own clock."""

    def __init__(self, limits: Limits, request_bytes: int, now: float) -> None:
        self._limits = limits
        self._began = self._moved_at = self._sampled_at = now
        self._counters: object | None = None
        self._written_by = now + request_bytes / _http.MIN_BYTES_PER_SECOND
        self._latest = max(now + limits.extension, self._written_by + limits.silence)

    def record(self, now: float) -> None:
        self._moved_at = max(self._moved_at, now)
        if self._limits.on_movement is not None:
            self._limits.on_movement()

    def sample(self, connection: Any, now: float) -> None:
        """A change counts from the previous sample, so that a silent server gains no time."""
        earlier, self._counters = self._counters, counters_of(connection)
        if earlier is not None and self._counters not in (None, earlier):
            self.record(max(self._sampled_at, now - self._limits.check_seconds))
        self._sampled_at = now

    def due(self, is_writing: bool, idle_seconds: float | None = None) -> float:
        """Returns the time at which the exchange fails unless more bytes move."""
        moves_until = max(self._moved_at, self._began + self._limits.transit)
        if is_writing and self._counters is None:
            moves_until = max(moves_until, self._written_by)
        return min(self._latest, moves_until + (idle_seconds or self._limits.silence))
