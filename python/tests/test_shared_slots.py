"""Queues that share slots keep one limit and take turns, also at processes that are replaced."""

import asyncio
import os
import subprocess
import sys
import threading
import time

import pytest
from processes import PATIENCE

import trilog
from trilog._worker import seat


class Starts:
    """Records the starts of jobs, and how many ran at a time."""

    def __init__(self):
        self.changed = threading.Condition()
        self.order, self.attempts, self.running, self.most = [], set(), 0, 0

    def enter(self, job):
        with self.changed:
            self.order.append(job.data)
            self.attempts.add(job.attempt)
            self.running += 1
            self.most = max(self.most, self.running)
            self.changed.notify_all()

    def leave(self):
        with self.changed:
            self.running -= 1

    def until(self, condition):
        with self.changed:
            assert self.changed.wait_for(condition, PATIENCE), self.order

    def gated(self, gate):
        def handler(job):
            self.enter(job)
            assert gate.acquire(timeout=PATIENCE)
            self.leave()

        return handler


def test_blocking_and_async_handlers_keep_one_limit(client, name, work):
    starts, slots = Starts(), client.slots(3)

    def blocking(job):
        starts.enter(job)
        time.sleep(0.002)
        starts.leave()

    async def awaiting(job):
        starts.enter(job)
        await asyncio.sleep(0.002)
        starts.leave()

    queues = [client.queue(f"{name}-{at}") for at in range(6)]
    for at, queue in enumerate(queues):
        queue.handler(slots=slots)(awaiting if at % 2 else blocking)
        queue.add_many([at] * 50)
    work(*queues)
    starts.until(lambda: len(starts.order) == 300)
    assert starts.most <= 3 and starts.attempts == {1}


def test_the_size_changes_while_the_worker_runs(client, name, work):
    starts, gate, slots = Starts(), threading.Semaphore(0), client.slots(1)
    queue = client.queue(name)
    queue.handler(starts.gated(gate))
    queue.add_many(range(8))
    work(queue, slots=slots)
    starts.until(lambda: starts.running == 1)
    slots.size = 4
    starts.until(lambda: starts.running == 4)
    slots.size, starts.most = 1, 0
    gate.release(8)
    starts.until(lambda: len(starts.order) == 8)
    assert starts.most == 1


def test_a_job_without_a_slot_goes_back_and_its_queue_keeps_its_place(
    client, name, work, monkeypatch
):
    # The turn must not depend on how soon a busy machine answers its poll.
    monkeypatch.setattr(seat, "_RESERVE_SECONDS", PATIENCE)
    starts, gate, went_back = Starts(), threading.Semaphore(0), threading.Event()
    busy, lone = client.queue(f"{name}-busy"), client.queue(f"{name}-lone")
    for queue in (busy, lone):
        queue.handler(starts.gated(gate))
    busy.add_many(["busy"] * 6)
    worker = work(busy, lone, slots=1)
    starts.until(lambda: starts.running == 1)
    assert worker.ready.wait(PATIENCE)
    dispatcher = worker._host._dispatchers[1]
    report = dispatcher.report
    dispatcher.report = lambda *outcome: (report(*outcome), went_back.set())
    lone.add("lone")
    assert went_back.wait(PATIENCE)
    gate.release()
    starts.until(lambda: len(starts.order) == 2)
    if "lone" not in starts.order:
        gate.release()
        starts.until(lambda: len(starts.order) == 3)
    assert "lone" in starts.order and starts.attempts == {1}
    gate.release(7)
    starts.until(lambda: len(starts.order) == 7)


def test_another_worker_gets_the_jobs_of_one_without_a_slot(client, server, name, work):
    starts, gate = Starts(), threading.Semaphore(0)
    long, mail = client.queue(f"{name}-long"), client.queue(f"{name}-mail")
    for queue in (long, mail):
        queue.handler(starts.gated(gate))
    long.add("long")
    work(long, mail, slots=1)
    starts.until(lambda: starts.running == 1)
    jobs = mail.add_many(["mail"] * 3)
    with trilog.Client(server.address) as other:
        idle = other.queue(mail.name)
        idle.handler(lambda job: job.attempt)
        work(idle)
        assert [job.result(timeout=PATIENCE) for job in jobs] == [1, 1, 1]
    last = long.add("last")
    gate.release(2)
    last.result(timeout=PATIENCE)


APPLICATION = """
import trilog
client = trilog.Client()
def note(job):
    with open("order", "a") as file:
        print(job.data, file=file)
first, second = client.queue("{name}-a"), client.queue("{name}-b")
first.handler(note)
second.handler(note)
"""


@pytest.mark.skipif(sys.platform == "win32", reason="Windows replaces no process")
def test_the_queues_take_turns_at_processes_that_run_one_job(client, server, name, tmp_path):
    (tmp_path / "tasks.py").write_text(APPLICATION.format(name=name))
    jobs = [job for one in "ab" for job in client.queue(f"{name}-{one}").add_many([one] * 3)]
    words = [sys.executable, "-m", "trilog", "worker", "tasks", "--max-jobs", "1", "--slots", "1"]
    variables = {**os.environ, "TRILOG_BOOTSTRAP": server.address}
    with subprocess.Popen(words, cwd=tmp_path, env=variables) as worker:
        try:
            for job in jobs:
                job.result(timeout=PATIENCE)
        finally:
            worker.terminate()
    assert set((tmp_path / "order").read_text().split()[:3]) == {"a", "b"}


def test_invalid_slots_are_refused(client, name):
    for call in (
        lambda: client.slots(0),
        lambda: setattr(client.slots(1), "size", 10_001),
        lambda: client.queue(name).handler(slots=4),
    ):
        with pytest.raises(trilog.TrilogError, match="Cannot use option slots"):
            call()
