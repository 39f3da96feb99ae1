"""These tests check `replay_jobs`, and what `run_job` knows of workflows with a version."""

import asyncio
import contextlib
import dataclasses
import itertools
import threading

import pytest
from processes import PATIENCE, eventually, fails_with
from releases import Releases, mismatch_of, reaches

import trilog
from trilog._steps import uncalled_steps
from trilog.testing import (
    ReplayError,
    SentSignal,
    _replay_jobs,
    replay_jobs,
    replay_jobs_async,
    run_job,
)


@pytest.fixture
def local(form, monkeypatch):
    """Declares workflows whose client has no server."""
    monkeypatch.setattr(uncalled_steps, "PATIENCE", 0.05)
    return Releases(trilog.Client(), "orders", form)


def report_of(queue, handler=None):
    with pytest.raises(ReplayError) as caught:
        replay_jobs(queue, handler)
    return caught.value.report


def test_a_replay_predicts_the_jobs_that_a_release_holds(releases, caplog):
    async def first(job):
        await releases.step(job, "charge")
        if job.data == "refunded":
            await releases.step(job, "refund")
        await job.wait_for("go")

    async def second(job):
        await releases.step(job, "charge")
        if job.data == "broken":
            raise KeyError("address")
        if job.data == "waived":
            job.waive("go")
            try:
                await releases.step(job, "ship")
            finally:
                await releases.step(job, "mail")
        await job.wait_for("go")

    queue = releases.deploy(first, 1)
    ways = ("plain", "refunded", "broken", "waived")
    jobs = [reaches(queue.add(way, id=way), "suspended") for way in ways]
    releases.stop()
    queue.add("plain", id="new")
    eventually(lambda: queue.counts().ready == 1)
    releases.effects.clear()
    before = [job.timeline() for job in jobs]
    caplog.clear()

    assert [job.outcome for job in replay_jobs(queue).jobs] == ["continues"] * 5
    report = report_of(releases.declare(first, 2), releases.form(second))
    assert [(j.id, j.version, j.outcome, j.next_calls, j.uncalled) for j in report.jobs] == [
        ("plain", 1, "continues", ["go"], []),
        ("refunded", 1, "held", ["go"], ["refund"]),
        ("broken", 1, "throws", [], ["go"]),
        ("waived", 1, "continues", ["ship"], []),
        ("new", 2, "continues", ["charge"], []),
    ]
    assert isinstance(report.jobs[2].error, KeyError)
    [warning] = report.warnings
    assert f"Job {jobs[3].address} has stored wait 'go', which this handler skips" in warning
    assert (releases.effects, [job.timeline() for job in jobs]) == ([], before)
    assert "failed in attempt" not in caplog.text

    releases.deploy(second, 2)
    queue.retry(id="refunded")
    assert mismatch_of(jobs[1])["reason"] == str(report.jobs[1].error)


def test_a_replay_ignores_the_finally_blocks_that_its_hold_starts(releases):
    async def first(job):
        await releases.step(job, "charge")
        await releases.step(job, "mail")
        await job.wait_for("go")

    async def second(job):
        try:
            await releases.step(job, "bill")
        finally:
            job.waive("go")
            await releases.step(job, "mail")

    reaches(releases.deploy(first, 1).add(None), "suspended")
    [job] = report_of(releases.declare(second, 2)).jobs
    assert (job.next_calls, job.uncalled) == (["bill"], ["charge", "mail", "go"])


def test_a_replay_gets_what_a_worker_gets(client, releases, work):
    parts, seen = client.workflow(f"{releases.name}-parts"), []
    parts.handler(lambda job: job.data * 2)
    work(parts)

    async def handle(job):
        if not job.restarts:
            await job.restart({"month": 2})
        signal = await job.wait_for("paid")
        silence = await job.wait_for("cancel", timeout=0)
        children = await job.children("parts", [parts.child(2)])
        try:
            await releases.step(job, "mail", trilog.PermanentError("bounced"))
        except trilog.StepError as error:
            failure = error.message, error.may_have_succeeded
        own = job.data, job.idempotency_key, job.key, job.headers, job.enqueued_at, job.parent
        seen.append((*own, signal, silence, children, failure))
        await job.wait_for("end")

    queue = releases.deploy(handle, 1)
    job = queue.add(None, key="ada", headers={"tenant": "a"})
    job.signal("paid", 5)
    eventually(lambda: seen)
    reaches(job, "suspended")
    assert asyncio.run(replay_jobs_async(queue)).jobs[0].next_calls == ["end"]
    assert len(seen) == 2 and seen[0] == seen[1]


def test_a_replay_reports_lower_versions_and_warns_before_an_adoption(releases):
    async def handle(job):
        if job.data == "nested":
            await job.step("outer", lambda _: releases.step(job, "inner"))
        elif job.data == "cursor":
            await job.save("page", 1)
        elif job.data == "dead":
            raise trilog.PermanentError("declined")
        await job.wait_for("go")

    _, jobs = releases.begin(handle, 0, "nested", "cursor", "dead")
    for job, state in zip(jobs, ("suspended", "suspended", "dead"), strict=True):
        reaches(job, state)
    with fails_with("invalid_argument", "not a queue"):
        replay_jobs(releases.name)
    report = replay_jobs(releases.declare(handle, 1))
    assert [job.outcome for job in report.jobs] == ["continues", "continues", "throws"]
    assert len(report.warnings) == 2
    assert all(text in " ".join(report.warnings) for text in ("calling 'inner'", "cursor 'page'"))

    reaches(releases.deploy(handle, 2).add("plain"), "suspended")
    with fails_with("invalid_argument", r"1 of 4 unfinished jobs .*\n.*\(postponed\).* version 2"):
        replay_jobs(releases.declare(handle, 1))


def test_a_replay_runs_no_step_of_middleware(client, name):
    queue, effects = client.workflow(name, version=1), []
    queue.handler(lambda job: None)
    queue.middleware(lambda job: contextlib.nullcontext(job.step("audit", effects.append)))
    queue.add(None)
    eventually(lambda: queue.counts().ready)
    assert (replay_jobs(queue).jobs[0].next_calls, effects) == (["audit"], [])


def test_a_replay_runs_no_step_after_it_has_met_a_new_default(client, name):
    @dataclasses.dataclass
    class Mail:
        language: str = "en"

    queue, effects = client.queue(name, input=Mail), []
    queue.handler(lambda job: job.step("send", effects.append))
    client.queue(name).add({})
    eventually(lambda: queue.counts().ready)
    assert (replay_jobs(queue).jobs[0].next_calls, effects) == (["send"], [])


def test_a_local_run_calls_a_handler_without_steps_once():
    queue, calls = trilog.Client().queue("mail"), []
    queue.handler(calls.append)
    assert (run_job(queue, None).state, len(calls)) == ("done", 1)


def test_a_replay_gives_up_a_handler_that_hangs(client, name, monkeypatch):
    monkeypatch.setattr(_replay_jobs, "_STALL_SECONDS", 0.01)
    queue, may_end = client.workflow(name, version=1), threading.Event()
    queue.add(None)
    eventually(lambda: queue.counts().ready)

    async def hang(_):
        await asyncio.Event().wait()

    for handler in (hang, lambda _: may_end.wait(PATIENCE)):
        assert report_of(queue, handler).jobs[0].error.code == "deadline_exceeded"
    may_end.set()


def test_a_local_run_has_versions_waivers_restarts_and_signal_ids(local):
    keys = set()

    async def handle(job):
        await job.step("bill", lambda step: keys.add(step.idempotency_key))
        signal = await job.wait_for("paid")
        job.send("receipts", [job.data, job.version, job.waive("old"), signal.value])
        await job.restart(job.data + 1)

    queue = local.declare(handle, 2)
    signals = [SentSignal("paid", id, id) for id in "aab"]
    run = run_job(queue, 0, version=1, steps={"old": None}, signals=signals)
    assert (run.state, run.restarts, run.steps) == ("suspended", [1, 2], {"bill": None})
    assert [one.value for one in run.messages] == [[0, 1, True, "a"], [1, 2, False, "b"]]
    assert len(keys) == 3
    run = run_job(queue, 0, signals=[trilog.Signal("paid")] * 5, max_restarts=3)
    assert (run.state, run.restarts) == ("suspended", [1, 2, 3])
    with fails_with("invalid_argument", "option version"):
        run_job(queue, 0, version=3)


def test_a_local_run_sends_the_messages_of_its_ending(local):
    async def handle(job):
        def register(step):
            step.send_at_end("removals", "box" * job.data["size"])
            step.send_at_end("removals", "lock", if_dead=True)

        await job.step("register", register)
        if job.data["end"] == "dead":
            raise trilog.PermanentError("declined")
        if job.data["end"] == "suspended":
            await job.wait_for("go")

    queue = local.declare(handle, 1)
    expected = {"done": (["box", "lock"], []), "dead": (["lock"], ["box"])}
    for end, lists in {**expected, "suspended": ([], ["box", "lock"])}.items():
        run = run_job(queue, {"end": end, "size": 1})
        values = tuple([one.value for one in of] for of in (run.messages, run.end_messages))
        assert (run.state, values) == (end, lists)
    assert "65,536 bytes" in str(run_job(queue, {"end": "done", "size": 30_000}).errors[0])


@pytest.mark.parametrize("ending", ["returns", "waits", "restarts"])
def test_a_local_run_refuses_a_handler_whose_replay_takes_another_path(local, ending):
    numbers = itertools.count()

    async def handle(job):
        if not job.restarts:
            await local.step(job, f"charge {next(numbers)}")
            if ending != "returns":
                await (job.sleep("rest", 1) if ending == "waits" else job.restart(None))

    with fails_with("invalid_argument", "step 'charge 0'.* A worker would hold this job"):
        run_job(local.declare(handle, 1), None)
    assert local.effects == ["charge 0"]


def test_a_local_run_applies_the_timeout_of_a_step():
    queue = trilog.Client().workflow("orders", version=1, retries=1)

    @queue.handler
    async def handle(job):
        with contextlib.suppress(trilog.StepError):
            await job.step("ask", lambda _: asyncio.Event().wait(), timeout=0.001)

    run = run_job(queue, None)
    assert (run.state, [type(error) for error in run.errors]) == ("done", [TimeoutError])
    assert run.failures["ask"].may_have_succeeded


@pytest.mark.parametrize("version", [0, 1])
@pytest.mark.parametrize("error", [TimeoutError("slow"), trilog.PermanentError("declined")])
def test_a_given_failure_may_have_succeeded_whenever_a_raised_one_may_have(version, error):
    workflow = trilog.Client("127.0.0.1:1").queue("trips", retries=1)

    def book(_):
        raise error

    @workflow.handler
    def plan(job):
        try:
            job.step("book", book)
        except trilog.StepError as failure:
            return failure.may_have_succeeded

    given = run_job(workflow, 1, version=version, failures={"book": error})
    assert given.result is run_job(workflow, 1, version=version).result
