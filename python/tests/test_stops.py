"""These tests check what a failure costs during a stop, and what counts after a lost lease."""

import asyncio
import os
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

import pytest
from processes import HERE, PATIENCE, Process, eventually

import trilog
from trilog._worker.dispatcher import Dispatcher


def converting_jobs(client, name):
    """Returns the queues of stop_app.py, and the ids of the programs that their jobs run."""
    queues = [client.queue(f"{name}-{form}") for form in ("blocking", "asynchronous")]
    jobs = [job for queue in queues for job in queue.add_many(["handler", "step"])]
    return queues, [eventually(lambda job=job: job.status().progress)[1] for job in jobs]


def start_python(server, name, folder, *words):
    path = str(Path(trilog.__file__).parents[1])
    variables = {"TRILOG_BOOTSTRAP": server.address, "QUEUE": name, "PYTHONPATH": path}
    return Process(folder, [sys.executable, "-u", *words], env={**os.environ, **variables})


def assert_free_of_charge(queues):
    for queue in queues:
        counts = queue.counts()
        assert (counts.ready, counts.failed_attempts, counts.completed) == (2, 0, 0)


def test_a_signal_costs_nothing_however_late_the_supervisor_handles_it(client, name, command):
    worker = command("stop_app")
    queues, programs = converting_jobs(client, name)
    for number in (signal.SIGSTOP, signal.SIGTERM):
        worker.process.send_signal(number)
    for pid in programs:
        os.kill(pid, signal.SIGTERM)
    # The handlers get the time to draw a wrong conclusion.
    time.sleep(0.5)
    worker.process.send_signal(signal.SIGCONT)
    assert worker.status() == 0
    assert_free_of_charge(queues)


SCRIPT = """
import multiprocessing, os, sys, time, trilog
queue = trilog.Client().queue(os.environ["QUEUE"])
@queue.handler
{kind} run(job):
    for _ in range(20):
        child = multiprocessing.get_context("fork").Process(target=time.sleep, args=[600])
        child.start()
        child.terminate()
        child.join()
    print("running", flush=True)
    while not os.path.exists(job.data):
        time.sleep(0.01)
    print("buffered")
    return "finished"
sys.stdout.reconfigure(write_through=False, line_buffering=False)
trilog.Worker(queue).run()
"""


@pytest.mark.parametrize("kind", ["def", "async def"])
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_script_finishes_its_job_and_then_ends_by_its_signal(
    server, client, name, tmp_path, kind, number
):
    job = client.queue(name).add(str(tmp_path / "go"))
    with start_python(server, name, tmp_path, "-c", SCRIPT.format(kind=kind)) as script:
        script.await_output("running")
        script.process.send_signal(number)
        (tmp_path / "go").touch()
        assert script.status() == -number
        script.await_output("buffered")
    assert (job.status().state, job.result(PATIENCE)) == ("done", "finished")


@pytest.mark.parametrize("reaches_all", [True, False])
def test_a_signal_to_an_application_costs_its_worker_nothing(
    server, client, name, tmp_path, reaches_all
):
    with start_python(server, name, tmp_path, HERE / "stop_app.py") as application:
        queues, programs = converting_jobs(client, name)
        for queue in queues:
            queue.pause()
        if reaches_all:
            application.signal_all(signal.SIGTERM)
        else:
            application.process.terminate()
            application.await_output("signalled")
            for pid in programs:
                os.kill(pid, signal.SIGKILL)
        assert application.status() == 0
    assert_free_of_charge(queues)


@pytest.mark.parametrize(
    ("error", "attempts"),
    [
        (RuntimeError("a bug"), 1),
        (subprocess.CalledProcessError(1, "convert"), 1),
        (subprocess.CalledProcessError(-signal.SIGTERM, "convert"), 0),
        (trilog.PermanentError("declined"), 1),
    ],
)
def test_a_stop_without_a_signal_forgives_only_an_error_that_names_one(
    client, name, error, attempts
):
    queue = client.queue(name, backoff=3_600)

    @queue.handler
    def fail(job):
        worker.stop()
        raise error

    job, worker = queue.add(None), trilog.Worker(queue)
    worker.run()
    assert job.status().attempts == attempts


def test_closing_the_client_drops_no_result_of_a_worker_that_is_stopping(server, client, name):
    async def main():
        async with trilog.AsyncClient(server.address) as own:
            queue, has_begun, is_closed = own.queue(name), asyncio.Event(), asyncio.Event()

            @queue.handler
            async def handle(job):
                has_begun.set()
                await is_closed.wait()
                return await job.step("after", lambda _: "done")

            worker = trilog.Worker(queue)
            running = asyncio.create_task(worker.run_async())
            await has_begun.wait()
            worker.stop()
        is_closed.set()
        await running

    job = client.queue(name).add(None)
    asyncio.run(main())
    assert job.result(PATIENCE) == "done"


@pytest.fixture
def outlasting(client, name, work):
    """Runs a job whose handler continues only after its worker has learnt of an expired lease."""

    def run(declare):
        queue = client.queue(name, lease=1, backoff=3_600)
        attempts, may_end = [], threading.Event()

        def block(job):
            attempts.append(job._attempt)
            assert may_end.wait(PATIENCE)

        queue.handler(declare(block))
        children = set(children_of_this_process())
        worker, job = work(queue), queue.add(None)
        eventually(lambda: attempts)
        (supervisor,) = set(children_of_this_process()) - children
        os.kill(supervisor, signal.SIGSTOP)
        try:
            eventually(lambda: job.status().state != "running")
            queue.pause()
        finally:
            os.kill(supervisor, signal.SIGCONT)
        eventually(lambda: attempts[0].end_reason)
        may_end.set()
        return worker, job

    return run


def children_of_this_process():
    listed = subprocess.run(["pgrep", "-P", str(os.getpid())], capture_output=True, text=True)
    return map(int, listed.stdout.split())


def test_a_handler_that_returns_after_its_lease_has_expired_succeeds(outlasting, form):
    def declare(block):
        async def handle(job):
            block(job)
            return "late"

        return form(handle)

    _, job = outlasting(declare)
    assert job.result(PATIENCE) == "late"


def test_a_handler_that_returns_because_it_is_aborted_does_not_succeed(outlasting, monkeypatch):
    finished, reported = threading.Event(), []
    finish = Dispatcher.finish
    monkeypatch.setattr(Dispatcher, "report_late_success", lambda *late: reported.append(late))
    monkeypatch.setattr(Dispatcher, "finish", lambda *words: (finish(*words), finished.set()))
    outlasting(lambda block: lambda job: block(job) or job.aborted.is_set())
    assert finished.wait(PATIENCE)
    assert reported == []
