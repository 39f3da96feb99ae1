"""These tests check that the library does not use up its host's sockets, threads or memory."""

import asyncio
import contextlib
import gc
import logging
import os
import socket
import threading
import weakref
from concurrent.futures import ThreadPoolExecutor

import pytest
from processes import PATIENCE, eventually, fails_with

import trilog
from trilog import _http, _permits
from trilog._requests import Request
from trilog._worker import runners


def descriptors():
    return set(os.listdir("/dev/fd"))


@contextlib.contextmanager
def without_collector():
    gc.collect()
    gc.disable()
    try:
        yield
    finally:
        gc.enable()


@pytest.fixture
def few_permits(monkeypatch):
    monkeypatch.setattr(_permits, "MAX_REQUESTS", 3)
    monkeypatch.setattr(_permits, "MAX_LONG_POLLS", 2)


class Image:
    pass


@pytest.mark.parametrize("is_async", [False, True])
def test_a_job_frees_its_variables_without_the_collector(client, name, work, monkeypatch, is_async):
    queue, images = client.queue(name, retries=0, timeout=1), []
    # pytest keeps every record with its traceback.
    monkeypatch.setattr(logging.getLogger("trilog"), "propagate", False)

    def run(job, image):
        images.append(weakref.ref(image))
        if job.data == "fail":
            raise ConnectionError
        if job.data == "cancel":
            job._attempt.abort(None, {}, trilog.TrilogError("fenced", "Cannot continue"), 1)
        return job.sleep("pause", 3_600)

    async def run_async(job):
        image = Image()
        await run(job, image)

    queue.handler(run_async if is_async else lambda job: run(job, Image()))
    queue.on_dead(lambda error, job: None)
    with without_collector():
        work(queue)
        queue.add_many(["fail", "wait", "cancel"])
        eventually(lambda: len(images) >= 3 and not any(image() for image in images))


def test_the_threads_of_handlers_that_have_ignored_their_timeouts_end(client, name, work):
    queue, end = client.queue(name, retries=0, timeout=0.05), threading.Event()
    queue.handler(concurrency=2)(lambda job: end.wait())

    def count():
        return sum(thread.name.startswith(f"trilog-{name}-") for thread in threading.enumerate())

    queue.add_many(range(4))
    work(queue)
    eventually(lambda: count() == 4)
    end.set()
    eventually(lambda: count() == 2)


def test_idle_threads_end_and_later_jobs_get_new_ones(client, name, work, monkeypatch):
    monkeypatch.setattr(runners, "_IDLE_SECONDS", 0.001)
    queue = client.queue(name)
    queue.handler(concurrency=3)(lambda job: threading.current_thread().name)
    work(queue)
    for _ in range(3):
        names = {job.result(PATIENCE) for job in queue.add_many(range(10))}
        eventually(lambda names=names: names.isdisjoint(t.name for t in threading.enumerate()))


def test_workers_leave_the_executor_to_the_application(client, name):
    queue = client.queue(name)
    queue.handler(lambda job: "done")

    async def main():
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
        worker = trilog.Worker(queue)
        working = asyncio.create_task(worker.run_async())
        await asyncio.sleep(0)
        try:
            return await asyncio.wait_for(asyncio.to_thread(queue.add(1).result), PATIENCE)
        finally:
            worker.stop()
            await working

    assert asyncio.run(main()) == "done"


def test_run_returns_although_a_released_job_has_left_a_call_in_a_thread(client, name):
    queue, end, ended = client.queue(name), threading.Event(), []

    def export():
        worker.stop(0)
        ended.append(end.wait(PATIENCE))

    @queue.handler
    async def run(job):
        await asyncio.to_thread(export)

    queue.add(None)
    worker = trilog.Worker(queue)
    worker.run()
    assert not ended
    end.set()


def test_many_tasks_share_few_sockets_and_none_waits_behind_another(server, name, few_permits):
    queue = trilog.AsyncClient(server.address).queue(name)

    async def main():
        await queue.counts()
        before = descriptors()
        jobs = await asyncio.gather(*(queue.add(number) for number in range(30)))
        waits = [asyncio.create_task(job.result(PATIENCE)) for job in jobs]
        await asyncio.sleep(0.3)
        assert len(descriptors() - before) <= 6
        await queue.cancel(address=jobs[-1].address)
        with fails_with("job_failed"):
            await waits[-1]
        await queue.cancel(state="ready")
        errors = await asyncio.gather(*waits, return_exceptions=True)
        assert {error.state for error in errors} == {"cancelled"}

    asyncio.run(main())


def test_many_threads_share_few_sockets(server, name, few_permits):
    queue = trilog.Client(server.address).queue(name)
    jobs = queue.add_many(range(20))
    with ThreadPoolExecutor(len(jobs)) as threads:
        waits = [threads.submit(job.result, PATIENCE) for job in jobs]
        eventually(lambda: queue._transport._pool().long_polls.waiting > 10)
        queue.cancel(state="ready")
    assert {wait.exception().state for wait in waits} == {"cancelled"}
    assert len(queue._transport._pool().sockets._idle) <= 5


def test_the_result_of_an_ended_job_does_not_queue_behind_other_waits(client, name, monkeypatch):
    queue, patiences = client.queue(name), []
    job = queue.add(1)
    queue.cancel(address=job.address)
    long_polls = queue._transport._pool().long_polls
    monkeypatch.setattr(long_polls, "run", lambda patience, _: patiences.append(patience))
    with fails_with("job_failed"):
        job.result(PATIENCE)
    assert patiences == [0]


def test_a_cancelled_request_passes_its_permit_on():
    async def main():
        permits = _permits.AsyncPermits(1)
        await permits.acquire(0)
        first, second = (asyncio.create_task(permits.acquire(PATIENCE)) for _ in range(2))
        assert not await permits.acquire(0)
        permits.release()
        first.cancel()
        assert await second

    asyncio.run(main())


def test_a_dropped_client_closes_its_connections(server, name):
    async def main():
        await trilog.AsyncClient(server.address).queue(name).counts()
        before = descriptors()
        for _ in range(20):
            await trilog.AsyncClient(server.address).queue(name).counts()
        assert len(descriptors() - before) <= 5

    with without_collector():
        asyncio.run(main())


@pytest.mark.filterwarnings("ignore::ResourceWarning")
def test_a_client_forgets_closed_event_loops(server, name):
    queue = trilog.AsyncClient(server.address).queue(name)
    for _ in range(3):
        with contextlib.closing(asyncio.new_event_loop()) as loop:
            loop.run_until_complete(queue.counts())
    assert len(queue._transport._pools) == 1
    asyncio.run(queue.counts())


def test_a_large_request_to_a_silent_server_fails_and_keeps_no_socket(monkeypatch):
    monkeypatch.setattr(_http, "MIN_BYTES_PER_SECOND", 1e12)
    request = Request("POST", "/topics", {"name": "x" * 20_000_000}, 0.1, timeout=0)

    async def main(address):
        transport = trilog.AsyncClient(address)._transport
        with fails_with("outcome_unknown"):
            await asyncio.wait_for(transport.send(request), PATIENCE)
        await asyncio.sleep(0.01)
        peers = []
        for descriptor in descriptors():
            with contextlib.suppress(OSError), socket.fromfd(int(descriptor), 2, 1) as one:
                peers.append(one.getpeername())
        assert silent.getsockname() not in peers

    with socket.create_server(("127.0.0.1", 0)) as silent:
        asyncio.run(main(f"127.0.0.1:{silent.getsockname()[1]}"))
