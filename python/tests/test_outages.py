"""These tests make every public call while its server is dead, silent or overloaded."""

import asyncio
import contextlib
import functools
import inspect
import json
import socket
import sqlite3
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime

import pytest
from outages import Outage
from processes import PATIENCE, eventually, fails_with

import trilog
from trilog import outbox
from trilog._attempt import Attempt
from trilog._held_messages import Held
from trilog._http import HttpResponse, UntrustedError
from trilog._sockets import Sockets
from trilog.testing._local_run import LocalReporter

JOB = "mail/0/0"
#: These send no request. Every other public method is called, so a new one cannot be forgotten.
LOCAL = {
    *(
        "queue",
        "workflow",
        "event",
        "subscription",
        "producer",
        "consumer",
        "job",
        "child",
        "close",
    ),
    *("reader", "watch_lock", "seek", "slots"),
    *("handler", "middleware", "on_error", "on_dead"),
}
#: The required arguments, by the name of the parameter, and further ones by that of the method.
VALUES = {"data": 1, "jobs": [1], "topic": "mail", "name": "a", "text": "a", "cron": "0 0 * * *"}
#: Those of the store, whose `watch` waits without end.
STORE_CALLS = {"get": ["a"], "set": ["a", 1], "delete": ["a"], "list": [], "revision": []}
OPTIONS = {
    "lock": {"wait": 0},
    "offset": {"partition": 0, "at": "latest"},
    "cancel": {"id": "a"},
    "retry": {"id": "a"},
    "rerun": {"id": "a"},
    "configure": {"retries": 1},
    "result": {"timeout": 2},
    "watch": {"timeout": 2},
}
#: A server may work on these for so many seconds without a sign of life.
LENGTHY = {
    "search": 35,
    "search_jobs": 35,
    "history": 35,
    "retry": 65,
    "cancel": 65,
    "rerun": 65,
    "delete": 65,
}


@pytest.fixture(params=["dead", "silent", "overloaded"])
def outage(request, monkeypatch):
    return Outage(request.param).install(monkeypatch)


def objects_of(client, is_created=False):
    queue, event = client.queue("mail"), client.event("paid")
    subscription = event.subscription("audit")
    for one in (queue, event, subscription):
        one._definition.is_created = is_created
    registrations = client.producer("mail", 1), client.consumer("mail", 1)
    return client, queue, event, subscription, queue.schedules, queue.job(JOB), *registrations


@contextlib.contextmanager
def holding(consumer):
    """A consumer that holds no message has nothing to commit."""
    consumer._held.hold(Held(consumer.topic, consumer.id, 0, 0, None))
    try:
        yield
    finally:
        consumer._held.drop(consumer.id)


def methods_of(kind):
    functions = inspect.getmembers(kind, inspect.isfunction)
    return {name for name, _ in functions if not name.startswith("_")} - LOCAL


async def error_of(method, **more):
    parameters = inspect.signature(method).parameters
    options = OPTIONS.get(method.__name__, {"address": JOB} if "address" in parameters else {})
    with pytest.raises(trilog.TrilogError) as caught:
        result = method(*[VALUES[name] for name in parameters if name in VALUES], **options, **more)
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
    # Workers and jobs have their own tests below, and the others send no requests.
    expected = {"Worker", "Job", "AsyncJob", "Step", "JobLogFilter", "JobLogHandler"}
    expected |= {"KvEntry", "KvChange", "Record"}
    # The outages of these are tested below, in test_store.py and in test_locks.py.
    with_two_forms = {"KeyValueStore", "Reader", "Feed", "Lock"}
    assert others == expected | with_two_forms | {f"Async{name}" for name in with_two_forms}


@pytest.mark.parametrize("kind", [trilog.Client, trilog.AsyncClient])
def test_the_calls_of_the_store_and_of_a_reader_end_in_time(outage, kind):
    client = kind("127.0.0.1:1", timeout=20)
    calls = [functools.partial(getattr(client.kv, name), *v) for name, v in STORE_CALLS.items()]
    calls += [lambda: client.kv.renew("a", ttl=1), client.reader("mail", 0, offset=0).read]

    async def call_all():
        for call in calls:
            outage.now = 0
            with pytest.raises(trilog.TrilogError) as caught:
                await call()
            assert caught.value.code in ("unavailable", "outcome_unknown")
            assert outage.now <= 30

    asyncio.run(call_all())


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
                with holding(target) if name == "commit" else contextlib.nullcontext():
                    error = await error_of(getattr(target, name))
                limit = {**options, **OPTIONS.get(name, {})}.get("timeout", 30)
                limit = LENGTHY.get(name, limit) if is_silent else limit
                is_paced = outage.attempts <= 8 + 2 * limit
                if error.code not in codes or outage.now > limit + 1 or not is_paced:
                    faults.append(f"{target}.{name}: {error.code} after {outage.now} s: {error}")
        return faults

    assert asyncio.run(call_all()) == []


@pytest.mark.parametrize("kind", [trilog.Client, trilog.AsyncClient])
@pytest.mark.parametrize("timeout", [0.2, 20, 200])
@pytest.mark.parametrize("is_created", [False, True])
def test_the_timeout_of_a_call_replaces_that_of_its_client(outage, kind, timeout, is_created):
    _, queue, event, *_ = objects_of(kind("127.0.0.1:1", timeout=2), is_created)
    is_sent = outage.kind == "silent" and is_created
    for method in (queue.add, queue.add_many, queue.rerun, queue.schedules.run_now, event.publish):
        outage.now = 0
        error = asyncio.run(error_of(method, timeout=timeout))
        assert error.code == ("outcome_unknown" if is_sent else "unavailable")
        if is_sent and timeout > 60:
            assert 45 <= outage.now <= LENGTHY.get(method.__name__, 60)
        else:
            assert 0.7 * timeout < round(outage.now, 6) <= timeout
        assert asyncio.run(error_of(method, timeout=0)).code == "invalid_argument"


@pytest.mark.parametrize("outage", ["silent"], indirect=True)
def test_the_requests_of_a_call_share_its_timeout(outage, monkeypatch):
    def store_slowly(sockets, request, limits):
        outage.sleep(1)
        stored = {"status": "success", "address": JOB, "duplicate": False}
        fields = {
            "status": "success",
            "results": [stored] * len(json.loads(request.body)["messages"]),
        }
        return 200, json.dumps(fields), None

    monkeypatch.setattr(Sockets, "exchange", store_slowly)
    _, queue, *_ = objects_of(trilog.Client("127.0.0.1:1"), is_created=True)
    with pytest.raises(trilog.AddManyError) as caught:
        queue.add_many(["x" * 600_000] * 3, timeout=2)
    assert caught.value.code == "unavailable"
    assert [job is not None for job in caught.value.added] == [True, True, False]


@pytest.mark.parametrize("outage", ["silent"], indirect=True)
@pytest.mark.parametrize("cause", ["it has no majority", "certificate verify failed"])
def test_the_last_attempt_does_not_hide_the_cause_of_earlier_ones(outage, monkeypatch, cause):
    attempts = []

    def explain_once(sockets, request, limits):
        attempts.append(request)
        outage.sleep(1)
        if len(attempts) > 1:
            raise TimeoutError("timed out")
        if "certificate" in cause:
            raise UntrustedError(cause)
        return 503, json.dumps({"status": "failure", "code": "unavailable", "message": cause}), None

    monkeypatch.setattr(Sockets, "exchange", explain_once)
    _, queue, *_ = objects_of(trilog.Client("127.0.0.1:1,127.0.0.1:2", timeout=3), is_created=True)
    expected = f"timed out. An earlier attempt at http://127.0.0.1:1 failed: {cause}"
    with fails_with("unavailable", expected):
        queue.counts()


@pytest.mark.parametrize("outage", ["silent"], indirect=True)
@pytest.mark.parametrize("options", [{}, {"timeout": 8}, {"timeout": 12}, {"timeout": 100}])
@pytest.mark.parametrize("seconds", [0.01, 0.9, 2, 5, 7])
def test_a_slow_refusal_for_a_full_disk_keeps_its_code(outage, monkeypatch, options, seconds):
    def refuse_slowly(sockets, request, limits):
        outage.sleep(min(seconds, limits.silence, limits.total))
        if seconds > min(limits.silence, limits.total):
            raise TimeoutError("timed out")
        full = {"status": "failure", "code": "unavailable", "cause": "disk_full", "message": "Full"}
        return 503, json.dumps(full), None

    monkeypatch.setattr(Sockets, "exchange", refuse_slowly)
    _, queue, *_ = objects_of(trilog.Client("127.0.0.1:1"), is_created=True)
    with fails_with("disk_full"):
        queue.add(1, **options)


@pytest.mark.parametrize("has_answered", [False, True])
def test_an_address_that_has_never_spoken_http_gets_a_hint(monkeypatch, has_answered):
    responses = [HttpResponse(502, b"", None, None)] * has_answered

    def exchange(*_):
        if responses:
            return responses.pop()
        raise ConnectionError("the connection was closed")

    monkeypatch.setattr(Sockets, "exchange", exchange)
    with trilog.Client("127.0.0.1:1", timeout=0) as client:
        for _ in range(2):
            with pytest.raises(trilog.TrilogError) as failed:
                client.queue("mail").counts()
    assert "the connection was closed" in str(failed.value)
    assert ("use its --http address" in str(failed.value)) != has_answered


def test_the_outbox_keeps_its_rows_and_its_relay_ends_in_time(outage, tmp_path, caplog):
    assert methods_of(outbox.Relay) == {"start", "wake", "flush", "stop"}
    _, queue, *_ = objects_of(trilog.Client("127.0.0.1:1"), is_created=True)
    connect = functools.partial(sqlite3.connect, tmp_path / "app.db", isolation_level=None)
    with contextlib.closing(connect()) as db:
        for statement in outbox.schema("sqlite"):
            db.execute(statement)
        outbox.add(db, queue, 1)
        assert outage.attempts == 0
        relay = outbox.Relay(connect, [queue])
        with fails_with("outcome_unknown" if outage.kind == "silent" else "unavailable"):
            relay.flush()
        assert outage.now <= 8
        with relay:
            relay.wake()
            eventually(lambda: "will try again" in caplog.text)
        assert db.execute("SELECT count(*) FROM trilog_outbox").fetchone() == (1,)


@pytest.mark.parametrize("is_silent", [False, True])
def test_a_worker_waits_for_its_server_until_it_is_stopped(is_silent, caplog):
    """Its supervisor is another process, so the socket and the time are real."""
    assert methods_of(trilog.Worker) == {"run", "run_async", "stop"}
    with socket.socket() as server, contextlib.ExitStack() as stack:
        server.bind(("127.0.0.1", 0))
        server.settimeout(PATIENCE)
        if is_silent:
            server.listen()
        queue = trilog.Client(f"127.0.0.1:{server.getsockname()[1]}").queue("mail")
        queue.handler(lambda job: None)
        workers = trilog.Worker(queue), trilog.Worker(queue)
        threads = stack.enter_context(ThreadPoolExecutor())
        runs = threads.submit(workers[0].run), threads.submit(asyncio.run, workers[1].run_async())
        try:
            if is_silent:
                for _ in workers:
                    stack.enter_context(server.accept()[0])
            else:
                eventually(lambda: caplog.text.count("waits for the cluster") >= 2)
            assert not any(run.done() for run in runs)
        finally:
            for worker in workers:
                worker.stop(0)
        assert [run.result(PATIENCE) for run in runs] == [None, None]


class Reporter(LocalReporter):
    def report(self, attempt, route, fields):
        pass


#: Each gets a job, and a queue that the process has not used yet.
HANDLERS = {
    "step": lambda job, new: job.step("a", lambda step: 1),
    "step with a message": lambda job, new: job.step("a", lambda step: step.send(new, 1)),
    "save": lambda job, new: job.save("a", 1),
    "send": lambda job, new: job.send(new, 1),
    "sleep": lambda job, new: job.sleep("a", 1),
    "sleep_until": lambda job, new: job.sleep_until("a", datetime.now(UTC)),
    "wait_for": lambda job, new: job.wait_for("a"),
    "children": lambda job, new: job.children("a", [new.child(1)]),
    "restart": lambda job, new: job.restart(1),
}


@pytest.mark.parametrize("kind", [trilog.Job, trilog.AsyncJob])
@pytest.mark.parametrize("call", HANDLERS)
def test_the_calls_of_a_handler_wait_until_its_attempt_ends(outage, kind, call, monkeypatch):
    local_methods = {"is_final_failure", "log", "progress", "saved", "waive"}
    assert methods_of(kind) - HANDLERS.keys() == local_methods
    client = (trilog.Client if kind is trilog.Job else trilog.AsyncClient)("127.0.0.1:1", timeout=2)
    queue, new = client.queue("mail"), client.queue("new")
    names = {"job": JOB, "address": JOB, "id": None, "key": None, "idempotency_key": "key"}
    fields = {**names, "attempt": 1, "last_attempt": False, "steps": []}
    attempt = Attempt(Reporter(), queue._definition, fields, {"retries": 0})

    def sleep(seconds):
        outage.now += seconds
        if outage.now > 60:
            attempt.end(None, {}, trilog.TrilogError("fenced", "Cannot continue: a test says so"))

    def handle(job):
        return HANDLERS[call](job, new)

    async def handle_async(job):
        if pending := handle(job):
            await pending

    def run(handler):
        return kind(client._transport, attempt, None)._call(handler)

    async def run_async():
        await run(handle_async)

    monkeypatch.setattr(outage, "sleep", sleep)
    with pytest.raises((trilog.Suspended, trilog.TrilogError)):
        run(handle) if kind is trilog.Job else asyncio.run(run_async())
    assert 60 < outage.now < 70
