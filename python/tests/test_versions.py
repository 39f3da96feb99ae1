"""These tests run the jobs of a workflow under later and earlier releases of its code."""

import asyncio
import contextlib
import threading

import pytest
from processes import PATIENCE, eventually, fails_with
from releases import Releases, mismatch_of, passing, reaches

import trilog
from trilog._steps import uncalled_steps
from trilog.testing import ReplayError, replay_jobs

DECLINED = trilog.PermanentError("declined")


def order(releases, *names):
    async def handle(job):
        for name in names:
            await (job.wait_for(name) if name.startswith("go") else releases.step(job, name))
        return job.version

    return handle


def test_a_job_keeps_its_version_and_a_lower_one_does_not_receive_it(releases):
    queue = releases.deploy(order(releases, "charge", "go", "go on"), 1)
    old = reaches(queue.add(None), "suspended")
    releases.deploy(order(releases, "charge", "go", "pack", "go on"), 2)
    old.signal("go")
    eventually(lambda: old.timeline()["steps"][-1]["name"] == "go on")
    lifetime = old.timeline()["lifetime"]
    assert (lifetime["version"], lifetime["highest_version"]) == (1, 2)

    releases.deploy(order(releases, "ship"), 1)
    old.signal("go on")
    assert queue.add(None).result(PATIENCE) == 1
    assert not old.status().ended
    releases.deploy(order(releases, "charge", "go", "pack", "go on"), 3)
    assert old.result(PATIENCE) == 1
    assert releases.effects == ["charge", "pack", "ship"]


def test_a_release_that_has_only_replayed_a_job_can_be_rolled_back(releases):
    queue = releases.deploy(order(releases, "charge", "go"), 1)
    job = reaches(queue.add(None), "suspended")
    releases.deploy(order(releases, "screen", "charge", "go"), 2, retries=0)
    job.signal("go")
    mismatch = mismatch_of(job)
    assert mismatch["held"] and "step 'charge'" in mismatch["reason"]
    assert "job.waive('charge')" in mismatch["reason"]
    assert job.timeline()["lifetime"]["highest_version"] == 1
    releases.deploy(order(releases, "charge", "go"), 1)
    queue.retry(state="delayed")
    assert job.result(PATIENCE) == 1
    assert releases.effects == ["charge"]


def test_no_way_of_going_on_passes_an_uncalled_entry(releases, caplog):
    async def first(job):
        await releases.step(job, "refund")
        await job.wait_for("go", signals=["go", "cancel"])

    async def with_later_wait(job):
        await first(job)
        await job.wait_for("end")

    async def second(job):
        match job.data:
            case "finally":
                try:
                    await releases.step(job, "ship")
                finally:
                    await first(job)
                    await releases.step(job, "mail")
            case "swallows":
                with contextlib.suppress(BaseException):
                    await releases.step(job, "ship")
                await first(job)
            case "open wait":
                await releases.step(job, "refund")
                await releases.step(job, "ship")
            case "signal":
                await releases.step(job, "refund")
                await job.wait_for("go")
                await releases.step(job, "ship")
            case "waits":
                await job.sleep("rest", 0)
            case "restarts":
                await job.restart("returns")
            case "dies":
                raise DECLINED

    reasons = {
        **dict.fromkeys(("finally", "swallows", "waits", "restarts", "returns"), "step 'refund'"),
        "open wait": "wait 'go'",
        "signal": "signal 'cancel' has ended its wait 'go'",
        "dies": "fails before it has replayed 'refund'",
    }
    queue = releases.deploy(with_later_wait, 1)
    jobs = {way: reaches(queue.add(way), "suspended") for way in reasons}
    for way, job in jobs.items():
        if way != "open wait":
            job.signal("cancel" if way == "signal" else "go")
            eventually(lambda job=job: job.timeline()["steps"][-1]["name"] == "end")
    releases.effects.clear()
    releases.deploy(second, 2, retries=0)
    queue.retry(state="suspended")
    for way, job in jobs.items():
        mismatch = mismatch_of(job)
        assert mismatch["held"] and reasons[way] in mismatch["reason"], way
    assert releases.effects == []
    assert "is held, and will be tried every minute" in caplog.text
    assert "will not be retried" not in caplog.text


def test_a_waiver_exempts_an_entry_and_tells_whether_the_job_has_it(releases):
    async def second(job):
        waived = [job.waive(name) for name in ("receipt", "go", "other")]
        await releases.step(job, "ship")
        await releases.step(job, "receipt")
        return waived

    queue = releases.deploy(order(releases, "receipt", "go"), 1)
    job = reaches(queue.add(None), "suspended")
    releases.deploy(second, 2)
    queue.retry(state="suspended")
    assert job.result(PATIENCE) == [True, True, False]
    assert releases.effects == ["receipt", "ship"]


def test_a_job_without_a_version_keeps_its_rules_after_an_adoption(releases):
    async def first(job):
        await releases.step(job, "receipt")
        with contextlib.suppress(trilog.StepError):
            await releases.step(job, "check", DECLINED if job.data else None)
        await job.wait_for("go")

    async def second(job):
        job.waive("go")
        await job.save("phase", 1)
        await job.step("outer", lambda _: releases.step(job, "inner"))
        return job.version

    queue, jobs = releases.begin(first, 0, False, True)
    plain, failed = (reaches(job, "suspended") for job in jobs)
    releases.deploy(second, 1)
    queue.retry(state="suspended")
    assert plain.result(PATIENCE) == 0
    mismatch = mismatch_of(failed)
    assert mismatch["held"] and "branch on job.waive('check')" in mismatch["reason"]


@pytest.mark.parametrize("has_wait_ended", [False, True])
def test_a_job_whose_caught_failure_was_never_stored_does_not_ship(releases, has_wait_ended):
    async def refunded(job):
        await releases.step(job, "refund")
        await job.wait_for("go")
        if has_wait_ended:
            raise trilog.Release(delay=3600)

    def fulfilment(is_mended):
        async def handle(job):
            is_reserved = not (is_mended and job.waive("refund"))
            if is_reserved:
                await releases.step(job, "reserve")
            await job.wait_for("go")
            if is_reserved:
                await releases.step(job, "ship")

        return handle

    queue, [job] = releases.begin(refunded, 0, None)
    reaches(job, "suspended")
    if has_wait_ended:
        job.signal("go")
        reaches(job, "delayed")
    releases.deploy(fulfilment(is_mended=False), 1, retries=0)
    queue.retry(address=job.address) if has_wait_ended else job.signal("go")
    mismatch = mismatch_of(job)
    assert mismatch["held"] and "has reached wait 'go'" in mismatch["reason"]
    releases.deploy(fulfilment(is_mended=True), 1)
    queue.retry(address=job.address)
    job.result(PATIENCE)
    assert releases.effects == ["refund"]


@pytest.mark.parametrize("version", [0, 1])
def test_a_run_that_awaits_its_verdict_occupies_no_slot(releases, version, monkeypatch):
    async def first(job):
        with contextlib.suppress(trilog.StepError):
            await releases.step(job, "receipt", DECLINED)
        await job.wait_for("go")

    queue, jobs = releases.begin(first, version, None, None, None)
    stopped = [reaches(job, "suspended") for job in jobs]
    monkeypatch.setattr(uncalled_steps, "PATIENCE", 10 * PATIENCE)
    releases.deploy(order(releases, "ship"), 1)
    queue.retry(state="suspended")
    for job in stopped:
        reaches(job, "running")
    queue.add(None).result(PATIENCE)
    assert releases.effects == ["receipt"] * 3 + ["ship"]


def test_a_run_regains_a_slot_before_it_starts_a_step(client, name, work, monkeypatch):
    monkeypatch.setattr(uncalled_steps, "PATIENCE", 10 * PATIENCE)
    queue, events = client.workflow(name, version=1), []
    query, other_may_end = threading.Event(), threading.Event()

    @queue.handler
    async def handle(job):
        async def slow_branch():
            if job.data == "slow" and events:
                await passing(job, query)
            await job.step("stored", lambda _: None)
            await job.wait_for("go")
            events.append("replayed")

        if job.data == "other":
            events.append("other begins")
            await passing(job, other_may_end)
            return events.append("other ends")
        if not events:
            return await slow_branch()
        await asyncio.gather(slow_branch(), job.step("new", lambda _: events.append("new")))

    work(queue)
    slow = reaches(queue.add("slow"), "suspended")
    events.append("released")
    slow.signal("go")
    reaches(slow, "running")
    queue.add("other")
    eventually(lambda: "other begins" in events)
    query.set()
    # A request to the server lets the slow run go as far as it can.
    slow.timeline()
    other_may_end.set()
    slow.result(PATIENCE)
    assert events.index("other ends") < events.index("new")


def test_a_stored_failure_does_not_cancel_a_task_before_its_stored_steps(client, name, work):
    queue = client.workflow(name, version=1)

    @queue.handler
    async def handle(job):
        async def slow_branch():
            await asyncio.sleep(0.05)
            await job.step("pack", lambda _: packed.set())

        async def check(_):
            await packed.wait()
            raise DECLINED

        packed, failed = asyncio.Event(), None
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(slow_branch())
                group.create_task(job.step("check", check))
        except Exception as errors:
            failed = errors.exceptions[0].step
        await job.sleep("rest", 0.01)
        return await job.step("refund", lambda _: failed)

    work(queue)
    assert queue.add(None).result(PATIENCE) == "check"


def test_the_winner_of_a_race_does_not_cancel_a_task_before_its_stored_steps(client, name, work):
    queue = client.workflow(name, version=1)

    @queue.handler
    async def handle(job):
        async def loser():
            await asyncio.sleep(0.05)
            await job.step("quote", lambda _: None)
            quoted.set()
            await asyncio.Event().wait()

        quoted = asyncio.Event()
        tasks = [loser(), job.step("winner", lambda _: quoted.wait())]
        tasks = list(map(asyncio.create_task, tasks))
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        tasks[0].cancel()
        await job.sleep("rest", 0.01)
        return await job.step("book", lambda _: "booked")

    work(queue)
    assert queue.add(None).result(PATIENCE) == "booked"


@pytest.mark.parametrize("is_stored", [True, False])
def test_a_replay_lets_a_new_task_begin_before_its_handler_cancels_it(
    client, name, work, is_stored
):
    queue = client.workflow(name, version=1)

    @queue.handler
    async def handle(job):
        async def notify(_):
            began.set()
            if not is_stored:
                await asyncio.Event().wait()

        began = asyncio.Event()
        task = asyncio.create_task(job.step("notify", notify))
        await job.step("answer", lambda _: task if is_stored else began.wait())
        task.cancel()
        await asyncio.wait([task])
        await job.wait_for("go")

    work(queue)
    job = reaches(queue.add(None), "suspended")
    assert [one.uncalled for one in replay_jobs(queue).jobs] == [[]]
    job.signal("go")
    job.result(PATIENCE)


def test_a_handler_with_parallel_tasks_must_call_its_cancelled_steps(client, name, work):
    async def first(job):
        began = asyncio.Event()
        await asyncio.gather(job.step("reserve", lambda _: None))
        check = asyncio.create_task(job.step("check", lambda _: began.set() or asyncio.sleep(600)))
        await began.wait()
        check.cancel()
        await asyncio.wait([check])
        await job.step("refund", refund)

    def refund(_):
        raise trilog.Release(delay=600)

    async def second(job):
        await asyncio.gather(job.step("reserve", lambda _: None))
        await job.step("ship", lambda _: None)

    queue = client.workflow(name, version=1)
    queue.handler(first)
    work(queue)
    reaches(queue.add(None), "delayed")
    with pytest.raises(ReplayError, match=r"held.*step 'check'"):
        replay_jobs(queue, second)


def test_a_timeout_holds_a_job_whose_calls_are_held_back(releases, monkeypatch):
    monkeypatch.setattr(uncalled_steps, "PATIENCE", 600)
    queue = releases.deploy(order(releases, "charge", "go"), 1)
    job = reaches(queue.add(None), "suspended")
    releases.deploy(order(releases, "screen"), 2, timeout=1)
    job.signal("go")
    assert "job.waive('charge')" in mismatch_of(job)["reason"]


def test_what_would_let_a_replay_skip_steps_is_refused(releases):
    async def handle(job):
        async def pages(_):
            await job.save("page", job.saved("page", 0) + 1)
            return job.saved("page")

        with contextlib.suppress(Exception):
            match job.data:
                case "nested":
                    await job.step("outer", lambda _: releases.step(job, "inner"))
                case "read":
                    job.saved("page")
                case "save":
                    await job.save("page", 1)
                case "name":
                    await job.step("pages", pages)
        value = await job.step("pages", pages)
        await releases.step(job, job.data)
        return value

    queue = releases.deploy(handle, 1, retries=0)
    reasons = {
        "nested": "inside another step",
        "read": "Cannot read cursor 'page': outside a step",
        "save": "Cannot save cursor 'page': outside a step",
        "name": "has used this name already",
    }
    for way, reason in reasons.items():
        with fails_with("job_failed", reason):
            queue.add(way).result(PATIENCE)
    assert queue.add("right").result(PATIENCE) == 1
    assert releases.effects == ["right"]


def test_a_loop_that_repeats_a_name_behind_a_cursor_is_reported(releases, caplog):
    async def handle(job):
        for page in range(job.saved("page", 0), 2):
            await releases.step(job, "fetch")
            await job.save("page", page + 1)
            await job.wait_for(f"go {page}")

    _, [job] = releases.begin(handle, 0, None)
    reaches(job, "suspended").signal("go 0")
    eventually(lambda: "right after replaying step 'fetch'" in caplog.text)


@pytest.mark.parametrize("version", [0, 1])
@pytest.mark.parametrize("way", ["first completed", "left running", "cancel", "cancel and await"])
def test_a_raced_wait_is_reported_before_another_step(client, name, way, version, caplog):
    releases = Releases(client, name, lambda handler: handler)

    async def handle(job):
        wait = asyncio.create_task(job.wait_for("stop"))
        step = asyncio.create_task(job.step("work", lambda _: asyncio.sleep(0.01)))
        if way.startswith("cancel"):
            await step
        else:
            await asyncio.wait([wait, step], return_when=asyncio.FIRST_COMPLETED)
        if way != "left running":
            wait.cancel()
        if way == "cancel and await":
            await asyncio.wait([wait])
        await releases.step(job, "act")

    try:
        _, [job] = releases.begin(handle, version, None, retries=1)
        if version == 0:
            eventually(lambda: releases.effects)
            assert "has wait 'stop' in a race" in caplog.text
        else:
            with fails_with("job_failed", "Cannot begin wait 'stop': it is in a race"):
                job.result(PATIENCE)
            assert releases.effects == []
    finally:
        releases.stop()


def test_a_version_is_a_positive_number():
    for declare in (trilog.Client().queue, trilog.AsyncClient().event("orders").subscription):
        for version in (0, True, 1.5, "1"):
            with fails_with("invalid_argument", "option version"):
                declare("mail", version=version)


def test_a_subscription_has_a_version(client, name, work):
    event = client.event(name)
    subscription = event.workflow("mail", version=3)
    subscription.handler(lambda job: job.step("send", lambda _: job.version))
    work(subscription)
    assert subscription.job(event.publish(None).address).result(PATIENCE) == 3
