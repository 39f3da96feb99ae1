"""An async handler that forgets `await` cannot succeed, and correct code is left alone."""

import asyncio
import contextlib
import inspect
from datetime import UTC, datetime

import pytest

import trilog
from trilog.testing import run_job

pytestmark = pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")

client = trilog.Client("127.0.0.1:1")

CALLS = {
    "step": lambda job: job.step("a", lambda _: 1),
    "save": lambda job: job.save("a", 1),
    "sleep": lambda job: job.sleep(name="a", duration=1),
    "sleep_until": lambda job: job.sleep_until("a", datetime.now(UTC)),
    "wait_for": lambda job: job.wait_for("a"),
    "children": lambda job: job.children("a", []),
    "restart": lambda job: job.restart("a"),
}


def run(handler, **options):
    queue = client.workflow("unawaited", retries=0, **options)
    queue.handler(handler)
    return run_job(queue, None)


def one(_):
    return 1


async def limited(semaphore, call):
    async with semaphore:
        return await call


def test_every_coroutine_method_is_tested():
    methods = inspect.getmembers(trilog.AsyncJob, inspect.iscoroutinefunction)
    assert {name for name, _ in methods if not name.startswith("_")} == set(CALLS)


@pytest.mark.parametrize("method", CALLS)
def test_a_discarded_call_fails_the_attempt_before_the_next_step(method):
    async def handler(job):
        CALLS[method](job)
        await job.step("pay", one)

    ended = run(handler)
    assert (ended.state, ended.steps) == ("dead", {})
    assert f"Cannot call job.{method}" in str(ended.errors[0])


@pytest.mark.parametrize("method", CALLS)
def test_a_call_is_no_condition_even_if_its_error_is_caught(method):
    async def handler(job):
        approval = CALLS[method](job)
        await asyncio.sleep(0)
        with contextlib.suppress(Exception):
            assert not approval
        await job.step("pay", one)

    ended = run(handler)
    assert (ended.state, ended.steps) == ("dead", {})
    assert "used as a condition. Put await" in str(ended.errors[0])


@pytest.mark.parametrize("method", sorted(set(CALLS) - {"step", "save"}))
def test_a_wait_that_is_kept_in_a_variable_cannot_succeed(method):
    async def handler(job):
        approval = CALLS[method](job)
        if approval is not None:
            await job.step("pay", one)

    ended = run(handler)
    assert ended.state == "dead"
    assert f"Cannot call job.{method}" in str(ended.errors[0])


def test_a_handler_that_has_caught_a_failure_need_not_await_its_wait():
    async def handler(job):
        approval = job.wait_for("approved")
        try:
            await job.step("ask", flaky(9, trilog.PermanentError))
        except trilog.StepError:
            return "unreachable"
        return await approval

    assert run(handler).result == "unreachable"


def test_a_call_passes_for_a_coroutine():
    async def handler(job):
        call = job.step("a", one)
        return [inspect.iscoroutine(call), inspect.getcoroutinestate(call), await call]

    assert run(handler).result == [True, inspect.CORO_CREATED, 1]


async def discards(job):
    job.step("a", one)


async def assigns_and_goes_on(job):
    receipt = job.step("a", one)
    await asyncio.sleep(0)
    await job.sleep("pause", 1)
    return bool(receipt)


async def discards_and_restarts(job):
    if job.data is None:
        await job.restart(bool(job.step("a", one)))


async def closes(job):
    job.wait_for("a").close()
    later = job.step("b", one)
    await job.step("c", one)
    later.close()


async def cancels_a_task(job):
    asyncio.create_task(job.wait_for("a")).cancel()


async def prints_a_task(job):
    task = asyncio.create_task(job.step("a", one))
    repr(task)
    await asyncio.sleep(0)
    repr(task)
    await task


async def awaits_later(job):
    later = job.step("a", one)
    await job.sleep("pause", 1)
    await later


async def gathers(job):
    semaphore = asyncio.Semaphore()
    calls = [job.step(name, one) for name in "abc"]
    await asyncio.gather(*(limited(semaphore, call) for call in calls))


async def calls_from_a_thread(job):
    loop = asyncio.get_running_loop()
    await asyncio.to_thread(
        lambda: asyncio.run_coroutine_threadsafe(job.step("a", one), loop).result()
    )


@pytest.mark.parametrize(
    "handler", [closes, cancels_a_task, prints_a_task, awaits_later, gathers, calls_from_a_thread]
)
def test_correct_code_is_left_alone(handler, caplog):
    assert (run(handler, version=1).state, caplog.text) == ("done", "")


async def cancels_a_wrapper(job):
    asyncio.create_task(asyncio.wait_for(job.step("a", one), 5)).cancel()


async def cancels_behind_a_semaphore(job):
    call = job.step("a", one)
    task = asyncio.create_task(limited(asyncio.Semaphore(0), call))
    await job.step("b", one)
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)


async def stops_early(job):
    for call in [job.step(name, one) for name in "ba"]:
        if await call:
            break


async def needs_no_fallback(job):
    fallback = job.step("a", one)
    return one(None) or await fallback


async def skips_in_a_helper(job):
    async def when(is_enabled, call):
        return await call if is_enabled else None

    await when(False, job.step("a", one))
    await job.step("b", one)


async def chooses_from_a_table(job):
    await {"a": job.step("a", one), "b": job.step("b", one)}["b"]


async def fails_while_listing_calls(job):
    try:
        await asyncio.gather(*[job.step(name, {"a": one}[name]) for name in "ab"])
    except KeyError:
        await job.step("reject", one)


@pytest.mark.parametrize(
    "handler",
    [
        discards,
        discards_and_restarts,
        assigns_and_goes_on,
        needs_no_fallback,
        skips_in_a_helper,
        chooses_from_a_table,
        fails_while_listing_calls,
    ],
)
def test_a_call_that_is_dropped_at_once_fails_the_attempt(handler):
    ended = run(handler)
    assert (ended.state, ended.steps, ended.restarts) == ("dead", {}, [])
    assert "Cannot call job.step('a')" in str(ended.errors[0])


@pytest.mark.parametrize("handler", [cancels_a_wrapper, cancels_behind_a_semaphore, stops_early])
def test_a_call_may_be_dropped_after_an_await(handler):
    assert run(handler).state == "done"


def flaky(failures, error=OSError):
    tries = []

    async def work(_):
        await asyncio.sleep(0)
        tries.append(1)
        if len(tries) <= failures:
            raise error("503")
        return len(tries)

    return work


def in_background(work, *, goes_on):
    tasks = []

    async def handler(job):
        tasks.append(asyncio.create_task(job.step("mail", work)))
        if goes_on:
            await job.sleep("pause", 1)

    queue = client.queue("background", retries=2)
    queue.handler(handler)
    return run_job(queue, None)


@pytest.mark.parametrize("goes_on", [False, True])
def test_the_step_of_a_task_that_is_never_awaited_is_retried(goes_on):
    ended = in_background(flaky(2), goes_on=goes_on)
    assert (ended.state, ended.steps) == ("done", {"mail": 3})


@pytest.mark.parametrize("goes_on", [False, True])
@pytest.mark.parametrize("error", [OSError, trilog.PermanentError])
def test_its_final_failure_makes_the_job_dead(goes_on, error):
    ended = in_background(flaky(9, error), goes_on=goes_on)
    assert (ended.state, ended.errors[-1].step) == ("dead", "mail")


def test_a_handler_that_has_caught_one_failure_need_not_await_its_other_tasks():
    async def handler(job):
        declines = flaky(9, trilog.PermanentError)
        tasks = [asyncio.create_task(job.step(name, declines)) for name in "ab"]
        try:
            for task in tasks:
                await task
        except trilog.StepError:
            return await job.step("undo", one)

    assert run(handler).result == 1
