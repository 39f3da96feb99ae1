"""These tests cover singleton jobs, and how a cancellation reaches a handler."""

import asyncio
import threading

import pytest
from processes import PATIENCE, eventually, fails_with
from releases import reaches


@pytest.mark.parametrize(
    ("mode", "expected"), [("skip", ["a"]), ("replace", ["c"]), ("follow", ["c"])]
)
def test_of_unstarted_jobs_with_one_id_one_runs(client, name, work, mode, expected):
    queue, ran = client.queue(name), []
    queue.handler(lambda job: ran.append(job.data))
    jobs = [queue.add(data, id="x", singleton=mode) for data in "abc"]
    assert [job.duplicate for job in jobs] == [False, mode == "skip", mode == "skip"]
    work(queue)
    jobs[-1].result(PATIENCE)
    assert ran == expected
    assert not queue.add("d", id="x", singleton=mode).duplicate


@pytest.mark.parametrize("is_async", [False, True])
def test_a_replaced_handler_is_aborted_and_keeps_its_job_until_it_ends(
    client, name, work, is_async
):
    queue, events, errors = client.queue(name, lease=8), [], []
    may_end = threading.Event()

    def blocking(job):
        events.append(job.data)
        if job.data == "old":
            assert job.aborted.wait(PATIENCE)
            events.append("aborted")
            may_end.wait(PATIENCE)
            events.append("ended")
            raise ValueError

    async def awaiting(job):
        events.append(job.data)
        if job.data == "old":
            try:
                await asyncio.sleep(PATIENCE)
            finally:
                events.append("aborted")
                await asyncio.to_thread(may_end.wait, PATIENCE)
                events.append("ended")

    queue.handler(awaiting if is_async else blocking)
    queue.on_error(lambda error, job: errors.append(error))
    work(queue, concurrency=2)
    old = queue.add("old", id="x")
    eventually(lambda: events)
    new = queue.add("new", id="x", singleton="replace")
    eventually(lambda: "aborted" in events)
    assert queue.get(new.address)["obstacle"]["awaits"] == old.address
    assert old.status().state == "running"
    may_end.set()
    new.result(PATIENCE)
    reaches(old, "cancelled")
    assert (events, errors) == (["old", "aborted", "ended", "new"], [])


def test_the_option_needs_an_id_and_a_queue(client, name):
    with fails_with("invalid_argument", "singleton"):
        client.queue(name).add(1, singleton="skip")
    with fails_with("invalid_argument", "several subscriptions"):
        client.event(f"{name}-event").publish(1, id="x", singleton="skip")
