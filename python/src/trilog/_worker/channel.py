"""A handler process's end of the connection to its supervisor."""

import contextlib
import logging
import os
import socket
import threading
from collections import deque
from collections.abc import Iterator

from .protocol import READ_BYTES, Decoder, FromHandlers, FromSupervisor, encode

log = logging.getLogger("trilog")

_open_channels: set[Channel] = set()


class Channel:
    def __init__(self, connection: socket.socket) -> None:
        # The application may have called `socket.setdefaulttimeout`.
        connection.settimeout(None)
        self._connection = connection
        self._lock = threading.Lock()
        self._unsent: deque[bytes] = deque()
        self._owner = os.getpid()
        self._has_warned = False
        _open_channels.add(self)

    def send(self, message: FromHandlers) -> None:
        """Drops the message if the supervisor has ended, which `receive` reports."""
        if os.getpid() != self._owner:
            if not self._has_warned:
                self._has_warned = True
                log.warning(
                    "Cannot report progress or an outcome from a forked process: only the "
                    "handler's own process can report them. Pass the values back to that process"
                )
            return
        self._unsent.append(encode(message))
        # A finalizer or a signal handler may log while its own thread holds the lock. A log line
        # therefore never waits for the lock, whose holder sends it instead.
        must_wait = message[0] != "line"
        while must_wait or self._unsent:
            acquired: list[bool] = []
            try:
                # An alarm can raise between a call and an assignment, but not within `extend`.
                acquired.extend(map(self._lock.acquire, [must_wait]))
                if acquired != [True]:
                    return
                must_wait = False
                while self._unsent:
                    with contextlib.suppress(OSError):
                        self._connection.sendall(self._unsent.popleft())
            finally:
                if acquired == [True]:
                    self._lock.release()

    def receive(self) -> Iterator[FromSupervisor]:
        """Yields the messages until the supervisor ends."""
        decoder: Decoder[FromSupervisor] = Decoder()
        with contextlib.suppress(ConnectionError):
            while data := self._connection.recv(READ_BYTES):
                yield from decoder.feed(data)

    def close(self) -> None:
        """`receive` must have ended. A handler that is still running may still call `send`."""
        with self._lock:
            _open_channels.discard(self)
            self._connection.close()


def _disconnect_after_fork() -> None:
    for channel in _open_channels:
        channel._connection.close()
    _open_channels.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_disconnect_after_fork)
