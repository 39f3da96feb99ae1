"""These tests retry a saga of version 0 that has begun to compensate, under another handler."""

import asyncio
import contextlib
import inspect
import re
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from processes import PATIENCE
from releases import add_without_version, mismatch_of

import trilog
from trilog._steps import uncalled_steps

REFUSAL = "Cannot continue the job: .* step 'check.*Restore the call"


@pytest.fixture
def retried(client, name, work):
    """Returns a function that gives the end and the new steps of a job's retry."""

    def run(first, second):
        queue, calls, handlers = client.workflow(name, retries=0), [], [first]

        def handle(job):
            def call(step):
                calls.append(step.name)
                if step.name.startswith("check"):
                    raise trilog.PermanentError("a bug")
                if step.name == "late refund" and len(handlers) == 1:
                    raise ConnectionError("the bank is down")

            return handlers[-1](job, lambda step: job.step(step, call))

        async def handle_async(job):
            return await handle(job)

        queue.handler(handle_async if inspect.iscoroutinefunction(first) else handle)
        [job] = add_without_version(queue, None)
        work(queue)
        with pytest.raises(trilog.JobFailedError):
            job.result(PATIENCE)
        calls.clear()
        handlers.append(second)
        assert queue.retry(state="dead") == 1
        return job, calls

    return run


def resuming(job, step):
    if job.saved("is past", False):
        return step("mail")
    try:
        return step("check")
    except trilog.StepError:
        job.save("is past", True)
        raise


def saga(job, step):
    try:
        step("check")
    except trilog.StepError:
        step("refund")
        raise


def charging(job, step):
    step("charge")
    saga(job, step)


def saving(job, step):
    job.save("phase", 1)
    failing_refund(job, step)


def failing_refund(job, step):
    try:
        step("check")
    except trilog.StepError:
        step("late refund")


def catch_all(job, step):
    try:
        raise ValueError("unknown tax rate")
    except Exception:
        step("refund")
        raise


def catching(job, step):
    with contextlib.suppress(trilog.StepError):
        saga(job, step)


def swallowing(job, step):
    with contextlib.suppress(BaseException):
        step("ship")
    with contextlib.suppress(BaseException):
        step("mail")


def in_threads(job, step):
    with ThreadPoolExecutor() as pool:
        mail = pool.submit(step, "mail")
        time.sleep(0.1)
        catching(job, step)
        mail.result()


async def async_saga(job, step):
    async def second():
        await step("pack")
        await step("check address")

    try:
        await asyncio.gather(second(), step("check"))
    except trilog.StepError:
        await step("refund")
        raise


async def async_refunding(job, step):
    try:
        await step("check")
    finally:
        await step("refund")


async def async_rollback(job, step):
    await asyncio.gather(step("pack"), step("ship"), job.save("new", 1), return_exceptions=True)


async def after_query(call, *arguments):
    await asyncio.sleep(0.1)
    return await call(*arguments)


async def async_catching(job, step):
    refunding = after_query(async_refunding, job, step)
    await asyncio.gather(step("mail"), refunding, return_exceptions=True)


async def timing_out(job, step):
    task = asyncio.current_task()
    try:
        await job.step("check", lambda _: (task.cancel(), asyncio.sleep(60))[1])
    except asyncio.CancelledError:
        await step("refund")
        raise trilog.PermanentError("too slow") from None


def racing(last_step, has_loser_failed=False):
    """Returns a handler whose replay cancels the loser before that has called its step."""

    async def handle(job, step):
        began = asyncio.Event()

        async def hang(_):
            if has_loser_failed:
                asyncio.get_running_loop().call_soon(began.set)
                raise trilog.PermanentError("no flight")
            began.set()
            await asyncio.sleep(60)

        loser = asyncio.create_task(after_query(job.step, "ask air", hang))
        await asyncio.create_task(job.step("ask rail", lambda _: began.wait()))
        loser.cancel()
        await asyncio.wait([loser])
        await step(last_step)

    return handle


@pytest.mark.parametrize(
    ("first", "second"),
    [
        (saga, swallowing),
        (failing_refund, lambda job, step: step("ship")),
        (charging, lambda job, step: step("charge")),
        (saga, lambda job, step: (job.save("new", 1), saga(job, step))),
        (saving, lambda job, step: (job.save("phase", 1), step("ship"))),
        (saga, lambda job, step: (job.sleep("pause", 0.01), saga(job, step))),
        (async_saga, async_rollback),
        (async_saga, lambda job, step: step("pack")),
        (async_saga, lambda job, step: job.sleep("pause", 60)),
        (timing_out, lambda job, step: step("ship")),
    ],
)
def test_a_job_begins_nothing_under_a_handler_that_skips_its_failed_step(
    retried, first, second, monkeypatch
):
    monkeypatch.setattr(uncalled_steps, "PATIENCE", 0.01)
    job, calls = retried(first, second)
    mismatch = mismatch_of(job)
    assert mismatch["held"] and re.match(REFUSAL, mismatch["reason"])
    assert calls == []


@pytest.mark.parametrize("handler", [saga, async_saga])
def test_an_unchanged_saga_dies_of_the_same_error_and_its_worker_says_why(retried, handler, caplog):
    job, calls = retried(handler, handler)
    with pytest.raises(trilog.JobFailedError, match=r"a bug$"):
        job.result(PATIENCE)
    assert calls == []
    assert caplog.text.count("step 'check', which no retry repeats") == 1


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        (failing_refund, failing_refund, ["late refund"]),
        (resuming, resuming, ["mail"]),
        (saga, in_threads, ["mail"]),
        (async_refunding, async_catching, ["mail"]),
        (racing("check"), racing("book"), ["book"]),
        (racing("check", True), racing("book", True), ["book"]),
        (saving, saving, ["late refund"]),
        (charging, lambda job, step: "unsubscribed", []),
        (async_saga, lambda job, step: asyncio.sleep(0), []),
    ],
)
def test_a_job_goes_on_unless_its_handler_skips_a_failed_step(retried, first, second, expected):
    job, calls = retried(first, second)
    job.result(PATIENCE)
    assert calls == expected


def test_a_job_goes_on_if_its_failures_cursor_has_a_row_of_release_0_8_0(retried):
    def first(job, step):
        job.save("trilog-failures", [["check", "", "", False, "rethrown"]])
        saga(job, step)

    job, calls = retried(first, lambda job, step: (catching(job, step), step("mail")))
    job.result(PATIENCE)
    assert calls == ["mail"]


def nested(job, step):
    def outer(_):
        step("inner")
        raise trilog.PermanentError("a bug")

    job.step("outer", outer)


@pytest.mark.parametrize(
    ("first", "second"),
    [
        (catch_all, lambda job, step: step("ship")),
        (catch_all, lambda job, step: job.wait_for("paid")),
        (catch_all, lambda job, step: job.send("shipments", 1)),
        (nested, nested),
    ],
)
def test_a_job_is_held_until_its_newest_step_is_called(retried, first, second, monkeypatch):
    monkeypatch.setattr(uncalled_steps, "PATIENCE", 0.01)
    job, calls = retried(first, second)
    mismatch = mismatch_of(job)
    assert mismatch["held"] and re.search("newest step is '(refund|inner)'", mismatch["reason"])
    assert calls == []


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        (catch_all, lambda job, step: "unsubscribed", []),
        (catch_all, lambda job, step: step("mail" if job.waive("refund") else "ship"), ["mail"]),
        (nested, lambda job, step: (step("inner"), step("mail")), ["mail"]),
    ],
)
def test_a_job_goes_on_once_its_newest_step_is_called_or_waived(retried, first, second, expected):
    job, calls = retried(first, second)
    job.result(PATIENCE)
    assert calls == expected
