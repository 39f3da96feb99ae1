"""Runs operations with blocking calls of urllib3, which a supervisor never has to import."""

from __future__ import annotations

import os
import ssl
import time
from dataclasses import dataclass
from typing import TYPE_CHECKING

from . import _permits
from ._cluster import CLUSTER_HEADER
from ._connection import Connection
from ._errors import TrilogError
from ._options import Fields
from ._permits import Permits
from ._requests import CONNECT_TIMEOUT, Attempts, Operation, Pause, Request, Servers, T
from ._tls import TlsContexts

if TYPE_CHECKING:
    import urllib3


@dataclass(frozen=True)
class _Pool:
    """The connections of one process."""

    manager: urllib3.PoolManager
    requests: Permits
    long_polls: Permits


class Transport:
    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        self._servers = Servers(connection)
        self._tls = TlsContexts(connection)
        self._pools: dict[int, _Pool] = {}

    def run(self, operation: Operation[T]) -> T:
        try:
            step = next(operation)
            while True:
                try:
                    response = self.send(step)
                except TrilogError as error:
                    step = operation.throw(error)
                else:
                    step = operation.send(response)
        except StopIteration as end:
            result: T = end.value
            return result
        finally:
            operation.close()

    def send(self, request: Request | Pause) -> Fields:
        if isinstance(request, Pause):
            time.sleep(request.seconds)
            return {}
        if request.waiting_since is None:
            return self._repeat(request)
        long_polls, began = self._pool().long_polls, time.monotonic()
        if not long_polls.acquire(_permits.patience_of(request, long_polls.waiting)):
            return self._repeat(_permits.as_short_poll(request))
        try:
            return self._repeat(_permits.shortened(request, time.monotonic() - began))
        finally:
            long_polls.release()

    def close(self) -> None:
        self._pool().manager.clear()

    def _pool(self) -> _Pool:
        """A process that a web server has forked must not use its parent's connections."""
        process = os.getpid()
        if process not in self._pools:
            import urllib3

            counts = _permits.MAX_REQUESTS, _permits.MAX_LONG_POLLS
            manager = urllib3.PoolManager(maxsize=sum(counts), ssl_context=self._tls.current())
            self._pools.setdefault(process, _Pool(manager, *map(Permits, counts)))
        return self._pools[process]

    def _repeat(self, request: Request) -> Fields:
        attempts = Attempts(self._servers, request)
        while isinstance(response := self._admit(request, attempts), Pause):
            time.sleep(response.seconds)
        return response

    def _admit(self, request: Request, attempts: Attempts) -> Fields | Pause:
        if request.waiting_since is not None:
            return self._attempt(request, attempts)
        requests = self._pool().requests
        if not requests.acquire(attempts.patience):
            raise attempts.without_permit()
        try:
            return self._attempt(request, attempts)
        finally:
            requests.release()

    def _attempt(self, request: Request, attempts: Attempts) -> Fields | Pause:
        import urllib3
        from urllib3 import exceptions

        remaining = attempts.begin()
        limit = min(attempts.response_timeout, remaining)
        total = None if request.deadline is None else remaining
        try:
            response = self._pool().manager.urlopen(
                request.method,
                attempts.next_url(),
                body=attempts.body,
                headers=attempts.headers,
                redirect=False,
                retries=False,
                timeout=urllib3.Timeout(total, connect=min(limit, CONNECT_TIMEOUT), read=limit),
            )
        except exceptions.HTTPError as error:
            cause = error.args[0] if error.args else None
            if isinstance(cause, ssl.SSLCertVerificationError):
                return attempts.after_tls_failure(str(cause))
            if isinstance(error, exceptions.ConnectTimeoutError):
                return attempts.after_failure(str(error.__cause__ or error), was_sent=False)
            return attempts.after_failure(str(error))
        cluster = response.headers.get(CLUSTER_HEADER)
        return attempts.after_response(response.status, response.data, cluster)
