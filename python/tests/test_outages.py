"""These tests make every public call while its server is dead, silent or overloaded.

They replace the network below urllib3 and aiohttp's session, and run on virtual time.
"""

import asyncio
import contextlib
import inspect
import json
from types import SimpleNamespace

import aiohttp
import pytest
import urllib3

import trilog
from trilog import _async_transport, _handle, _requests, _transport

JOB = "mail/0/0"
#: These send no request. Every other public method is called, so a new one cannot be forgotten.
LOCAL = {
    *("queue", "event", "subscription", "producer", "consumer", "job", "child", "close"),
    *("handler", "middleware", "on_error", "on_dead"),
}
#: The required arguments, by the name of the parameter, and further ones by that of the method.
VALUES = {"data": 1, "jobs": [1], "topic": "mail", "name": "a", "text": "a", "cron": "0 0 * * *"}
OPTIONS = {
    "cancel": {"id": "a"},
    "retry": {"id": "a"},
    "rerun": {"id": "a"},
    "configure": {"retries": 1},
    "result": {"timeout": 2},
    "watch": {"timeout": 2},
}
#: A server may work on these for so many seconds without a sign of life.
LENGTHY = {"search": 35, "search_jobs": 35, "history": 35, "retry": 65, "cancel": 65, "rerun": 65}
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


@pytest.fixture(params=["dead", "silent", "overloaded"])
def outage(request, monkeypatch):
    outage = Outage(request.param)
    for module in (_async_transport, _handle, _requests, _transport):
        monkeypatch.setattr(module, "time", outage)
    monkeypatch.setattr(asyncio, "sleep", outage.async_sleep)
    monkeypatch.setattr(urllib3.PoolManager, "urlopen", outage.urlopen)
    monkeypatch.setattr(aiohttp.ClientSession, "request", outage.request)
    return outage


def objects_of(client, is_created=False):
    queue, event = client.queue("mail"), client.event("paid")
    subscription = event.subscription("audit")
    for one in (queue, event, subscription):
        one._definition.is_created = is_created
    registrations = client.producer("mail", 1), client.consumer("mail", 1)
    return client, queue, event, subscription, queue.schedules, queue.job(JOB), *registrations


def methods_of(kind):
    functions = inspect.getmembers(kind, inspect.isfunction)
    return {name for name, _ in functions if not name.startswith("_")} - LOCAL


async def error_of(method):
    parameters = inspect.signature(method).parameters
    options = OPTIONS.get(method.__name__, {"address": JOB} if "address" in parameters else {})
    with pytest.raises(trilog.TrilogError) as caught:
        result = method(*[VALUES[name] for name in parameters if name in VALUES], **options)
        if inspect.isgenerator(result):
            next(result)
        await (anext(result) if inspect.isasyncgen(result) else result)
    return caught.value


def test_every_class_that_sends_requests_is_covered():
    clients = trilog.Client("127.0.0.1:1"), trilog.AsyncClient("127.0.0.1:1")
    covered = {type(one) for client in clients for one in objects_of(client)}
    exports = {name: getattr(trilog, name) for name in trilog.__all__}
    others = {
        name
        for name, kind in exports.items()
        if inspect.isclass(kind)
        and methods_of(kind) - {m for c in covered if issubclass(kind, c) for m in methods_of(c)}
    }
    # A worker and the calls of its handlers wait for as long as an outage lasts.
    assert others == {"Worker", "Job", "AsyncJob", "Step", "JobLogFilter", "JobLogHandler"}


@pytest.mark.parametrize("kind", [trilog.Client, trilog.AsyncClient])
@pytest.mark.parametrize("options", [{}, {"timeout": 2}])
@pytest.mark.parametrize("is_created", [False, True])
def test_every_call_ends_in_time(outage, kind, options, is_created):
    is_silent = outage.kind == "silent"
    codes = {"unavailable", "deadline_exceeded", *(["outcome_unknown"] if is_silent else [])}

    async def call_all():
        faults = []
        for target in objects_of(kind("127.0.0.1:1", **options), is_created):
            for name in sorted(methods_of(type(target))):
                outage.now = outage.attempts = 0
                error = await error_of(getattr(target, name))
                limit = {**options, **OPTIONS.get(name, {})}.get("timeout", 30)
                limit = LENGTHY.get(name, limit) if is_silent else limit
                is_paced = outage.attempts <= 8 + 2 * limit
                if error.code not in codes or outage.now > limit + 1 or not is_paced:
                    faults.append(f"{target}.{name}: {error.code} after {outage.now} s: {error}")
        return faults

    assert asyncio.run(call_all()) == []
