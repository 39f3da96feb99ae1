"""Tests `trilog.testing` and its fixtures. The shared scenarios check the rules of `run_job`."""

import asyncio
import os
import re
from dataclasses import dataclass
from datetime import datetime, timedelta

import pytest
from processes import BINARY, eventually, fails_with, run_trilog

import trilog
from trilog.testing import SentMessage, Server, Wait, run_job, run_job_async

pytest_plugins = ["trilog.testing.plugin"]

DAY = 86_400
#: A fixture must replace both the address and the login.
LOGIN = {"bootstrap": "127.0.0.1:1", "user": "ann", "password": "secret", "timeout": 20}
client = trilog.Client(**LOGIN)


@dataclass
class Parcel:
    item: str


orders = client.queue("orders", input=list[str], output=list[Parcel], backoff=DAY)
packing = trilog.AsyncClient(**LOGIN).queue("packing", input=str, output=Parcel)
mail = client.queue("mail")


@orders.handler
def ship(job):
    job.progress("begun")
    job.step("charge", lambda _: job.send("mail", {"paid": len(job.data)}, key="k", delay=DAY))
    if job.wait_for("approved", timeout=7 * DAY) is None:
        raise trilog.PermanentError("not approved")
    return [child.result for child in job.children("pack", map(packing.child, job.data))]


@packing.handler
async def pack(job):
    await job.sleep("dry", DAY)
    return Parcel(job.data)


@pytest.fixture(autouse=True)
def _binary(monkeypatch):
    monkeypatch.setenv("TRILOG_BINARY", BINARY)


def test_a_job_runs_with_its_children_without_a_server(trilog_run):
    approval = [trilog.Signal("approved")]
    run = trilog_run(orders, ["tea"], signals=approval)
    assert (run.state, run.result, run.steps) == ("done", [Parcel("tea")], {"charge": None})
    assert run.waits == [Wait("approved", 7 * DAY), Wait("pack", None)]
    assert run.messages == [SentMessage("mail", {"paid": 1}, "k", {}, {"delay_seconds": DAY})]
    assert run.progress == ["begun"] * 3
    [child] = run.children
    assert (child.queue, child.data, child.waits) == ("packing", "tea", [Wait("dry", DAY)])
    assert asyncio.run(run_job_async(orders, ["tea"], signals=approval)).result == run.result
    assert not packing._definition.is_created

    replaced = {"packing": lambda job: Parcel("any")}
    run = trilog_run(orders, ["tea"], signals=approval, steps={"charge": 1}, children=replaced)
    assert (run.result, run.messages) == ([Parcel("any")], [])

    with fails_with("invalid_argument", "names of queues"):
        trilog_run(orders, ["tea"], children={packing: replaced["packing"]})

    run = trilog_run(orders, ["tea"])
    assert (run.state, len(run.messages)) == ("dead", 1)
    assert [repr(error) for error in run.errors] == ["PermanentError('not approved')"]


def test_a_job_that_cannot_end_does_not_block_the_test(trilog_run):
    def run(handler, **options):
        queue = client.queue("any")
        queue.handler(handler)
        return trilog_run(queue, None, **options)

    def release(job):
        raise trilog.Release

    assert run(lambda job: job.wait_for("go")).state == "suspended"
    assert len(run(lambda job: 1 / 0).errors) == 13
    endless = run(lambda job: [job.step(str(at), lambda _: 1) for at in range(2_000)])
    assert endless.state == "dead" and "at most 1,000 steps" in str(endless.errors[0])
    with pytest.raises(pytest.fail.Exception):
        run(lambda job: pytest.fail("for the test"))
    with fails_with("invalid_argument", "not ended after 10,000 runs"):
        run(release)
    with fails_with("invalid_argument", "queue mail: it has no handler"):
        run(lambda job: job.children("all", [mail.child(1)]))
    with fails_with("invalid_argument", "option signal: it is unknown"):
        run(release, signal="go")
    with fails_with("invalid_argument", "has no handler"):
        trilog_run(mail, None)
    with fails_with("invalid_argument", "with this input"):
        trilog_run(orders, "tea")


def test_children_have_the_limits_of_a_server(trilog_run):
    parent, child = client.queue("parent", retries=0), client.queue("child")
    child.handler(lambda job: "x" * 50_000)

    @parent.handler
    def divide(job):
        count, size, steps = job.data
        outcomes = job.children("all", [child.child("x" * size)] * count)
        for at in range(steps):
            job.step(str(at), lambda _: "x" * 60_000)
        return [(one.omitted, len(one.result or "")) for one in outcomes]

    assert trilog_run(parent, [10, 1, 2]).result == [[False, 50_000]] * 10
    assert trilog_run(parent, [10, 1, 3]).state == "done"
    for data, reason in [
        ([1_001, 1, 0], "children of 'all': the limit is 1,000"),
        ([100, 4_000, 0], "children of 'all': they have at least 403,600 bytes"),
    ]:
        run = trilog_run(parent, data)
        assert run.state == "dead" and reason in str(run.errors[0])


def test_the_runs_of_an_async_handler_share_one_event_loop(trilog_run):
    queue, loops = client.queue("any"), []

    @queue.handler
    async def nap(job):
        loops.append(asyncio.get_running_loop())
        await job.sleep("nap", DAY)

    async def inside_a_loop():
        trilog_run(queue, None)

    trilog_run(queue, None)
    assert loops == [loops[0]] * 3 and loops[0].is_closed()
    with fails_with("invalid_argument", "Await run_job_async"):
        asyncio.run(inside_a_loop())


def test_a_server_runs_the_declared_queues_and_ends_their_delays(trilog_server):
    server = trilog_server
    assert os.environ["TRILOG_BOOTSTRAP"] == server.address
    mail.counts()
    late, approved = orders.add(["tea"]), orders.add(["rice"])
    approved.signal("approved")
    with fails_with("deadline_exceeded", "orders has 2 ready jobs and no worker"):
        server.idle(timeout=0)
    with fails_with("no_such_group"):
        server.idle("order")
    server.work(orders, packing)
    server.idle()
    assert (orders.counts().suspended, mail.counts().delayed) == (2, 2)
    assert server.end_delays(packing) == 1
    server.idle()
    assert (late.status().state, approved.status().result) == ("suspended", [Parcel("rice")])
    assert server.end_delays() == 3
    server.idle(orders)
    assert (late.status().error.message, mail.counts().ready) == ("not approved", 2)


def test_a_later_server_is_empty_and_gets_the_same_queues():
    with Server():
        assert orders.counts().completed == 0
        assert not packing._definition.is_created
    assert "TRILOG_BOOTSTRAP" not in os.environ
    with fails_with("unavailable", "127.0.0.1:1"):
        trilog.Client("127.0.0.1:1", timeout=0).queue("orders").counts()


def test_a_server_that_cannot_start_says_why(tmp_path):
    with fails_with("unavailable", "set TRILOG_BINARY"), Server(command=tmp_path / "missing"):
        pass
    with fails_with("unavailable", "server: [^{]*--colour"), Server(flags=["--colour"]):
        pass


def test_a_handler_resumes_from_a_given_cursor(trilog_run):
    queue = client.queue("any")

    def resume(job):
        page = job.saved("page")
        job.save("page", page + 1)
        return page

    queue.handler(lambda job: job.step("pages", lambda _: resume(job)))
    run = trilog_run(queue, None, cursors={"page": 7})
    assert (run.result, run.steps) == (7, {"page": 8, "pages": 7})


def test_a_test_finds_the_jobs_that_its_application_has_added(trilog_server):
    hooks = client.queue("hooks", history=True, retries=1, backoff=0)

    @hooks.handler
    def call(job):
        if job.attempt == 1:
            raise TimeoutError("no response")
        return 200

    hooks.add({"name": "Müller"}, id="order-42", key="shop")
    mail.add("welcome", id="order-43")
    # Unlike a queue, a group on another topic stores nothing about its finished jobs.
    run_trilog("topic", "create", "clicks")
    run_trilog("group", "set", "audit", "--topic", "clicks")
    trilog_server.work(hooks)
    trilog_server.idle(hooks)
    [job] = hooks.search(text="MÜLLER", since=timedelta(hours=1), until=None).jobs
    assert (job.id, job.state, job.key) == ("order-42", "done", "shop")
    assert (job.data, job.result, job.time) == ({"name": "Müller"}, 200, job.ended_at)
    assert "no response" in job.errors[0].message
    assert hooks.search(until=datetime.now() - timedelta(hours=1)).jobs == []

    found, kinds, after = [], [], None
    while (page := client.search_jobs(id_prefix="order-4", limit=1, after=after)).next:
        found, kinds, after = found + page.jobs, kinds + page.omissions, page.next
    assert sorted(job.queue for job in found + page.jobs) == ["hooks", "mail"]
    assert [(one.queue, one.kind) for one in kinds + page.omissions] == [("audit", "no_history")]

    async def search():
        async with trilog.AsyncClient(**LOGIN) as other:
            return await other.search_jobs(key="shop"), await other.queue("mail").search()

    assert [page.jobs[0].id for page in asyncio.run(search())] == ["order-42", "order-43"]
    with fails_with("invalid_argument", "neither a datetime"):
        hooks.search(since=1)
    with fails_with("invalid_argument", "not the value of next"):
        client.search_jobs(after="x" * 20_000)


def test_a_test_reads_the_history_of_a_job(trilog_server):
    orders = client.queue("orders", history=True, backoff=0)

    @orders.handler
    def charge(job):
        total = job.step("add", lambda step: job.data["order"] + 1)
        job.log("attempt", job.attempt)
        if job.attempt == 1:
            raise TimeoutError("no response")
        return total

    orders.add({"order": 42}, id="order-42")
    trilog_server.work(orders)
    trilog_server.idle(orders)
    history = orders.job(id="order-42").history()
    assert (history.state, history.data, history.result) == ("done", {"order": 42}, 43)
    assert [(step["name"], step["value"]) for step in history.steps] == [("add", 43)]
    [step] = history.timeline.steps
    assert (step.name, step.kind, step.value, step.error) == ("add", "step", 43, None)
    assert step.started_at <= step.ended_at
    assert ["no response" in error.message for error in history.errors] == [True]
    # A worker sends its lines apart from its outcomes, so `idle` does not wait for them.
    eventually(lambda: len(orders.job(id="order-42").history().lines) >= 2)
    history = orders.job(id="order-42").history()
    assert [line.attempt for line in history.lines] == [1, 2]

    async def read():
        async with trilog.AsyncClient(**LOGIN) as other:
            return await other.queue("orders").job(history.address).history()

    assert asyncio.run(read()) == history
    with fails_with("no_such_job", "order-4"):
        orders.job(id="order-4").history()


@pytest.mark.parametrize(("count", "size"), [(30, 20_000), (900, 14_000)])
def test_received_signals_count_towards_the_record(count, size):
    chat = client.workflow("chat", version=1)
    stored = trilog.Signal("message", "y" * size)

    @chat.handler
    def listen(job):
        for at in range(count - 30):
            job.step(f"step {at}", lambda _: None)
        for at in range(30):
            job.wait_for(f"message {at}", signals=["message"])

    ended = run_job(chat, None, signals=[stored] * 30)
    assert ended.state == "dead"
    assert re.search(r"received signals, .* 524,288 bytes .* job\.restart", str(ended.errors[0]))


def test_a_parent_gets_every_result_in_many_calls_for_children():
    agent, tool = client.workflow("agent", version=1), client.workflow("tool", version=1)
    tool.handler(lambda _: "x" * 50_000)
    agent.handler(
        lambda job: [job.children(f"turn {at}", [tool.child(1)])[0].result[0] for at in range(10)]
    )
    assert run_job(agent, None).result == ["x"] * 10
