"""What becomes of the values that handlers and steps return, and of options without an effect."""

import asyncio
import functools
import io
import time
from concurrent.futures import Future
from dataclasses import dataclass
from unittest import mock

import pytest
from processes import fails_with

import trilog
from trilog import _clock
from trilog._worker.dispatcher import Dispatcher
from trilog.testing import run_job


@dataclass
class Batch:
    items: object


async def _pages():
    yield 1


UNFINISHED = {
    "generator": lambda: (one for one in [1]),
    "async generator": _pages,
    "map": lambda: {"rows": map(str, [1])},
    "future": lambda: [Future()],
    "function": lambda: Batch([print]),
    "partial": lambda: (functools.partial(print, 1),),
}


@pytest.mark.parametrize("options", [{}, {"keep_results": 0}, {"strict_values": False}], ids=str)
@pytest.mark.parametrize("make", UNFINISHED.values(), ids=UNFINISHED)
def test_unfinished_work_fails_its_job_with_any_options(client, name, make, options):
    queue = client.queue(name, **options)
    queue.handler(lambda job: job.step("work", lambda _: make()) if job.data else make())
    for is_in_step in (False, True):
        run = run_job(queue, is_in_step)
        assert run.state == "dead"
        assert "whose work may not have run" in str(run.errors[0])
        assert str(run.errors[0]).endswith("function has already run") == is_in_step


def test_a_list_of_tasks_is_unfinished_work_and_a_file_is_not(client, name):
    queue = client.queue(name, keep_results=0)

    @queue.handler
    async def send(job):
        return [asyncio.create_task(asyncio.sleep(0))] if job.data else io.StringIO()

    assert "await asyncio.gather" in str(run_job(queue, True).errors[0])
    assert run_job(queue, False).state == "done"


def test_a_result_that_json_lacks_fails_only_a_child(either, client, name, work):
    queue, runs = client.queue(name, retries=0), []

    @queue.handler
    def send(job):
        if job.data == "parent":
            return job.children("all", [queue.child("child")], repairable=False)[0].state
        runs.append(job.data)
        return {"response": object()}

    work(queue)
    job = either.queue(name, retries=0).add("alone")
    with fails_with("invalid_argument", "the job is done, but its result was not stored"):
        job.result()
    assert (job.status().state, job.status().result) == ("done", None)
    assert queue.add("parent").result() == "dead"
    assert runs == ["alone", "child"]
    local = run_job(queue, "alone")
    assert (local.state, local.result, local.errors[0].code) == ("done", None, "invalid_argument")


def test_a_decorator_may_return_without_calling_its_async_handler(client, name, work):
    queue = client.queue(name, retries=0)

    async def double(job):
        return 2 * job.data

    queue.handler(functools.wraps(double)(lambda job: double(job) if job.data else "skipped"))
    work(queue)
    assert [queue.add(data).result() for data in (1, 0, 2)] == [2, "skipped", 4]


@pytest.mark.parametrize(
    ("settings", "options", "reason"),
    [
        ({"ordered": True}, {"priority": "high"}, "is ordered, so it has no priorities"),
        ({"debounce": trilog.Debounce(1)}, {"priority": "low"}, "so it has no priorities"),
        ({"debounce": trilog.Debounce(1)}, {"id": "a", "key": "a"}, "the id is the job's key"),
    ],
)
def test_an_option_that_the_settings_defeat_is_refused(client, name, settings, options, reason):
    queue = client.queue(name, retries=0, **settings)
    calls = [
        lambda: queue.add(1, **options),
        lambda: queue.add_many([trilog.NewJob(1, **options)]),
    ]
    if "priority" in options:
        calls.append(lambda: queue.child(1, **options))
        calls.append(lambda: queue.schedules.set("nightly", "0 3 * * *", **options))
    for call in calls:
        with fails_with("invalid_argument", reason):
            call()
    queue.handler(lambda job: job.send(queue, 1, **options))
    assert reason in str(run_job(queue, 1).errors[0])


def test_a_prefetched_job_does_not_start_after_its_expiry(client, name, monkeypatch):
    sent, lifetime = [], mock.Mock(is_over=False)
    queue, flags = client.queue(name)._definition, {"has_hard_timeout": False, "has_tasks": False}
    dispatcher = Dispatcher(queue, 2, 0, sent.append, lifetime, mock.Mock(), shared=None, **flags)
    now_ms = int(time.time() * 1000)
    # The cluster delivers a job after its expiry only if that job must run.
    expiries = {"waited": now_ms + 3_600_000, "revived": now_ms - 1, "fresh": now_ms + 10**9}
    jobs = [
        {"job": name, "address": "q/0/0", "attempt": 1, "last_attempt": False}
        | {"headers": {"trilog-expires": str(expiry)}}
        for name, expiry in expiries.items()
    ]
    dispatcher.add(jobs, {"retries": 1, "keeps_results": True})
    later = _clock.monotonic() + 7_200
    monkeypatch.setattr("trilog._worker.dispatcher.monotonic", lambda: later)
    assert [dispatcher.next().name, dispatcher.next().name] == ["revived", "fresh"]
    assert [one[2:4] for one in sent] == [("waited", "release")]
