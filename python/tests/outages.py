"""A dead, silent or overloaded server on virtual time, below urllib3 and aiohttp's session."""

import asyncio
import contextlib
import json
from types import SimpleNamespace

import aiohttp
import urllib3

from trilog import _async_transport, _handle, _requests, _transport

OVERLOADED = json.dumps({"status": "failure", "code": "overloaded", "message": "Busy"}).encode()


class Outage:
    def __init__(self, kind):
        self.kind, self.now, self.attempts = kind, 0.0, 0

    def monotonic(self):
        return self.now

    def sleep(self, seconds):
        self.now += seconds

    async def async_sleep(self, seconds):
        self.sleep(seconds)

    def attempt(self, limit, refusal, silence):
        self.attempts += 1
        self.sleep(limit if self.kind == "silent" else 0.001)
        if self.kind != "overloaded":
            raise silence if self.kind == "silent" else refusal

    def urlopen(self, method, url, *, timeout, **options):
        refusal = urllib3.exceptions.NewConnectionError(None, "refused")
        self.attempt(
            timeout.read_timeout, refusal, urllib3.exceptions.ReadTimeoutError(None, url, "")
        )
        return SimpleNamespace(status=503, data=OVERLOADED, headers={})

    @contextlib.asynccontextmanager
    async def request(self, method, url, *, timeout, **options):
        async def read():
            return OVERLOADED

        key = SimpleNamespace(host="127.0.0.1", port=1, ssl=True)
        refusal = aiohttp.ClientConnectorError(key, ConnectionRefusedError())
        self.attempt(timeout.sock_read, refusal, aiohttp.SocketTimeoutError())
        yield SimpleNamespace(status=503, read=read, headers={})

    def install(self, monkeypatch):
        for module in (_async_transport, _handle, _requests, _transport):
            monkeypatch.setattr(module, "time", self)
        monkeypatch.setattr(asyncio, "sleep", self.async_sleep)
        monkeypatch.setattr(urllib3.PoolManager, "urlopen", self.urlopen)
        monkeypatch.setattr(aiohttp.ClientSession, "request", self.request)
        return self
