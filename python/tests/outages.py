"""A dead, silent or overloaded server on virtual time, in place of the transports' sockets."""

import asyncio
import json

from trilog import _async_transport, _handle, _requests, _transport
from trilog._async_sockets import AsyncSockets
from trilog._http import HttpResponse, NotSentError
from trilog._sockets import Sockets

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

    def exchange(self, request, limits):
        self.attempts += 1
        self.sleep(min(limits.silence, limits.total) if self.kind == "silent" else 0.001)
        if self.kind != "overloaded":
            raise TimeoutError() if self.kind == "silent" else NotSentError("refused")
        return HttpResponse(503, OVERLOADED, None)

    async def async_exchange(self, request, limits):
        return self.exchange(request, limits)

    def install(self, monkeypatch):
        for module in (_async_transport, _handle, _requests, _transport):
            monkeypatch.setattr(module, "time", self)
        monkeypatch.setattr(asyncio, "sleep", self.async_sleep)
        monkeypatch.setattr(Sockets, "exchange", self.exchange)
        monkeypatch.setattr(AsyncSockets, "exchange", self.async_exchange)
        return self
