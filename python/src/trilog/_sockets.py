"""Exchanges requests and responses over blocking sockets, which it keeps for later requests."""

import contextlib
import socket
import ssl
import time
import weakref

from . import _http
from ._http import Endpoint, HttpRequest, HttpResponse, Limits, ResponseReader

_READ_BYTES = 65_536


class Sockets:
    """The connections of one process. Threads share it without a lock, as lists allow."""

    def __init__(self, tls: ssl.SSLContext | None) -> None:
        self._tls = tls
        self._idle: dict[Endpoint, list[socket.socket]] = {}
        self._closings = 0
        # Unlike `__del__`, this runs before the sockets of a dropped client can warn of a leak.
        weakref.finalize(self, _close_all, self._idle)

    def close(self) -> None:
        """A connection that is in use is closed after its response."""
        self._closings += 1
        _close_all(self._idle)

    def exchange(self, request: HttpRequest, limits: Limits) -> HttpResponse:
        """Raises `OSError`, whose subclass `NotSentError` shows that nothing was sent."""
        end, closings, reader = time.monotonic() + limits.total, self._closings, ResponseReader()
        idle = self._idle.setdefault(request.endpoint, [])
        connection = _take_open(idle) or self._connect(request.endpoint, limits.connect)
        is_kept = False
        try:
            is_sent = _send(connection, request.encode(), limits.silence, end)
            response = None
            while response is None:
                _limit(connection, limits.silence, end)
                response = reader.feed(connection.recv(_READ_BYTES))
            is_kept = is_sent and reader.is_reusable and closings == self._closings
            return response
        finally:
            if is_kept:
                idle.append(connection)
            else:
                connection.close()

    def _connect(self, endpoint: Endpoint, timeout: float) -> socket.socket:
        try:
            with contextlib.ExitStack() as on_failure:
                connection = socket.create_connection((endpoint.host, endpoint.port), timeout)
                on_failure.callback(connection.close)
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                if endpoint.has_tls:
                    assert self._tls is not None
                    name = endpoint.host.rstrip(".")
                    connection = self._tls.wrap_socket(connection, server_hostname=name)
                on_failure.pop_all()
                return connection
        except ssl.SSLCertVerificationError as error:
            raise _http.UntrustedError(str(error)) from error
        except (OSError, UnicodeError) as error:
            raise _http.NotSentError(str(error)) from error


def _close_all(idle: dict[Endpoint, list[socket.socket]]) -> None:
    for connections in list(idle.values()):
        with contextlib.suppress(IndexError):
            while True:
                connections.pop().close()


def _take_open(idle: list[socket.socket]) -> socket.socket | None:
    """Returns the most recent connection that its server has neither closed nor written to."""
    while True:
        try:
            connection = idle.pop()
        except IndexError:
            return None
        # A read works on every system and under gevent and eventlet, whereas `poll` does not.
        try:
            connection.settimeout(0)
            connection.recv(1)
        except (BlockingIOError, ssl.SSLWantReadError):
            return connection
        except OSError:
            # The server has reset the connection, which is like closing it.
            pass
        connection.close()


def _send(connection: socket.socket, data: bytes, silence: float, end: float) -> bool:
    """Returns false if the server has stopped reading, because it may have sent its reason."""
    _limit(connection, silence + len(data) / _http.MIN_BYTES_PER_SECOND, end)
    try:
        connection.sendall(data)
    except (ConnectionError, ssl.SSLEOFError):
        return False
    return True


def _limit(connection: socket.socket, seconds: float, end: float) -> None:
    if (remaining := end - time.monotonic()) <= 0:
        raise TimeoutError("timed out")
    connection.settimeout(min(seconds, remaining))
