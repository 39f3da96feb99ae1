"""Exchanges requests and responses over asyncio's sockets, which it keeps for later requests."""

import asyncio
import socket
import ssl
from typing import cast

import aiohappyeyeballs

from . import _http
from ._http import Endpoint, HttpRequest, HttpResponse, Limits, ResponseReader

#: A connection is closed after this long without use, before a gateway forgets it silently.
_IDLE_SECONDS = 15
#: The next address of a name is tried after this time, as RFC 8305 recommends.
_NEXT_ADDRESS_SECONDS = 0.25


class AsyncSockets:
    """The connections of one event loop."""

    def __init__(self, tls: ssl.SSLContext | None) -> None:
        self._tls = tls
        self._loop = asyncio.get_running_loop()
        self._open: set[_Connection] = set()
        #: Each list ends with the connection that was used last.
        self._idle: dict[Endpoint, list[_Connection]] = {}
        self._sweep: asyncio.TimerHandle | None = None
        self.is_closed = False

    async def close(self) -> None:
        self.is_closed = True
        if self._sweep is not None:
            self._sweep.cancel()
        for connection in list(self._open):
            connection.abort()
        # A transport closes its socket in the next turn of the loop.
        await asyncio.sleep(0)

    async def exchange(self, request: HttpRequest, limits: Limits) -> HttpResponse:
        """Raises `OSError`, whose subclass `NotSentError` shows that nothing was sent."""
        end = self._loop.time() + limits.total
        idle = self._idle.setdefault(request.endpoint, [])
        while idle and not self._is_usable(idle[-1]):
            idle.pop().abort()
        connection = idle.pop() if idle else await self._connect(request.endpoint, limits.connect)
        is_kept = False
        try:
            response, is_reusable = await connection.exchange(request.encode(), limits.silence, end)
            is_kept = is_reusable and not self.is_closed
            return response
        finally:
            if is_kept:
                idle.append(connection)
                self._sweep = self._sweep or self._loop.call_later(_IDLE_SECONDS, self._close_idle)
            else:
                connection.abort()

    def _is_usable(self, connection: "_Connection") -> bool:
        return connection.is_open and self._loop.time() - connection.active_at < _IDLE_SECONDS

    def _close_idle(self) -> None:
        for idle in self._idle.values():
            while idle and not self._is_usable(idle[0]):
                idle.pop(0).abort()
        has_more = any(self._idle.values())
        self._sweep = self._loop.call_later(_IDLE_SECONDS, self._close_idle) if has_more else None

    async def _connect(self, endpoint: Endpoint, timeout: float) -> "_Connection":
        connection = _Connection(self._loop, self._open)
        # Before Python 3.12, `wait_for` can swallow a cancellation.
        opening = self._loop.create_task(self._attach(connection, endpoint))
        try:
            await asyncio.wait([opening], timeout=timeout)
            if not opening.done():
                raise TimeoutError("timed out")
            opening.result()
            if not connection.is_open:
                raise ConnectionError("the server has closed the connection")
            return connection
        except BaseException as error:
            opening.cancel()
            # The failure of a connection that is no longer wanted must not be logged as unhandled.
            opening.add_done_callback(lambda task: task.cancelled() or task.exception())
            connection.abort()
            if isinstance(error, ssl.SSLCertVerificationError):
                raise _http.UntrustedError(str(error)) from error
            if isinstance(error, OSError | UnicodeError):
                raise _http.NotSentError(str(error) or type(error).__name__) from error
            raise

    async def _attach(self, connection: "_Connection", endpoint: Endpoint) -> None:
        place, kind = (endpoint.host, endpoint.port), socket.SOCK_STREAM
        try:
            # A numeric address needs no thread of the loop's executor, which may all be busy.
            addresses = socket.getaddrinfo(*place, type=kind, flags=socket.AI_NUMERICHOST)
        except socket.gaierror:
            addresses = await self._loop.getaddrinfo(*place, type=kind)
        plain = await aiohappyeyeballs.start_connection(
            addresses, happy_eyeballs_delay=_NEXT_ADDRESS_SECONDS, loop=self._loop
        )
        await self._loop.create_connection(
            lambda: connection,
            sock=plain,
            ssl=(self._tls or True) if endpoint.has_tls else None,
            server_hostname=endpoint.host.rstrip(".") if endpoint.has_tls else None,
        )


class _Connection(asyncio.Protocol):
    """A connection that carries one request at a time."""

    def __init__(self, loop: asyncio.AbstractEventLoop, registry: set["_Connection"]) -> None:
        self._loop, self._registry = loop, registry
        self._transport: asyncio.Transport | None = None
        self._pending: tuple[ResponseReader, asyncio.Future[HttpResponse]] | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._is_sending = False
        #: The loop's time of the last progress in either direction.
        self.active_at = loop.time()

    @property
    def is_open(self) -> bool:
        return self._transport is not None and not self._transport.is_closing()

    async def exchange(self, data: bytes, silence: float, end: float) -> tuple[HttpResponse, bool]:
        """Returns the response, and whether the connection can carry another request."""
        assert self._transport is not None
        reader, arrival = self._pending = ResponseReader(), self._loop.create_future()
        self.active_at = self._loop.time()
        self._timer = self._loop.call_at(
            min(end, self.active_at + silence), self._check, silence, end
        )
        try:
            self._transport.write(data)
            return await arrival, reader.is_reusable and not self._is_sending
        finally:
            self._pending = None
            self._timer.cancel()

    def abort(self) -> None:
        """`close` would keep the socket until a silent server has read the whole request."""
        transport, self._transport = self._transport, None
        if transport is not None:
            transport.abort()

    def _check(self, silence: float, end: float) -> None:
        now = self._loop.time()
        due = min(end, (now if self._is_sending else self.active_at) + silence)
        if due > now:
            self._timer = self._loop.call_at(due, self._check, silence, end)
        else:
            self._fail(TimeoutError("timed out"))

    def _fail(self, error: Exception) -> None:
        if self._pending is not None and not self._pending[1].done():
            self._pending[1].set_exception(error)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._registry.add(self)

    def pause_writing(self) -> None:
        self._is_sending = True

    def resume_writing(self) -> None:
        self._is_sending, self.active_at = False, self._loop.time()

    def data_received(self, data: bytes) -> None:
        if self._pending is None or self._pending[1].done():
            # These bytes answer no request, and the next one would take them for its response.
            return self.abort()
        reader, arrival = self._pending
        self.active_at = self._loop.time()
        try:
            if (response := reader.feed(data)) is not None:
                arrival.set_result(response)
        except OSError as error:
            arrival.set_exception(error)

    def connection_lost(self, error: Exception | None) -> None:
        self._transport = None
        self._registry.discard(self)
        if error is None:
            self.data_received(b"")
        else:
            self._fail(ConnectionError(str(error) or type(error).__name__))
