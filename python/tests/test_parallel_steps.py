"""Checks steps with real threads and a real event loop. `generated` covers them on virtual time."""

import asyncio
import contextlib
import pickle
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from processes import PATIENCE, eventually

import trilog
from trilog._steps import task_order, thread_order
from trilog.testing import run_job

OFFLINE = trilog.Client("127.0.0.1:1")


def run(handler, **options):
    queue = OFFLINE.queue("any", retries=0)
    queue.handler(handler)
    return run_job(queue, None, **options)


def test_messages_from_a_pool_and_from_saves_outlast_a_wait(client, name, work):
    queue, sent = client.queue(name), client.queue(f"{name}-sent")
    sent.counts()

    @queue.handler
    def send(job):
        def own(step):
            pool.submit(step.send, sent.name, 2).result()

        def pages(_):
            for page in range(job.saved("page", 0), 2):
                job.save("page", page + 1, messages=[trilog.NewMessage(sent.name, page, key="k")])

        with ThreadPoolExecutor(4) as pool:
            job.step("job", lambda _: pool.submit(job.send, sent.name, 1).result())
            list(pool.map(job.step, ["a", "b"], [own, own]))
        job.step("pages", pages)
        job.sleep("nap", 0.01)

    work(queue)
    queue.add(None).result(PATIENCE)
    eventually(lambda: sent.counts().ready == 5)


def test_job_send_in_a_pool_fails_the_attempt_while_two_steps_run():
    both = threading.Barrier(2)

    def send(job):
        def ask(_):
            both.wait(PATIENCE)
            error = pool.submit(job.send, "mail", 1).exception()
            both.wait(PATIENCE)
            return repr(error)

        with ThreadPoolExecutor(4) as pool:
            list(pool.map(job.step, ["a", "b"], [ask, ask]))

    ended = run(send)
    assert (ended.state, ended.steps, ended.messages) == ("dead", {}, [])
    assert "Use step.send" in str(ended.errors[0])


def test_the_step_that_was_stored_first_wins_a_race_on_a_busy_event_loop():
    async def spin():
        for _ in range(10_000):
            await asyncio.sleep(0)

    async def race(job):
        async def nested(name, depth):
            branch = nested(name, depth - 1) if depth else job.step(name, print)
            return (await asyncio.gather(branch))[0]

        other = asyncio.create_task(spin())
        branches = [asyncio.create_task(nested(*one)) for one in (("late", 0), ("early", 4))]
        winner = await next(asyncio.as_completed(branches))
        other.cancel()
        return winner

    assert run(race, steps={"early": "early", "late": "late"}).result == "early"


def test_the_argument_of_a_step_can_be_passed_to_another_process():
    ended = run(lambda job: job.step("a", lambda step: pickle.loads(pickle.dumps(step)) == step))
    assert ended.result is True


def test_a_step_in_finally_follows_the_wait_without_a_warning(caplog):
    def blocking(job):
        try:
            job.sleep("nap", 1)
        finally:
            job.step("release", lambda _: 1)

    async def gathering(job):
        try:
            await asyncio.gather(job.sleep("nap", 1))
        finally:
            await job.step("release", lambda _: 1)

    assert [run(one).steps["release"] for one in (blocking, gathering)] == [1, 1]
    assert caplog.text == ""


def test_a_handler_that_swallows_its_suspension_is_told_so(caplog):
    async def race(job):
        await asyncio.wait([wait := asyncio.create_task(job.sleep("nap", 1))])
        wait.exception()

    assert run(race).state == "done"
    assert caplog.text.count("A race cannot end a wait") == 1


def test_a_step_that_the_handler_has_only_started_is_stored():
    tasks = []

    async def start(job):
        tasks.append(asyncio.create_task(job.step("a", lambda _: 1)))

    assert run(start).steps == {"a": 1}


def test_middleware_sends_a_message_after_the_handler():
    queue = OFFLINE.queue("any")
    queue.handler(lambda job: None)

    @queue.middleware
    @contextlib.contextmanager
    def audit(job):
        yield
        job.send("audit", "done")

    assert [one.topic for one in run_job(queue, None).messages] == ["audit"]


def test_an_aborted_handler_ends_although_it_leaves_steps_behind(client, name, work):
    queue, handlers = client.queue(name, timeout=1, retries=0), []

    @queue.handler
    async def race(job):
        handlers.append(asyncio.current_task())
        await asyncio.wait([asyncio.create_task(job.step("a", lambda _: asyncio.Event().wait()))])

    work(queue)
    queue.add(None)
    eventually(lambda: handlers and handlers[0].done())


@pytest.mark.parametrize("order", [thread_order, task_order])
def test_a_run_names_the_step_that_keeps_it_from_waiting(order, monkeypatch, caplog):
    monkeypatch.setattr(order, "SLOW_STEP_SECONDS", 0.05)
    has_begun = threading.Event()

    def slow(_):
        has_begun.set()
        eventually(lambda: "waited a minute for step 'slow'" in caplog.text)
        return 1

    def blocking(job):
        with ThreadPoolExecutor() as pool:
            step = pool.submit(job.step, "slow", slow)
            has_begun.wait(PATIENCE)
            job.sleep("nap", 1)
            return step.result()

    async def gathering(job):
        step = job.step("slow", lambda _: asyncio.to_thread(slow, None))
        return (await asyncio.gather(step, job.sleep("nap", 1)))[0]

    assert run(blocking if order is thread_order else gathering).result == 1
