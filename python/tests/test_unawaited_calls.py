"""An async handler that forgets `await` is warned, and no call that it skips fails its job."""

import asyncio
import inspect
from datetime import UTC, datetime
from unittest import mock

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
def test_a_discarded_call_is_named_in_a_warning(method, caplog):
    async def handler(job):
        CALLS[method](job)
        # The record of calls is pruned several times.
        for index in range(50):
            await job.step(str(index), one)

    assert run(handler, version=1).state == "done"
    assert f"has called job.{method}" in caplog.text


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


def test_a_queue_warns_once(caplog):
    queue = client.queue("unawaited", retries=0)
    queue.handler(discards)
    assert [run_job(queue, None).state for _ in range(2)] == ["done", "done"]
    assert caplog.text.count("has called job.step('a') without awaiting it") == 1


async def closes(job):
    job.wait_for("a").close()
    later = job.step("b", one)
    await job.step("c", one)
    later.close()


async def cancels_a_task(job):
    asyncio.create_task(job.wait_for("a")).cancel()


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
    "handler", [closes, cancels_a_task, awaits_later, gathers, calls_from_a_thread]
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
        cancels_a_wrapper,
        cancels_behind_a_semaphore,
        stops_early,
        needs_no_fallback,
        skips_in_a_helper,
        chooses_from_a_table,
        fails_while_listing_calls,
    ],
)
def test_a_call_that_never_starts_only_warns(handler, caplog):
    assert run(handler, version=1).state == "done"
    assert "has called job.step('a') without awaiting it" in caplog.text


def test_the_methods_still_look_async_and_can_be_mocked():
    async def handler(job):
        await job.sleep("pause", 1)
        first, *_ = inspect.signature(job.step).parameters
        return [inspect.iscoroutinefunction(job.step), job.step.__name__, first]

    with mock.patch.object(trilog.AsyncJob, "sleep") as sleep:
        assert run(handler, version=1).result == [True, "step", "name"]
    sleep.assert_awaited_with("pause", 1)
