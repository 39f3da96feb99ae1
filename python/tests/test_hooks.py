"""These tests check `on_error` and `on_dead`, and the names of workers."""

import asyncio
import threading
import time

import pytest
from processes import PATIENCE, eventually, fails_with

import trilog
from trilog._worker import hooks


@pytest.mark.parametrize("is_async", [False, True])
def test_hooks_hear_of_each_failure_and_then_of_the_death(client, name, work, caplog, is_async):
    queue, calls = client.queue(name, input=str, retries=1, backoff=0, invalid_input_grace=0), []

    @queue.handler
    def run(job):
        if job.data == "release" and not calls:
            raise trilog.Release(delay=0.05)
        if job.data == "fail":
            raise KeyError("to")

    def hook(kind):
        def record(error, job):
            calls.append((job.data, kind, job.attempt, type(error)))
            raise RuntimeError("the hook is broken")

        async def record_async(error, job):
            await asyncio.sleep(0)
            record(error, job)

        return record_async if is_async else record

    queue.on_error(hook("error"))
    queue.on_dead(hook("dead"))
    with fails_with("invalid_argument", "has one already"):
        queue.on_dead(print)
    released, failed, _ = client.queue(name).add_many(["release", "fail", 7])
    work(queue, name="mailer-1")
    released.result(PATIENCE)
    eventually(lambda: len(calls) >= 5)
    assert sorted(calls, key=lambda call: str(call[0])) == [
        (None, "error", 1, trilog.PermanentError),
        (None, "dead", 1, trilog.PermanentError),
        ("fail", "error", 1, KeyError),
        ("fail", "error", 2, KeyError),
        ("fail", "dead", 2, KeyError),
    ]
    assert "Cannot run on_error" in caplog.text
    assert failed.status().error.worker.startswith("mailer-1@")


def test_hooks_hear_of_timeouts_and_of_what_the_cluster_refuses(client, name, work):
    queue, errors = client.queue(name, retries=0), {}
    slow = client.queue(f"{name}-slow", retries=0, timeout=0.1)
    slow.handler(lambda job: job.aborted.wait(PATIENCE))

    @queue.handler
    def run(job):
        if job.data == "message":
            return job.send("no-such-topic", 1)
        job.step("rows", lambda _: [job.save(str(number), "x" * 60_000) for number in range(10)])

    for one in (queue, slow):
        one.on_dead(lambda error, job: errors.update({job.data: getattr(error, "code", error)}))
    queue.add_many(["message", "cursors"])
    slow.add("timeout")
    work(queue, slow)
    eventually(lambda: len(errors) == 3)
    assert isinstance(errors.pop("cursors"), trilog.PermanentError)
    assert errors == {"message": "no_such_topic", "timeout": "deadline_exceeded"}


def test_a_stop_waits_for_on_dead_but_a_cancelled_job_has_not_died(client, name):
    queue, dead = client.queue(name, retries=0), []

    @queue.handler
    def run(job):
        if job.data == "cancelled":
            queue.cancel(address=job.address)
        else:
            worker.stop()
        raise trilog.PermanentError

    queue.on_dead(lambda error, job: time.sleep(1.2) or dead.append(job.data))
    queue.add_many(["cancelled", "last"])
    worker = trilog.Worker(queue, grace=PATIENCE)
    worker.run()
    assert dead == ["last"]
    with fails_with("invalid_argument", "option name"):
        trilog.Worker(queue, name="two words")


def test_the_calls_behind_a_hook_that_hangs_are_limited(client, name, work, caplog, monkeypatch):
    monkeypatch.setattr(hooks, "_MAX_WAITING_CALLS", 2, raising=False)
    queue, calls, resumed = client.queue(name, retries=0), [], threading.Event()
    queue.handler(lambda job: eventually(lambda: calls or job.data == 0) and 1 / 0)
    queue.on_error(lambda error, job: calls.append(job.data) or resumed.wait(PATIENCE))
    queue.add_many(range(5))
    work(queue)
    eventually(lambda: queue.counts().dead == 5)
    resumed.set()
    eventually(lambda: len(calls) >= 3)
    assert (calls, caplog.text.count("2 earlier calls are waiting")) == ([0, 1, 2], 2)
