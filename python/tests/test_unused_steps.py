"""A run creates the state of its steps only when it needs that, which no handler can tell."""

import asyncio
import contextlib
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import pytest
from processes import PATIENCE, eventually

import trilog
from trilog import _job
from trilog._steps import input_defaults, lazy_steps


@dataclass
class Order:
    number: int


def test_a_job_without_calls_creates_no_steps(client, name, work, form, monkeypatch):
    async def handler(job):
        return job.data.number

    monkeypatch.delattr(lazy_steps, "Steps")
    for order in ("ThreadOrder", "TaskOrder"):
        monkeypatch.delattr(_job, order)
    monkeypatch.delattr(input_defaults, "_written")
    queue = client.workflow(name, input=Order, version=1, retries=0)
    queue.handler(form(handler))
    work(queue)
    assert queue.add(Order(7)).result(PATIENCE) == 7


@pytest.mark.parametrize("has_step", [False, True])
def test_middleware_may_send_but_not_run_a_step_after_the_handler(client, name, work, has_step):
    queue, outgoing = client.workflow(name, retries=0), client.queue(f"{name}-out")
    outgoing.counts()

    @queue.middleware
    @contextlib.contextmanager
    def afterwards(job):
        yield
        with pytest.raises(trilog.Suspended):
            job.step("late", lambda _: pytest.fail("a step has run after the handler"))
        job.send(f"{name}-out", "1")

    queue.handler(lambda job: job.step("one", lambda _: 1) if has_step else 1)
    outgoing.handler(lambda job: job.data)
    work(queue, outgoing)
    assert queue.add(None).result(PATIENCE) == 1
    eventually(lambda: outgoing.counts().completed == 1)


def test_threads_share_the_steps_that_the_first_of_them_creates(client, name, work):
    def handler(job):
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda number: job.step(f"step-{number}", lambda _: 1), range(8)))
        return len(job._steps.names.called)

    queue = client.workflow(name, retries=0)
    queue.handler(handler)
    work(queue)
    assert queue.add(None).result(PATIENCE) == 8


def test_the_first_step_may_be_in_a_task_that_the_handler_has_not_awaited(client, name, work):
    tasks = []

    async def handler(job):
        tasks.append(asyncio.create_task(job.step("one", lambda _: 1)))

    queue = client.workflow(name, retries=0)
    queue.handler(handler)
    work(queue)
    queue.add(None).result(PATIENCE)
    assert tasks[0].result() == 1
