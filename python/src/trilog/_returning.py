"""Brings a client back to its preferred server after a failover, because that may be the nearest.

A thread asks whether the server is ready, so that no request waits for one that is still down.
"""

import contextlib
import threading
from typing import Protocol

from . import _clock
from ._connection import Connection
from ._http import HttpRequest, Limits, endpoint_of
from ._sockets import Sockets
from ._tls import TlsContexts

_INTERVAL_SECONDS = 30
_LIMITS = Limits(5, 5, 5)


class _Servers(Protocol):
    connection: Connection
    tls: TlsContexts
    current: int
    preferred: int


class Returning:
    def __init__(self) -> None:
        self._due_at: float | None = None

    def consider(self, servers: _Servers) -> None:
        """Each request calls this, so an idle client sends nothing."""
        if servers.current == servers.preferred:
            self._due_at = None
            return
        now, due_at = _clock.monotonic(), self._due_at
        if due_at is not None and now < due_at:
            return
        self._due_at = now + _INTERVAL_SECONDS
        if due_at is not None:
            # A process that is exiting or out of threads stays where it is.
            with contextlib.suppress(RuntimeError):
                threading.Thread(
                    target=_return_if_ready, args=(servers,), name="trilog-return", daemon=True
                ).start()


def _return_if_ready(servers: _Servers) -> None:
    connection, preferred = servers.connection, servers.preferred
    endpoint = endpoint_of(connection.urls[preferred])
    request = HttpRequest(endpoint, "GET", "/health/ready", connection.headers, None)
    with (
        contextlib.suppress(OSError),
        contextlib.closing(Sockets(servers.tls.current())) as sockets,
    ):
        response = sockets.exchange(request, _LIMITS)
        if response.status == 200 and response.cluster == connection.cluster.id:
            servers.current = preferred
