"""These tests check what surrounds a handler: middleware, decorators, `retry_for` and logs."""

import asyncio
import contextlib
import functools
import logging
import os
import signal
import threading

import pytest
from processes import PATIENCE, eventually, fails_with

import trilog
from trilog._verdicts import verdict_of
from trilog.testing import run_job


@pytest.fixture
def offline():
    return trilog.Client("127.0.0.1:1")


@pytest.mark.parametrize("is_async", [False, True])
def test_middleware_encloses_each_run_in_the_order_of_its_declaration(offline, is_async):
    queue, events = offline.queue("q", retries=1), []

    def tracing(name):
        @contextlib.contextmanager
        def trace(job):
            events.append(name)
            try:
                yield
            except ValueError as error:
                events.append((name, job.is_final_failure(error)))
                raise

        @contextlib.asynccontextmanager
        async def trace_async(job):
            with trace(job):
                yield

        return trace_async if is_async and name == "first" else trace

    async def fail_async(job):
        raise ValueError

    queue.handler(fail_async if is_async else lambda job: int("x"))
    queue.middleware(tracing("first"))
    queue.middleware(tracing("second"))
    offline.middleware(tracing("client"))
    assert run_job(queue, None).state == "dead"
    names = ["client", "first", "second"]
    runs = [[*names, *((name, is_final) for name in reversed(names))] for is_final in (False, True)]
    assert events == runs[0] + runs[1]


def test_a_job_is_done_only_when_its_middleware_has_ended(offline):
    queue = offline.queue("q", retries=0)
    queue.handler(lambda job: "stored")

    @queue.middleware
    @contextlib.contextmanager
    def transaction(job):
        yield
        raise ConnectionError("the commit has failed")

    assert [type(error) for error in run_job(queue, None).errors] == [ConnectionError]


@pytest.mark.parametrize(
    ("middleware", "reason"),
    [(lambda job: None, "no context manager"), (lambda job: asyncio.Lock(), "is asynchronous")],
)
def test_unusable_middleware_fails_the_attempt(offline, middleware, reason):
    queue = offline.queue("q", retries=0)
    queue.handler(print)
    queue.middleware(middleware)
    assert reason in str(run_job(queue, None).errors[0])


@pytest.mark.parametrize(
    ("error", "attempts"),
    [(ConnectionResetError(), 3), (KeyError(), 1), (trilog.Retry("busy"), 3)],
)
def test_only_the_exceptions_of_retry_for_are_retried(offline, error, attempts):
    queue = offline.queue("q", retries=2)

    @queue.handler(retry_for=(ConnectionError, TimeoutError))
    def run(job):
        raise error

    assert run_job(queue, None).errors == [error] * attempts
    with fails_with("invalid_argument", "option retry_for"):
        queue.handler(retry_for=error)


@pytest.mark.parametrize(
    ("members", "route", "decisive"),
    [
        ([trilog.Release(delay=1), trilog.Release(delay=5)], "release", 1),
        ([trilog.Release(), OSError()], "retry", 1),
        ([OSError(), trilog.Retry(delay=60)], "retry", 1),
        ([trilog.Retry(delay=60), trilog.PermanentError()], "reject", 1),
        ([KeyError(), OSError()], "reject", 0),
    ],
)
def test_the_most_severe_exception_of_a_group_decides(offline, members, route, decisive):
    queue, group = offline.queue("q", retries=0), ExceptionGroup
    verdicts = []

    @queue.handler(retry_for=OSError)
    def run(job):
        verdicts.append(verdict_of(job._attempt, group("", [members[0], group("", members[1:])])))

    run_job(queue, None)
    cause = members[decisive]
    assert verdicts == [(route, cause, getattr(cause, "delay", None))]


def test_a_task_group_does_not_hide_a_permanent_error(offline):
    queue, error = offline.queue("q"), trilog.PermanentError("the card is blocked")

    async def charge():
        raise error

    @queue.handler
    async def run(job):
        async with asyncio.TaskGroup() as group:
            group.create_task(charge())

    assert run_job(queue, None).errors == [error]


@pytest.mark.parametrize("call", [asyncio.run, lambda pending: pending, asyncio.create_task])
@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
def test_a_plain_function_may_wrap_an_async_handler(offline, call):
    queue, runs = offline.queue("q", retries=0), []

    async def fetch(job):
        runs.append(job.attempt)
        steps = (job.step(name, lambda _: asyncio.sleep(0, "page")) for name in "ab")
        pages = await asyncio.gather(*steps)
        await job.sleep("pause", 1)
        return pages

    queue.handler(functools.wraps(fetch)(lambda job: call(fetch(job))))
    assert (run_job(queue, None).result, runs) == (["page", "page"], [1, 1, 1])


def test_records_name_their_job_and_final_failures_have_their_tracebacks(
    client, name, work, caplog
):
    queue, log = client.queue(name), logging.getLogger("shop")
    caplog.handler.addFilter(job_filter := trilog.JobLogFilter())

    @queue.handler(retry_for=())
    def run(job):
        log.warning("in the handler")
        raise trilog.PermanentError("hopeless") if job.data else KeyError("price")

    queue.on_dead(lambda error, job: log.warning("in the hook"))
    jobs = queue.add_many([True, False])
    logging.getLogger("trilog").disabled = True
    work(queue)
    eventually(lambda: caplog.text.count("in the hook") == 2)
    log.warning("outside")
    caplog.handler.removeFilter(job_filter)
    for job, kind in zip(jobs, (trilog.PermanentError, KeyError), strict=True):
        records = [one for one in caplog.records if one.job_address == job.address]
        assert [(one.job_queue, one.job_attempt) for one in records] == [(name, 1)] * 3
        assert [one.exc_info[0] for one in records if one.levelname == "ERROR"] == [kind]
    assert caplog.records[-1].job_address is None


def test_an_unexpected_exception_after_a_signal_costs_no_attempt(client, name):
    queue = client.queue(name, retries=0)

    @queue.handler
    def run(job):
        os.kill(os.getpid(), signal.SIGTERM)
        assert has_stopped.wait(PATIENCE)
        raise ConnectionError("the application has closed its pool")

    worker, job = trilog.Worker(queue, grace=PATIENCE), queue.add(None)
    has_stopped = threading.Event()
    original = signal.signal(signal.SIGTERM, own := lambda *_: (worker.stop(), has_stopped.set()))
    try:
        worker.run()
    finally:
        assert signal.signal(signal.SIGTERM, original) is own
    assert (job.status().state, job.status().attempts) == ("ready", 0)
