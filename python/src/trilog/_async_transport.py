"""Runs operations with aiohttp, which is imported on first use because that takes a while."""

from __future__ import annotations

import asyncio
import math
import ssl
import time
from collections.abc import AsyncGenerator
from dataclasses import dataclass
from typing import TYPE_CHECKING

from . import _permits
from ._cluster import CLUSTER_HEADER
from ._connection import Connection
from ._errors import TrilogError
from ._options import Fields
from ._permits import AsyncPermits
from ._requests import CONNECT_TIMEOUT, Attempts, Operation, Pause, Request, Servers, T
from ._tls import TlsContexts

if TYPE_CHECKING:
    import aiohttp

#: A server that reads a body more slowly than this counts as silent.
_MIN_BYTES_PER_SECOND = 500_000
#: The timeout for connecting must end first, because only its error shows that nothing was sent.
_CONNECT_LEAD_SECONDS = 0.05


@dataclass(frozen=True)
class _Pool:
    """The connections of one event loop."""

    session: aiohttp.ClientSession
    lifetime: AsyncGenerator[aiohttp.ClientSession, None]
    requests: AsyncPermits
    long_polls: AsyncPermits


class AsyncTransport:
    def __init__(self, connection: Connection, *, is_limited: bool = True) -> None:
        """A caller that limits its own requests, as a supervisor does, needs no permits."""
        self.connection = connection
        self._servers = Servers(connection)
        self._tls = TlsContexts(connection)
        self._is_limited = is_limited
        self._pools: dict[asyncio.AbstractEventLoop, _Pool] = {}

    async def run(self, operation: Operation[T]) -> T:
        try:
            step = next(operation)
            while True:
                try:
                    response = await self.send(step)
                except TrilogError as error:
                    step = operation.throw(error)
                else:
                    step = operation.send(response)
        except StopIteration as end:
            result: T = end.value
            return result
        finally:
            operation.close()

    async def send(self, request: Request | Pause) -> Fields:
        if isinstance(request, Pause):
            await asyncio.sleep(request.seconds)
            return {}
        if request.waiting_since is None:
            return await self._repeat(request)
        long_polls, began = (await self._pool()).long_polls, time.monotonic()
        if not await long_polls.acquire(_permits.patience_of(request, long_polls.waiting)):
            return await self._repeat(_permits.as_short_poll(request))
        try:
            return await self._repeat(_permits.shortened(request, time.monotonic() - began))
        finally:
            long_polls.release()

    async def close(self) -> None:
        if pool := self._pools.pop(asyncio.get_running_loop(), None):
            await pool.lifetime.aclose()

    async def _pool(self) -> _Pool:
        """A client is usually declared before any event loop runs, and may outlast several."""
        loop = asyncio.get_running_loop()
        if (pool := self._pools.get(loop)) is None or pool.session.closed:
            for closed in [other for other in list(self._pools) if other.is_closed()]:
                self._pools.pop(closed, None)
            lifetime = _open_session(self._tls.current())
            requests = AsyncPermits(_permits.MAX_REQUESTS if self._is_limited else math.inf)
            long_polls = AsyncPermits(_permits.MAX_LONG_POLLS)
            pool = self._pools[loop] = _Pool(await anext(lifetime), lifetime, requests, long_polls)
        return pool

    async def _repeat(self, request: Request) -> Fields:
        attempts = Attempts(self._servers, request)
        while True:
            response = await self._admit(request, attempts)
            if not isinstance(response, Pause):
                return response
            await asyncio.sleep(response.seconds)

    async def _admit(self, request: Request, attempts: Attempts) -> Fields | Pause:
        if request.waiting_since is not None:
            return await self._attempt(request, attempts)
        requests = (await self._pool()).requests
        if not await requests.acquire(attempts.patience):
            raise attempts.without_permit()
        try:
            return await self._attempt(request, attempts)
        finally:
            requests.release()

    async def _attempt(self, request: Request, attempts: Attempts) -> Fields | Pause:
        import aiohttp

        from ._async_body import Body

        remaining = attempts.begin()
        payload = Body(attempts.body) if attempts.body else None
        limit = min(attempts.response_timeout, remaining)
        connect = min(limit, CONNECT_TIMEOUT)
        # The time for reading begins only when the body has been sent, which may never happen.
        total = connect + len(attempts.body or b"") / _MIN_BYTES_PER_SECOND + limit
        timeout = aiohttp.ClientTimeout(
            total=min(total, remaining + _CONNECT_LEAD_SECONDS),
            connect=connect,
            sock_read=limit,
            # By default, aiohttp rounds long timeouts up to whole seconds.
            ceil_threshold=math.inf,
        )
        try:
            async with (await self._pool()).session.request(
                request.method,
                attempts.next_url(),
                data=payload,
                headers=attempts.headers,
                allow_redirects=False,
                timeout=timeout,
            ) as response:
                body = await response.read()
        except aiohttp.ClientConnectorCertificateError as error:
            return attempts.after_tls_failure(str(error.certificate_error))
        except (aiohttp.ClientConnectorError, aiohttp.ConnectionTimeoutError) as error:
            return attempts.after_failure(str(error), was_sent=False)
        except (aiohttp.ClientError, asyncio.TimeoutError) as error:
            return attempts.after_failure(str(error) or type(error).__name__)
        finally:
            if payload is not None:
                payload.discard_unsent()
        return attempts.after_response(response.status, body, response.headers.get(CLUSTER_HEADER))


async def _open_session(tls: ssl.SSLContext | None) -> AsyncGenerator[aiohttp.ClientSession, None]:
    """The event loop ends this generator when `asyncio.run` returns or the client is dropped."""
    import aiohttp

    session = aiohttp.ClientSession(connector=aiohttp.TCPConnector(limit=0, ssl=tls or True))
    try:
        yield session
    finally:
        await session.close()
