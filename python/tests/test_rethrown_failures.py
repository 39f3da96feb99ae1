"""These tests retry a saga that has compensated and died, under the handler of another release."""

import asyncio
import contextlib
from concurrent.futures import ThreadPoolExecutor

import pytest
from processes import PATIENCE, eventually

import trilog

REFUSAL = "Cannot continue the job: .* step 'check' .* `trilog job rerun`, or cancel it"
REPEATED = r"a bug \(The failure of step 'check' was stored in an earlier run.*job rerun`\)"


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

            return handlers[-1](job, lambda step: job.step(step, call))

        async def handle_async(job):
            return await handle(job)

        queue.handler(handle_async if asyncio.iscoroutinefunction(first) else handle)
        work(queue)
        job = queue.add(None)
        with pytest.raises(trilog.JobFailedError) as death:
            job.result(PATIENCE)
        assert "rerun" not in str(death.value)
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


def wrapping(job, step):
    try:
        saga(job, step)
    except trilog.StepError:
        raise ValueError("wrapped") from None


def catching(job, step):
    with contextlib.suppress(trilog.StepError):
        saga(job, step)


def quoting(job, step):
    catching(job, step)
    raise ValueError("Order failed: a bug")


def giving_up(job, step):
    catching(job, step)
    raise trilog.PermanentError("Order failed")


def swallowing(job, step):
    with contextlib.suppress(BaseException):
        step("ship")
    with contextlib.suppress(BaseException):
        step("mail")


def in_threads(job, step):
    with ThreadPoolExecutor() as pool:
        mail = pool.submit(step, "mail")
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


async def async_rollback(job, step):
    await asyncio.gather(step("pack"), step("ship"), job.save("new", 1), return_exceptions=True)


async def async_catching(job, step):
    await asyncio.gather(step("mail"), step("check"), return_exceptions=True)


@pytest.mark.parametrize(
    ("first", "second"),
    [
        (saga, swallowing),
        (quoting, swallowing),
        (giving_up, swallowing),
        (wrapping, lambda job, step: step("ship")),
        (saga, lambda job, step: "shipped"),
        (saga, lambda job, step: (job.save("new", 1), saga(job, step))),
        (saga, lambda job, step: (job.sleep("pause", 0.01), saga(job, step))),
        (async_saga, async_rollback),
    ],
)
def test_a_job_dies_under_a_handler_that_skips_its_rethrown_failure(retried, first, second):
    job, calls = retried(first, second)
    with pytest.raises(trilog.JobFailedError, match=REFUSAL):
        job.result(PATIENCE)
    assert calls == []


@pytest.mark.parametrize("handler", [saga, async_saga])
def test_an_unchanged_saga_dies_with_an_error_that_names_the_rerun(retried, handler, caplog):
    job, calls = retried(handler, handler)
    with pytest.raises(trilog.JobFailedError, match=REPEATED):
        job.result(PATIENCE)
    logged = eventually(lambda: [one for one in caplog.records if "rerun" in one.getMessage()])
    assert (calls, str(logged[0].exc_info[1])) == ([], "a bug")


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        (saga, catching, []),
        (resuming, resuming, ["mail"]),
        (saga, in_threads, ["mail"]),
        (async_saga, async_catching, ["mail"]),
        (
            lambda job, step: (catching(job, step), step("check 2")),
            swallowing,
            ["ship", "mail"],
        ),
    ],
)
def test_a_job_goes_on_unless_it_misses_a_rethrown_failure(retried, first, second, expected):
    job, calls = retried(first, second)
    job.result(PATIENCE)
    assert calls == expected
