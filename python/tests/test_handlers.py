"""These tests check what is special about handlers in Python. The scenarios cover the rest."""

import asyncio
import enum
import logging
import os
import signal
import sqlite3
import threading
import urllib.request
from unittest import mock

import pytest
from processes import PATIENCE, eventually, fails_with
from releases import add_without_version

import trilog
from trilog import outbox
from trilog._worker.outcomes import complete
from trilog.testing import run_job


def test_except_exception_does_not_swallow_a_wait_and_a_bare_except_completes_nothing(
    client, name, work
):
    queue, caught = client.queue(name), []

    @queue.handler
    def run(job):
        try:
            return job.wait_for("review").value
        except BaseException as error:
            caught.append(error)
            return "too early"

    job = queue.add(None)
    work(queue)
    eventually(lambda: caught)
    assert not isinstance(caught[0], Exception)
    assert [step["name"] for step in job.timeline()["steps"]] == ["review"]
    assert job.signal("review", list(range(3_000)))
    assert job.result(PATIENCE) == list(range(3_000))


def test_parallel_steps_are_stored_before_a_wait_or_a_failure_ends_the_run(client, name, work):
    queue, runs = client.queue(name, backoff=0), []

    async def slow(step):
        runs.append(step.name)
        await asyncio.sleep(0.1)

    def fail_once(step):
        runs.append(step.name)
        assert runs.count(step.name) > 1

    @queue.handler
    async def run(job):
        await asyncio.gather(job.sleep("nap", 0.01), job.step("a", slow))
        await asyncio.gather(job.step("b", slow), job.step("c", fail_once))

    work(queue)
    queue.add(None).result(PATIENCE)
    assert sorted(runs) == ["a", "b", "c", "c"]


def test_a_step_that_fails_beside_a_wait_fails_the_attempt(client, name):
    queue = client.queue(name, retries=0)

    async def fail(step):
        await asyncio.sleep(0)
        raise ValueError("the mail was not sent")

    @queue.handler
    async def run(job):
        await asyncio.gather(job.wait_for("reply"), asyncio.gather(job.step("mail", fail)))

    ended = run_job(queue, None)
    assert (ended.state, ended.waits) == ("dead", [])


def test_a_handler_that_returns_during_a_wait_fails(client, name, work):
    queue, waits = client.queue(name, retries=0), []

    @queue.handler
    async def run(job):
        waits.append(asyncio.gather(job.wait_for("review"), return_exceptions=True))
        await asyncio.sleep(0)

    work(queue)
    with fails_with("job_failed", "returned during wait 'review'"):
        queue.add(None).result(PATIENCE)


def test_the_end_of_the_event_loop_costs_no_job_an_attempt(client, name):
    queue, started, runs = client.queue(name, retries=0), asyncio.Event(), []

    @queue.handler
    async def run(job):
        runs.append(job)
        started.set()
        await asyncio.Event().wait()

    async def main():
        working = asyncio.create_task(trilog.Worker(queue).run_async())
        await asyncio.wait_for(started.wait(), PATIENCE)
        assert not working.done()

    job = queue.add(None)
    asyncio.run(main())
    assert (job.status().attempts, job.status().ended, len(runs)) == (0, False, 1)


def test_a_worker_in_a_task_logs_why_it_has_ended(client, name, caplog):
    queue = client.queue(name, ordered=True, per_key=trilog.PerKey())
    queue.handler(lambda job: None)
    with pytest.raises(trilog.TrilogError) as raised:
        asyncio.run(trilog.Worker(queue).run_async())
    assert f"The worker has ended, and runs no more jobs. {raised.value}" in caplog.messages


def test_the_applications_enums_may_be_names_and_durations(client, name):
    names, delays = enum.Enum("Names", {"MAIL": name}, type=str), enum.IntEnum("Delays", {"NO": 0})
    queue = client.queue(names.MAIL, retries=delays.NO, backoff=delays.NO)

    @queue.handler
    def run(job):
        worker.stop()
        raise trilog.Release(delay=delays.NO)

    worker, job = trilog.Worker(queue), queue.add(None)
    worker.run()
    assert (job.status().attempts, queue.counts().running) == (0, 0)


def test_progress_that_the_server_refuses_does_not_end_the_worker(client, name, work, caplog):
    queue = client.queue(name)

    @queue.handler
    def run(job):
        # This passes by the library's own check of the number.
        job._attempt.reporter.report_progress(job._attempt, 10**400)
        eventually(lambda: "refused a progress" in caplog.text or job.aborted.is_set())
        return job.attempt

    work(queue)
    assert queue.add(None).result(PATIENCE) == 1


@pytest.mark.parametrize("is_async", [False, True])
def test_a_timeout_aborts_the_handler_and_frees_its_place(client, name, work, is_async):
    queue = client.queue(name, timeout=0.2, retries=100, backoff=0)
    jobs, cancelled, end = [], [], threading.Event()

    def hang_once(job):
        jobs.append(job)
        if len(jobs) == 1:
            end.wait()

    async def hang_once_async(job):
        jobs.append(job)
        try:
            await asyncio.sleep(3_600 if len(jobs) == 1 else 0)
        except asyncio.CancelledError:
            cancelled.append(job)
            raise

    queue.handler(hang_once_async if is_async else hang_once)
    work(queue)
    queue.add(None).result(PATIENCE)
    assert jobs[0].aborted.is_set()
    assert (jobs[0] in cancelled) == is_async
    end.set()


@pytest.mark.parametrize("cause", ["timeout", "stop"])
def test_a_handler_that_hangs_after_its_suspension_blocks_nothing(client, name, cause):
    queue = client.queue(name, timeout=2 if cause == "timeout" else 0)
    jobs, end = [], threading.Event()

    @queue.handler
    def run(job):
        try:
            if job.data == "hang":
                job.wait_for("review")
        finally:
            jobs.append(job)
            if job.data == "hang":
                end.wait()

    queue.add("hang")
    worker = trilog.Worker(queue)
    thread = threading.Thread(target=worker.run)
    thread.start()
    try:
        eventually(lambda: jobs)
        if cause == "timeout":
            queue.add("next").result(PATIENCE)
        worker.stop(0)
        thread.join(PATIENCE)
        assert (thread.is_alive(), jobs[0].aborted.is_set()) == (False, True)
    finally:
        worker.stop(0)
        end.set()


def test_a_job_whose_task_is_cancelled_before_it_starts_goes_back(client, name):
    queue, cancelled = client.queue(name), []

    @queue.handler(concurrency=2)
    async def run(job):
        # `asyncio.run` does this at its end, and so do the shutdown routines of applications.
        for task in asyncio.all_tasks() - {asyncio.current_task()}:
            if task.get_coro().__name__ == "_begin" and not cancelled:
                cancelled.append(task.cancel())
        return job.attempt

    async def main():
        jobs, worker = queue.add_many([1, 2]), trilog.Worker(queue)
        working = asyncio.create_task(worker.run_async())
        try:
            return [await asyncio.to_thread(job.result, PATIENCE) for job in jobs]
        finally:
            worker.stop(0)
            await working

    assert (asyncio.run(main()), cancelled) == ([1, 1], [True])


@pytest.mark.parametrize("call", ["step", "save", "sleep"])
def test_a_cancellation_ends_a_loop_that_catches_the_errors_of_its_calls(client, name, work, call):
    queue = client.queue(name)
    raised = []

    @queue.handler
    async def run(job):
        queue.cancel(address=job.address, force=True)
        for turn in range(100):
            try:
                await getattr(job, call)(f"turn {turn}", (lambda _: 1) if call == "step" else 1)
            except BaseException as error:
                raised.append(type(error))
                if not isinstance(error, Exception):
                    raise

    add_without_version(queue, None)
    work(queue)
    assert eventually(lambda: raised)[0] is asyncio.CancelledError


def test_a_cancellation_reaches_the_handler(client, name, work):
    queue, jobs = client.queue(name, lease=2), []
    queue.handler(lambda job: jobs.append(job) or job.aborted.wait(PATIENCE))
    work(queue)
    address = queue.add(None).address
    eventually(lambda: jobs)
    assert queue.cancel(address=address) == 1
    assert jobs[0].aborted.wait(PATIENCE)


def test_jobs_that_were_prefetched_behind_a_long_one_go_back(client, name, work):
    queue, is_blocked, end = client.queue(name), threading.Event(), threading.Event()

    @queue.handler
    def run(job):
        if job.data == "long":
            is_blocked.set()
            end.wait()
        return job.attempt

    jobs = queue.add_many(["short", "long", *["short"] * 20])
    work(queue)
    assert is_blocked.wait(PATIENCE)
    other = client.queue(name)
    other.handler(lambda job: job.attempt)
    work(other)
    assert [job.result(PATIENCE) for job in jobs[2:]] == [1] * 20
    end.set()


def test_a_queue_has_one_handler(client, name):
    queue = client.queue(name)
    with fails_with("invalid_argument", "no handler"):
        trilog.Worker(queue)
    queue.handler(print)
    with fails_with("invalid_argument", "has one already"):
        queue.handler(print)


def test_results_get_the_types_of_their_own_queues_after_the_list_of_children_has_changed(
    client, name, work
):
    parents = client.queue(name, retries=0)
    numbers = client.queue(f"{name}-numbers", output=int)
    texts = client.queue(f"{name}-texts", output=str)
    numbers.handler(lambda job: 1)
    texts.handler(lambda job: "one")
    children = [numbers.child(0), texts.child(0)]
    parents.handler(lambda job: [one.result for one in job.children("all", children)])
    parent = parents.add(0)
    work(parents)
    eventually(lambda: parent.status().state == "suspended")
    children.reverse()
    work(numbers, texts)
    assert parent.result(PATIENCE) == [1, "one"]


def test_a_worker_creates_the_queue_of_its_children_again_after_its_deletion(
    server, client, name, work
):
    parents = client.queue(name, retries=0)
    parts = client.queue(f"{name}-parts")
    parents.handler(lambda job: job.children("all", [parts.child(0)]) and None)
    work(parents)
    first = parents.add(0)
    eventually(lambda: first.status().state == "suspended")
    with trilog.Client(server.address) as other:
        other.queue(parts.name).delete()

    def is_created_again():
        # For a moment, the server may still accept children, which are then lost.
        parent = parents.add(0)
        eventually(lambda: parent.status().state in ("suspended", "done", "dead"))
        assert parent.status().state != "dead"
        with urllib.request.urlopen(f"http://{server.address}/topics") as response:
            return parts.name in response.read().decode()

    eventually(is_created_again)


@pytest.mark.skipif(not hasattr(os, "fork"), reason="needs fork")
@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
def test_a_process_that_a_handler_has_forked_cannot_report_for_the_worker(client, name, work):
    queue = client.queue(name)

    @queue.handler
    def run(job):
        if (child := os.fork()) == 0:
            try:
                job.progress("of the child")
                # This is what the worker's code does if the child returns from the handler.
                complete(job._attempt, job, "of the child")
            finally:
                os._exit(0)
        os.waitpid(child, 0)
        return "of the parent"

    work(queue)
    assert queue.add(None).result(PATIENCE) == "of the parent"


@pytest.mark.parametrize("caller", ["handler", "on_error", "on_dead"])
def test_a_handler_or_a_hook_can_stop_its_worker_and_close_its_client(
    server, client, name, form, caller
):
    own = trilog.Client(server.address)
    queue = own.queue(name, retries=0)

    def stop(*_):
        worker.stop(PATIENCE)
        own.close()

    @queue.handler
    @form
    async def run(job):
        return stop() if caller == "handler" else 1 / 0

    if caller != "handler":
        getattr(queue, caller)(stop)
    job, worker = client.queue(name).add(None), trilog.Worker(queue)
    worker.run()
    assert job.status().state == ("done" if caller == "handler" else "dead")


@pytest.mark.parametrize("caller", ["connect", "log"])
def test_a_relay_can_be_stopped_from_its_own_threads(client, name, caller):
    returned = threading.Event()

    def stop(source):
        if source == caller:
            relay.stop()
            returned.set()

    def connect():
        stop("connect")
        raise OSError("the database is gone")

    relay, log = outbox.Relay(connect, [client.queue(name)]), logging.getLogger("trilog")
    with mock.patch.object(log, "filters", [lambda record: stop(source_of(record))]):
        relay.start()
        assert returned.wait(PATIENCE)
        eventually(lambda: relay._thread is None)
    relay.stop()


def source_of(record):
    return "log" if record.threadName == "trilog-relay" else None


@pytest.mark.parametrize("count", [1, 2])
@pytest.mark.parametrize("join", [lambda task: task, asyncio.gather], ids=["await", "gather"])
def test_handlers_can_await_the_stop_of_their_own_or_each_others_worker(
    server, client, name, count, join
):
    started, finished, workers, tasks = [], [], [], []

    async def run(job):
        started.append(job.data)
        await asyncio.to_thread(eventually, lambda: len(started) == count + 1)
        if job.data is None:
            await asyncio.sleep(0.3)
        else:
            workers[job.data].stop(PATIENCE / 4)
            await join(tasks[job.data])
        finished.append(job.data)

    async def main():
        own = trilog.AsyncClient(server.address)
        for number in range(count):
            (queue := own.queue(f"{name}-{number}")).handler(concurrency=2)(run)
            workers.append(trilog.Worker(queue))
            tasks.append(asyncio.create_task(workers[-1].run_async()))
        await asyncio.gather(*tasks)
        assert None in finished
        await asyncio.to_thread(eventually, lambda: len(finished) == count + 1)

    jobs = [client.queue(f"{name}-{one}").add((one + 1) % count) for one in range(count)]
    jobs.append(client.queue(f"{name}-0").add(None))
    asyncio.run(main())
    assert [job.status().state for job in jobs] == ["done"] * (count + 1)


@pytest.mark.parametrize("is_started", [False, True])
def test_a_signal_handler_can_stop_a_relay_during_a_flush(client, name, monkeypatch, is_started):
    def move_batch(_):
        if threading.current_thread() is threading.main_thread():
            signal.raise_signal(signal.SIGTERM)
            events.append("moved")
        return False

    monkeypatch.setattr(outbox._mover.Mover, "move_batch", move_batch)
    monkeypatch.setattr(outbox._mover.Mover, "close", lambda _: events.append("closed"))
    events, relay = [], outbox.Relay(lambda: sqlite3.connect(":memory:"), [client.queue(name)])
    original = signal.signal(signal.SIGTERM, lambda *_: relay.stop())
    try:
        if is_started:
            relay.start()
        assert relay.flush() == 0
    finally:
        signal.signal(signal.SIGTERM, original)
    assert events[:2] == ["moved", "closed"] and relay._thread is None
