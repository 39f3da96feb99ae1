"""`sys.exit` in a child task of a handler fails only its job."""

import asyncio
import signal
import sys

import pytest
from processes import PATIENCE, eventually

import trilog
from trilog._worker.host_loop import guarding_child_tasks
from trilog._worker.own_loop import run_in_own_loop
from trilog.testing import run_job


async def leave():
    sys.exit(3)


async def in_group():
    async with asyncio.TaskGroup() as group:
        group.create_task(leave())


CHILDREN = {
    "gather": lambda: asyncio.gather(leave(), leave()),
    "task": lambda: asyncio.create_task(leave()),
    "nested": lambda: asyncio.create_task(asyncio.wait_for(leave(), PATIENCE)),
    "group": in_group,
}


def test_the_jobs_beside_a_child_task_that_exits_run_once(client, name, work):
    queue, runs, dead = client.queue(name, retries=0), [], []

    @queue.handler(concurrency=10)
    async def run(job):
        runs.append(job.data)
        if job.data in CHILDREN:
            await CHILDREN[job.data]()
        await asyncio.to_thread(eventually, lambda: len(dead) == len(CHILDREN))

    @queue.on_dead
    async def on_dead(error, job):
        dead.append(type(error))
        await leave()

    healthy = queue.add("healthy")
    work(queue)
    eventually(lambda: runs)
    for form in CHILDREN:
        queue.add(form)
    healthy.result(PATIENCE)
    assert (sorted(runs), dead) == (sorted(["healthy", *CHILDREN]), [SystemExit] * len(CHILDREN))


@pytest.mark.parametrize("kind", ["SystemExit", "KeyboardInterrupt"])
def test_a_process_of_the_command_outlasts_a_child_task_that_exits(client, name, command, kind):
    command("sample_app:asynchronous")
    queue = client.queue(name)
    pid = queue.add({"pid": True}).result(PATIENCE)
    with pytest.raises(trilog.JobFailedError, match=kind):
        queue.add({"child_raises": kind}).result(PATIENCE)
    assert queue.add({"pid": True}).result(PATIENCE) == pid


def test_a_test_of_an_application_sees_the_failure_that_a_worker_would():
    queue = trilog.Client("127.0.0.1:1").queue("exits", retries=0)

    @queue.handler
    async def run(job):
        try:
            await asyncio.gather(leave())
        except SystemExit as error:
            return error.code

    assert run_job(queue, None).result == 3


@pytest.mark.parametrize("source", ["main", "callback", "signal"])
def test_an_exit_that_is_meant_for_the_program_ends_the_loop(source):
    async def receive_signal():
        signal.raise_signal(signal.SIGTERM)

    async def main():
        if source == "main":
            await leave()
        elif source == "callback":
            asyncio.get_running_loop().call_soon(sys.exit, 3)
            await asyncio.sleep(0.01)
        else:
            await asyncio.gather(receive_signal(), return_exceptions=True)

    original = signal.signal(signal.SIGTERM, lambda *_: sys.exit(3))
    try:
        with pytest.raises(SystemExit):
            run_in_own_loop(main())
    finally:
        signal.signal(signal.SIGTERM, original)


def test_the_applications_own_loop_outlasts_a_child_task_that_exits(server, name):
    async def main():
        loop, beside = asyncio.get_running_loop(), asyncio.Event()
        async with trilog.AsyncClient(server.address) as client:
            queue = client.queue(name, retries=0)

            @queue.handler(concurrency=10)
            async def run(job):
                await (CHILDREN[job.data]() if job.data else beside.wait())

            worker, healthy = trilog.Worker(queue), await queue.add(None)
            running = asyncio.create_task(worker.run_async())
            for form in CHILDREN:
                with pytest.raises(trilog.JobFailedError, match=r"sys\.exit\(3\)"):
                    await (await queue.add(form)).result(PATIENCE)
            assert asyncio.create_task(own := beside.wait()).get_coro() is own
            beside.set()
            await healthy.result(PATIENCE)
            worker.stop()
            await running
        assert loop.get_task_factory() is None

    asyncio.run(main())


def test_the_applications_task_factory_stays():
    def factory(loop, coroutine, **options):
        return asyncio.Task(coroutine, loop=loop, **options)

    async def main():
        (loop := asyncio.get_running_loop()).set_task_factory(factory)
        with guarding_child_tasks(loop):
            assert loop.get_task_factory() is factory
        assert loop.get_task_factory() is factory

    asyncio.run(main())
