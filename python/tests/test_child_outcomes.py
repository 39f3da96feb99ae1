"""A parent gets every result of its children, and cannot overlook a failed one."""

import asyncio
import contextlib
import dataclasses
import pickle

import pytest
from releases import reaches

import trilog
from trilog.testing import run_job

unconnected = trilog.Client("127.0.0.1:1")


def reading(pages):
    async def handler(job):
        outcomes = await job.children("read", [pages.child(at) for at in range(12)])
        await job.sleep("replay", 0.01)
        return [[one.result[0], len(one.result), one.omitted] for one in outcomes]

    return handler


def page(job):
    return chr(ord("a") + job.data) * 60_000


ALL_PAGES = [[letter, 60_000, False] for letter in "abcdefghijkl"]


def test_results_past_the_room_of_a_record_arrive(client, releases, work):
    pages = client.queue(f"{releases.name}-pages")
    pages.handler(page)
    work(pages)
    assert releases.deploy(reading(pages), 1).add(None).result() == ALL_PAGES


def test_a_result_that_cannot_be_read_makes_the_parent_dead(client, releases, work):
    pages = client.queue(f"{releases.name}-pages", keep_results=0, history=False)
    pages.handler(page)
    work(pages)
    job = reaches(releases.deploy(reading(pages), 1).add(None), "dead")
    assert f"Cannot read the result of child {pages.name}/" in job.status().error.message


@pytest.mark.parametrize(("keep_results", "result"), [(60, ALL_PAGES), (0, None)])
def test_run_job_agrees(form, keep_results, result):
    books, pages = unconnected.queue("books"), unconnected.queue("pages", keep_results=keep_results)
    books.handler(form(reading(pages)))
    run = run_job(books, None, children={"pages": page})
    assert (run.result, run.steps) == (result, {})


def ship(job):
    if job.data == "bad":
        raise trilog.PermanentError("no such address")


async def returns(job):
    pass


CONTINUATIONS = {
    "step": lambda job: job.step("mail", lambda _: 1),
    "wait": lambda job: job.sleep("rest", 1),
    "restart": lambda job: job.restart(1),
    "message": lambda job: returns(job.send("mail", 1)),
    "return": returns,
}


def run_parent(form, look, go_on):
    orders, parcels = unconnected.queue("orders"), unconnected.queue("parcels")

    async def handler(job):
        look(await job.children("ship", [parcels.child("good"), parcels.child("bad")]))
        with contextlib.suppress(Exception):
            await go_on(job)

    orders.handler(form(handler))
    return run_job(orders, None, children={"parcels": ship}, max_restarts=1)


@pytest.mark.parametrize("how", CONTINUATIONS)
def test_a_parent_that_has_not_looked_cannot_go_on(form, how):
    def look_away(outcomes):
        good, bad = outcomes
        assert pickle.loads(pickle.dumps(bad)) == trilog.ChildOutcome(**vars(bad))
        return good.state, bad.result, bad.address, repr(outcomes)

    run = run_parent(form, look_away, CONTINUATIONS[how])
    assert (run.state, run.steps, run.messages, run.restarts) == ("dead", {}, [], [])
    [error] = run.errors
    assert isinstance(error, trilog.ChildError)
    assert error.args[0].endswith(" is dead (no such address)")


def test_a_parent_that_fails_on_a_missing_result_is_dead_with_the_error_of_its_child(form):
    run = run_parent(form, lambda outcomes: outcomes[1].result["id"], CONTINUATIONS["step"])
    [error] = run.errors
    assert (run.state, type(error)) == ("dead", trilog.ChildError)
    assert error.args[0].endswith(" is dead (no such address)")


def test_the_missing_error_of_a_cancelled_child_is_no_check(client, releases):
    idle = client.queue(f"{releases.name}-idle")

    async def handler(job):
        [payment] = await job.children("pay", [idle.child(1)], timeout=0.1)
        return "refunded" if payment.error else "shipped"

    job = reaches(releases.deploy(handler, 1).add(None), "dead")
    assert job.status().error.message.endswith(" is cancelled")


@pytest.mark.parametrize(
    "look",
    [
        lambda outcomes: all(one.state == "done" for one in outcomes),
        lambda outcomes: outcomes[1].error,
        lambda outcomes: [(one.state, one.result) for one in outcomes],
        lambda outcomes: set(outcomes),
        lambda outcomes: [(one.result, one.state) for one in outcomes],
        lambda outcomes: outcomes[1].result or outcomes[1].error,
        lambda outcomes: dataclasses.asdict(outcomes[1]),
        lambda outcomes: outcomes[0] == outcomes[1],
    ],
)
def test_a_parent_that_has_looked_goes_on(form, look):
    assert run_parent(form, look, CONTINUATIONS["step"]).steps == {"mail": 1}


class CardDeclinedError(trilog.PermanentError):
    def __init__(self, code):
        super().__init__("declined")
        self.code = code


@pytest.mark.parametrize(("code", "kept"), [("no_funds", "no_funds"), (402, 402), ([1], None)])
def test_a_step_error_has_its_code_in_every_run(releases, code, kept):
    seen = []

    async def handler(job):
        try:
            await releases.step(job, "charge", CardDeclinedError(code))
        except trilog.StepError as error:
            seen.append((error.name, error.code))
        await job.sleep("replay", 0.01)

    releases.deploy(handler, 1).add(None).result()
    assert len(seen) > 1
    assert set(seen) == {("CardDeclinedError", kept)}


def test_a_clean_up_after_a_failed_task_group_does_not_hide_its_error(client, name, work):
    cleaned = []

    async def handler(job):
        started = asyncio.Event()

        async def hang(_):
            started.set()
            await asyncio.Event().wait()

        async def fail():
            await started.wait()
            raise ValueError("no such file")

        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(job.step("upload", hang))
                group.create_task(fail())
        finally:
            await job.step("clean", lambda _: cleaned.append(1))

    queue = client.queue(name, retries=1, backoff=0)
    queue.handler(handler)
    run = run_job(queue, None)
    assert (run.state, list(map(str, run.errors))) == ("dead", ["no such file"] * 2)
    work(queue)
    assert "no such file" in reaches(queue.add(None), "dead").status().error.message
    assert cleaned == [1, 1]
