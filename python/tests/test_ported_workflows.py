"""These tests run workflows in the forms in which people port them from other systems."""

import asyncio
import contextlib
import contextvars
import functools
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor

import pydantic
import pytest
from processes import PATIENCE

import trilog
from trilog._steps import thread_order
from trilog.testing import run_job


class Shop:
    """Records the steps that succeed. A step with `busy` fails once first."""

    def __init__(self):
        self.effects, self._tried = [], set()

    def step(self, job, name, *, busy=False, hangs=False):
        def run(_):
            is_first = name not in self._tried
            self._tried.add(name)
            if name == "declined":
                raise trilog.PermanentError("no")
            if is_first and busy:
                raise ConnectionError("503")
            return asyncio.Event().wait() if is_first and hangs else self.effects.append(name)

        return job.step(name, run)

    async def refund(self, job):
        await self.step(job, "refund", busy=True)
        await job.sleep("cooling off", 0.01)
        return "refunded"


@pytest.fixture
def shop():
    return Shop()


@pytest.fixture
def orders():
    with trilog.Client("127.0.0.1:1") as client:
        yield client.workflow("orders", retries=2)


async def with_timeout(step):
    async with asyncio.timeout(0.01):
        await step


@pytest.mark.parametrize(
    "limited",
    [
        lambda step: asyncio.wait_for(step, 0.01),
        with_timeout,
    ],
)
def test_a_step_that_has_timed_out_does_not_follow_its_refund(client, name, work, shop, limited):
    queue = client.workflow(name, backoff=0.01)

    @queue.handler
    async def fulfil(job):
        try:
            await limited(shop.step(job, "ship", hangs=True))
        except TimeoutError:
            return await shop.refund(job)

    work(queue)
    assert queue.add(None).result(PATIENCE) == "refunded"
    assert shop.effects == ["refund"]


@pytest.mark.parametrize("tries", [1, 2])
def test_a_step_that_has_timed_out_runs_again_if_nothing_has_followed_it(orders, shop, tries):
    @orders.handler
    async def fulfil(job):
        for remaining in reversed(range(tries)):
            with (
                contextlib.suppress(asyncio.TimeoutError) if remaining else contextlib.nullcontext()
            ):
                await asyncio.wait_for(shop.step(job, "ship", hangs=True), 0.3)
                break
        await job.sleep("cooling off", 1)

    run = run_job(orders, None)
    assert (run.state, run.failures, shop.effects) == ("done", {}, ["ship"])


async def nested(step):
    await asyncio.gather(step)


async def translated(step):
    try:
        await step
    except trilog.StepError as error:
        raise ValueError from error


@pytest.mark.parametrize("wrap", [nested, translated, lambda step: asyncio.wait_for(step, 60)])
def test_a_gather_fails_only_after_the_retries_of_its_steps(orders, shop, wrap):
    @orders.handler
    async def fulfil(job):
        steps = [shop.step(job, "declined"), shop.step(job, "ship", busy=True)]
        try:
            await asyncio.gather(*map(wrap, steps))
        except Exception:
            return await shop.refund(job)

    assert (run_job(orders, None).result, shop.effects) == ("refunded", ["ship", "refund"])


def test_a_thread_is_retried_before_the_compensation_of_its_sibling(orders, shop):
    @orders.handler
    def fulfil(job):
        with ThreadPoolExecutor() as pool:
            ship = pool.submit(shop.step, job, "ship", busy=True)
            with contextlib.suppress(trilog.StepError):
                pool.submit(shop.step, job, "declined").result()
            shop.step(job, "refund")
            ship.result()

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(thread_order, "_LONG_TURN", 0.3)
        assert run_job(orders, None).state == "done"
    assert shop.effects == ["ship", "refund"]


@pytest.mark.parametrize("compensates", [False, True])
def test_a_retry_repeats_a_deferred_failure_unless_it_was_compensated(
    client, name, work, shop, compensates
):
    queue, calls, is_broken = client.workflow(name, backoff=0.01), [], True

    def call(step):
        calls.append(step.name)
        if is_broken:
            raise trilog.PermanentError("€" * 1_000)

    @queue.handler
    async def fulfil(job):
        steps = [job.step(f"mail {number}", call) for number in range(20)]
        try:
            await asyncio.gather(*steps, shop.step(job, "ship", busy=True))
        except trilog.StepError:
            if compensates:
                await shop.step(job, "refund")
            raise

    work(queue)
    job = queue.add(None)
    with pytest.raises(trilog.JobFailedError, match="€€€"):
        job.result(PATIENCE)
    assert len(calls) == 20
    is_broken = False
    assert queue.retry(state="dead") == 1
    with pytest.raises(trilog.JobFailedError) if compensates else contextlib.nullcontext():
        job.result(PATIENCE)
    assert len(calls) == (20 if compensates else 40)


def test_a_retry_gives_up_no_step_that_its_task_group_cancels(orders, shop):
    async def optional(job):
        with contextlib.suppress(trilog.StepError):
            await shop.step(job, "declined")

    @orders.handler
    async def fulfil(job):
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(optional(job))
                for name in "ab":
                    group.create_task(shop.step(job, name, busy=True))
        finally:
            await shop.step(job, "unlock")

    assert (run_job(orders, None).state, shop.effects) == ("done", ["a", "b", "unlock"])


async def unlocking(shop, job, work, wrap=lambda step: step):
    try:
        await work
    finally:
        await wrap(shop.step(job, "unlock"))


async def beside(fail, work):
    async with asyncio.TaskGroup() as group:
        group.create_task(work)
        group.create_task(fail())


async def in_block(fail, work):
    async with asyncio.TaskGroup() as group:
        group.create_task(fail())
        await work


async def idle():
    pass


GROUPS = {
    "branch": lambda fail, guard, ship: beside(fail, guard(ship)),
    "block": lambda fail, guard, ship: in_block(fail, guard(ship)),
    "gather": lambda fail, guard, ship: beside(fail, nested(guard(ship))),
    "gather in block": lambda fail, guard, ship: in_block(fail, nested(guard(ship))),
    "wait_for": lambda fail, guard, ship: beside(fail, asyncio.wait_for(guard(ship), 60)),
    "two groups": lambda fail, guard, ship: beside(fail, beside(idle, guard(ship))),
    "shield": lambda fail, guard, ship: beside(fail, guard(ship, asyncio.shield)),
    "around": lambda fail, guard, ship: guard(beside(fail, ship)),
    "around block": lambda fail, guard, ship: guard(in_block(fail, ship)),
}


def failing_once():
    errors = [ConnectionError("503")]

    async def fail():
        await asyncio.sleep(0.01)
        if errors:
            raise errors.pop()

    return fail


@pytest.mark.parametrize("form", GROUPS)
def test_a_task_group_is_retried_before_a_step_in_finally(orders, shop, form):
    fail = failing_once()

    @orders.handler
    async def fulfil(job):
        guard = functools.partial(unlocking, shop, job)
        await GROUPS[form](fail, guard, shop.step(job, "ship", hangs=True))

    run = run_job(orders, None)
    assert (run.state, run.failures, shop.effects) == ("done", {}, ["ship", "unlock"])
    assert list(map(str, run.errors)) == ["503"]


@pytest.mark.parametrize(
    ("error", "unlocks", "tries"),
    [(ValueError, True, 3), (trilog.PermanentError, True, 1), (ValueError, False, 1)],
)
def test_a_handler_can_go_on_from_the_error_of_a_task_group(orders, shop, error, unlocks, tries):
    calls = []

    async def fail():
        await asyncio.sleep(0.01)
        raise error("no")

    @orders.handler
    async def fulfil(job):
        ship = job.step("ship", lambda _: calls.append(1) or asyncio.Event().wait())
        with contextlib.suppress(Exception):
            await beside(fail, unlocking(shop, job, ship) if unlocks else ship)
        await shop.step(job, "refund")

    run = run_job(orders, None)
    assert (run.state, list(run.failures), len(calls)) == ("done", ["ship"], tries)
    assert shop.effects == ["unlock"] * unlocks + ["refund"]


def test_a_timeout_repeats_no_final_failure_that_has_waited_for_a_retry(client, name, work, shop):
    queue, calls = client.workflow(name, timeout=1, backoff=0.01), []

    def decline(_):
        calls.append(1)
        raise trilog.PermanentError("no")

    @queue.handler
    async def fulfil(job):
        steps = [shop.step(job, "mail", busy=True), shop.step(job, "ship", hangs=True)]
        await asyncio.gather(job.step("charge", decline), *steps, return_exceptions=True)

    work(queue)
    queue.add(None).result(PATIENCE)
    assert (calls, sorted(shop.effects)) == ([1], ["mail", "ship"])


def test_a_failure_in_the_pool_of_a_step_does_not_block_that_step(orders, shop, monkeypatch):
    monkeypatch.setattr(thread_order, "SUSPECTED_LOSER_PATIENCE", 0.01)

    @orders.handler
    def fulfil(job):
        with ThreadPoolExecutor() as pool:
            job.step("all", lambda _: pool.submit(shop.step, job, "ship", busy=True).result())

    assert (run_job(orders, None, version=0).state, shop.effects) == ("done", ["ship"])


def test_a_failed_step_of_middleware_is_retried(orders, shop):
    @orders.middleware
    @contextlib.contextmanager
    def audit(job):
        shop.step(job, "audit", busy=True)
        yield

    orders.handler(lambda job: shop.step(job, "ship"))
    assert (run_job(orders, None).state, shop.effects) == ("done", ["audit", "ship"])


def test_a_retry_around_a_step_is_told_that_the_workflow_retries(orders, shop):
    @orders.handler
    def fulfil(job):
        for _ in range(2):
            with contextlib.suppress(Exception):
                shop.step(job, "declined")

    errors = run_job(orders, None).errors
    assert ["The worker retries steps itself" in str(one) for one in errors] == [True] * 3


def test_an_iterator_in_the_input_reaches_the_handler_unused():
    class Order(pydantic.BaseModel):
        items: Iterable[int]

    orders = trilog.Client("127.0.0.1:1").workflow("orders", input=Order)
    orders.handler(lambda job: list(job.data.items))
    assert run_job(orders, {"items": [1, 2]}).result == [1, 2]


def test_the_collector_can_close_a_step_in_another_context(orders):
    @orders.handler
    async def fulfil(job):
        await asyncio.create_task(job.step("parallel", lambda _: None))
        step = job.step("hang", lambda _: asyncio.Event().wait())
        contextvars.copy_context().run(step.send, None)
        step.close()

    assert run_job(orders, None).errors == []
