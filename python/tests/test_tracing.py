"""These tests check the library's spans with OpenTelemetry's SDK."""

import asyncio
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from opentelemetry import baggage, context, trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.trace import SpanKind, StatusCode
from processes import PATIENCE, eventually, fails_with

import trilog

exporter = InMemorySpanExporter()
provider = TracerProvider()
provider.add_span_processor(SimpleSpanProcessor(exporter))
trace.set_tracer_provider(provider)
tracer = trace.get_tracer("test")


@pytest.fixture
def traced(server, caplog):
    exporter.clear()
    with trilog.Client(server.address, opentelemetry=True) as client:
        yield client
    records = caplog.get_records("call")
    assert [one.getMessage() for one in records if one.name.startswith("opentelemetry")] == []


def named(name):
    return [span for span in exporter.get_finished_spans() if span.name == name]


def path_of(span):
    parents = [one for one in exporter.get_finished_spans() if is_parent(one, span)]
    return f"{path_of(parents[0])} > {span.name}" if parents else span.name


def is_parent(parent, span):
    ids = parent.context.trace_id, parent.context.span_id
    return span.parent is not None and ids == (span.parent.trace_id, span.parent.span_id)


def outcome_of(span):
    attributes = span.attributes
    is_error = span.status.status_code is StatusCode.ERROR
    return attributes["messaging.trilog.outcome"], attributes.get("error.type"), is_error


def add_in_request(queue, tenant, data, **options):
    token = context.attach(baggage.set_baggage("tenant", tenant))
    with tracer.start_as_current_span("request"):
        job = queue.add(data, **options)
    context.detach(token)
    return job


@pytest.mark.parametrize("is_async", [False, True])
def test_one_trace_covers_a_request_its_attempts_steps_and_children(traced, name, work, is_async):
    orders = traced.queue(name, backoff=0)
    parts = traced.queue(f"{name}-parts")
    parts.handler(lambda job: baggage.get_baggage("tenant"))

    def charge(job):
        if job.attempt == 1:
            raise KeyError("busy")
        with tracer.start_as_current_span("query"):
            job.send(parts.name, 1)

    def run(job):
        with ThreadPoolExecutor() as pool:
            pool.submit(job.step, "charge", lambda _: charge(job)).result()
        return job.children("all", [parts.child(1)])[0].result

    async def run_async(job):
        await job.step("charge", lambda _: charge(job))
        return (await job.children("all", [parts.child(1)]))[0].result

    orders.handler(run_async if is_async else run)
    parts.counts()
    work(orders, parts)
    job = add_in_request(orders, "ann", 1, id="a")
    assert job.result(PATIENCE) == "ann"
    eventually(lambda: len(named(f"process {parts.name}")) == 2)
    attempt = f"request > send {name} > process {name}"
    assert sorted(map(path_of, exporter.get_finished_spans())) == [
        "request",
        f"request > send {name}",
        *[attempt] * 3,
        f"{attempt} > create {parts.name}",
        f"{attempt} > create {parts.name} > process {parts.name}",
        *[f"{attempt} > step charge"] * 2,
        f"{attempt} > step charge > query",
        f"{attempt} > step charge > query > create {parts.name}",
        f"{attempt} > step charge > query > create {parts.name} > process {parts.name}",
    ]
    check_conventions(name, job.address)


def check_conventions(name, address):
    [send], runs = named(f"send {name}"), named(f"process {name}")

    def common(operation):
        return {
            "messaging.system": "trilog",
            "messaging.operation.name": operation,
            "messaging.operation.type": operation,
            "messaging.destination.name": name,
            "messaging.destination.partition.id": "0",
            "messaging.message.id": address,
            "messaging.trilog.job.id": "a",
        }

    assert dict(send.attributes) == {**common("send"), "messaging.trilog.duplicate": False}
    assert dict(runs[1].attributes) == {
        **common("process"),
        "messaging.consumer.group.name": name,
        "messaging.trilog.attempt": 2,
        "messaging.trilog.outcome": "suspended",
    }
    assert (send.kind, runs[0].kind) == (SpanKind.PRODUCER, SpanKind.CONSUMER)
    assert [link.context.span_id for link in runs[0].links] == [send.context.span_id]
    assert list(map(outcome_of, runs)) == [
        ("failed", "KeyError", True),
        ("suspended", None, False),
        ("done", None, False),
    ]
    assert "in charge" in runs[0].events[0].attributes["exception.stacktrace"]


def test_a_span_ends_with_its_attempt(traced, name, work):
    async def run(job):
        if job.data == "rejected":
            raise trilog.PermanentError("hopeless")
        if job.data == "released":
            raise trilog.Release(delay=3_600)
        if job.data == "cancelled":
            await asyncio.to_thread(queues["cancelled"].cancel, address=job.address)
        await asyncio.Event().wait()

    limits = {"hanging": {"timeout": 1}, "cancelled": {"lease": 3}}
    queues = {
        kind: traced.queue(f"{name}-{kind}", retries=0, **limits.get(kind, {}))
        for kind in ("hanging", "rejected", "released", "cancelled")
    }
    for kind, queue in queues.items():
        queue.handler(run)
        queue.add(kind)
    work(*queues.values())
    runs = [eventually(lambda one=one: named(f"process {one.name}")) for one in queues.values()]
    assert [outcome_of(spans[0]) for spans in runs] == [
        ("dead", "deadline_exceeded", True),
        ("dead", "PermanentError", True),
        ("released", None, False),
        ("interrupted", "fenced", True),
    ]


def test_a_job_keeps_its_own_context_and_an_untraced_client_adds_none(
    traced, client, server, name, work
):
    queue = traced.queue(name)
    queue.handler(lambda job: job.headers)
    work(queue)
    own = {"traceparent": f"00-{'a' * 32}-{'b' * 16}-01"}

    async def add_many():
        async with trilog.AsyncClient(server.address, opentelemetry=True) as other:
            jobs = [trilog.NewJob(1, headers=headers) for headers in (own, {"own": "1"})]
            return [await job.result(PATIENCE) for job in await other.queue(name).add_many(jobs)]

    kept, added = asyncio.run(add_many())
    [batch] = named(f"send {name}")
    assert kept == own
    assert (added["own"], added["traceparent"][36:52]) == ("1", f"{batch.context.span_id:016x}")
    assert batch.attributes["messaging.batch.message_count"] == 2
    assert [link.context.span_id for link in batch.links] == [int("b" * 16, 16)]

    assert add_in_request(client.queue(name), "ann", 1).result(PATIENCE) == {}
    assert named(f"process {name}")[-1].parent is None
    with fails_with("invalid_argument"):
        queue.add(1, headers=1)
    assert [span.attributes.get("error.type") for span in named(f"send {name}")] == [
        None,
        "invalid_argument",
    ]


def test_children_carry_as_much_of_the_context_as_their_limit_allows(traced, name, work):
    parents, parts = traced.queue(name, retries=0), traced.queue("bits")
    parts.handler(lambda job: sorted(job.headers.keys() & {"baggage", "traceparent"}))
    parents.handler(lambda job: job.children("all", [parts.child("x" * job.data)] * 20)[0].result)
    work(parents, parts)
    jobs = [add_in_request(parents, "t" * 4_000, size) for size in (10, 10_000, 13_050)]
    results = [job.result(PATIENCE) for job in jobs]
    assert results == [["baggage", "traceparent"], ["traceparent"], []]


def test_only_a_client_that_traces_needs_opentelemetry(server, name):
    program = f"""
import sys, threading
sys.modules["opentelemetry"] = None
import trilog
queue = trilog.Client("{server.address}").queue("{name}")
queue.handler(lambda job: job.step("double", lambda _: 2 * job.data))
threading.Thread(target=trilog.Worker(queue).run, daemon=True).start()
print(queue.add(21).result({PATIENCE}))
trilog.Client(opentelemetry=True)
"""
    variables = {**os.environ, "PYTHONPATH": str(Path(trilog.__file__).parents[1])}
    done = subprocess.run(
        [sys.executable, "-c", program], env=variables, capture_output=True, text=True
    )
    assert done.stdout == "42\n", done.stderr
    assert "Cannot use option opentelemetry: its package is missing" in done.stderr
