"""Checks steps with real threads and a real event loop. `generated` covers them on virtual time."""

import asyncio
import pickle
import threading
from concurrent.futures import ThreadPoolExecutor

from processes import PATIENCE, eventually

import trilog
from trilog.testing import run_job

OFFLINE = trilog.Client("127.0.0.1:1")


def run(handler, *, has_steps=True, **options):
    queue = OFFLINE.queue("any", steps=has_steps, retries=0)
    queue.handler(handler)
    return run_job(queue, None, **options)


def test_messages_from_a_pool_and_from_saves_outlast_a_wait(client, name, work):
    queue, sent = client.queue(name, steps=True), client.queue(f"{name}-sent")
    sent.counts()

    @queue.handler
    def send(job):
        def own(step):
            pool.submit(step.send, sent.name, 2).result()

        with ThreadPoolExecutor(4) as pool:
            job.step("job", lambda _: pool.submit(job.send, sent.name, 1).result())
            list(pool.map(job.step, ["a", "b"], [own, own]))
        for page in range(job.saved("page", 0), 2):
            job.save("page", page + 1, messages=[trilog.NewMessage(sent.name, page, key="k")])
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


def test_a_caught_mistake_fails_the_attempt_in_a_queue_without_steps():
    def catch(job):
        try:
            job.step("a", print)
        except trilog.TrilogError:
            return "caught"

    assert "does not have steps" in str(run(catch, has_steps=False).errors[0])


def test_the_argument_of_a_step_can_be_passed_to_another_process():
    ended = run(lambda job: job.step("a", lambda step: pickle.loads(pickle.dumps(step)) == step))
    assert ended.result is True
