"""These tests cover restarts, messages at the end, cancellations, timeouts and signal ids."""

import asyncio
import contextlib
import dataclasses
import threading

import pytest
from processes import PATIENCE, eventually, fails_with
from releases import add_without_version, blocking, mismatch_of, passing, reaches

import trilog


@pytest.fixture
def removals(client, name):
    return client.queue(f"{name}-removals")


def messages_of(queue):
    return sorted(job["message"].strip('"') for job in queue.list())


@dataclasses.dataclass
class Month:
    number: int


def test_a_restart_begins_the_job_again_with_new_keys(releases, removals):
    keys = []

    async def handle(job):
        await job.step("bill", lambda step: keys.append(step.idempotency_key))
        await job.wait_for("go")
        if job.data.number == 2:
            return [job.id, job.restarts, job.version]
        job.send(removals, f"month {job.data.number}")
        await job.restart(Month(job.data.number + 1))

    job = releases.deploy(handle, 1, input=Month).add(Month(0), id="ada")
    job.signal("go", id="first")
    eventually(lambda: len(keys) == 2)
    lifetime = reaches(job, "suspended").timeline()["lifetime"]
    assert (lifetime["restarts"], lifetime["state"]) == (1, {"number": 1})
    releases.deploy(handle, 2, input=Month)
    assert all(job.signal("go", id=id) for id in ("first", "second", "third"))
    assert job.result(PATIENCE) == ["ada", 2, 2]
    assert len(set(keys)) == len(keys) == 3
    eventually(lambda: messages_of(removals) == ["month 0", "month 1"])


def test_a_restart_may_have_no_state(releases):
    async def handle(job):
        return job.restarts if job.data is None else await job.restart(None)

    assert releases.deploy(handle, 1).add("first").result(PATIENCE) == 1


def test_a_state_is_checked_before_and_after_its_restart(releases):
    async def handle(job):
        if job.restarts:
            await job.wait_for("go")
        with contextlib.suppress(Exception):
            await job.restart(Month(1) if job.data.number else {"number": "one"})
        await releases.step(job, "refund")

    queue = releases.deploy(handle, 1, input=Month, retries=0)
    with fails_with("job_failed", "Cannot restart the job with this state"):
        queue.add(Month(0)).result(PATIENCE)
    job = reaches(queue.add(Month(1)), "suspended")
    releases.deploy(handle, 2, input=str, invalid_input_grace=0)
    job.signal("go")
    mismatch = mismatch_of(job)
    assert mismatch["held"] and "Cannot use the input of the job" in mismatch["reason"]
    assert releases.effects == []


def test_messages_at_the_end_follow_the_way_in_which_a_job_ends(releases, removals):
    async def handle(job):
        def register(step):
            step.send_at_end(removals, f"{job.data} box")
            step.send_at_end(removals, f"{job.data} lock", if_dead=True, key="locks")

        await job.step("register", register)
        await job.wait_for("go")
        if job.data == "dead":
            raise trilog.PermanentError("declined")

    queue = releases.deploy(handle, 1)
    jobs = {way: reaches(queue.add(way, id=way), "suspended") for way in ("done", "dead", "gone")}
    assert jobs["done"].timeline()["lifetime"]["end_messages"] == [
        {"topic": removals.name, "if_dead": False},
        {"topic": removals.name, "if_dead": True},
    ]
    assert messages_of(removals) == []
    jobs["done"].signal("go")
    jobs["dead"].signal("go")
    queue.cancel(id="gone")
    expected = ["dead lock", "done box", "done lock", "gone box", "gone lock"]
    eventually(lambda: messages_of(removals) == expected)
    assert jobs["dead"].timeline()["lifetime"]["cleaned_up"]


@pytest.mark.parametrize("next_call", ["step", "wait"])
def test_a_cancellation_lets_the_running_step_be_stored(releases, removals, next_call):
    started, may_end = threading.Event(), threading.Event()

    async def handle(job):
        async def create(step):
            started.set()
            await passing(job, may_end)
            step.send_at_end(removals, "box")

        await job.step("create", create)
        await (releases.step(job, "publish") if next_call == "step" else job.wait_for("go"))

    queue = releases.deploy(handle, 1)
    job = queue.add(None, id="chat")
    assert started.wait(PATIENCE)
    assert queue.cancel(id="chat") == 1
    assert job.timeline()["lifetime"]["cancelling"]
    may_end.set()
    reaches(job, "cancelled")
    eventually(lambda: messages_of(removals) == ["box"])
    assert releases.effects == []


def test_a_forced_cancellation_does_not_wait(releases):
    started, may_end = threading.Event(), threading.Event()

    async def handle(job):
        await job.step("hang", lambda _: started.set() or passing(job, may_end))

    queue = releases.deploy(handle, 1)
    job = queue.add(None, id="chat")
    assert started.wait(PATIENCE)
    assert queue.cancel(id="chat", force=True) == 1
    assert job.status().state == "cancelled"
    may_end.set()


def test_a_save_ends_its_step_once_the_job_is_being_cancelled(releases):
    started, may_go_on, pages = threading.Event(), threading.Event(), []

    async def handle(job):
        async def copy(_):
            for page in range(3):
                started.set()
                await passing(job, may_go_on)
                pages.append(page)
                with contextlib.suppress(Exception):
                    await job.save("page", page)

        with contextlib.suppress(Exception):
            await job.step("copy", copy)
        await releases.step(job, "publish")

    queue = releases.deploy(handle, 1, retries=0)
    job = queue.add(None, id="copy")
    assert started.wait(PATIENCE)
    queue.cancel(id="copy")
    may_go_on.set()
    reaches(job, "cancelled")
    assert (pages, releases.effects) == ([0], [])


@pytest.mark.parametrize("version", [0, 1])
def test_a_timeout_fails_one_try_and_discards_what_comes_late(client, name, work, version):
    queue, tries = client.queue(name, backoff=0), []
    sent = client.queue(f"{name}-sent")

    @queue.handler
    async def handle(job):
        async def stubborn(step):
            try:
                await asyncio.Event().wait()
            except asyncio.CancelledError:
                tries.append("cancelled")
            step.send(sent, "late")
            job.send(sent, "late")
            await job.save("late", 1)

        def quick(step):
            step.send(sent, "timely")

        try:
            await job.step("ask", stubborn, timeout=0.01, retries=1)
        except trilog.StepError as error:
            await job.step("tell", quick, timeout=PATIENCE)
            return [error.name, error.message, error.may_have_succeeded]

    [job] = queue.add_many([None]) if version else add_without_version(queue, None)
    work(queue)
    message = "Cannot finish step 'ask': it ran longer than its timeout of 0.01 seconds"
    assert job.result(PATIENCE) == ["TimeoutError", message, True]
    assert tries == ["cancelled"] * 2
    assert [step["name"] for step in job.history().steps if step["name"] != "begun"] == [
        "ask",
        "tell",
    ]
    assert eventually(lambda: messages_of(sent)) == ["timely"]


def test_a_blocking_handler_refuses_a_timeout(client, name, work):
    async def handle(job):
        with contextlib.suppress(Exception):
            await job.step("ask", lambda _: None, timeout=1)

    queue = client.workflow(name, version=1, retries=0)
    queue.handler(blocking(handle))
    work(queue)
    with fails_with("job_failed", "a thread cannot be stopped"):
        queue.add(None).result(PATIENCE)


@pytest.mark.parametrize("version", [0, 1])
def test_with_a_version_only_permanent_errors_rule_out_an_effect(releases, version):
    async def handle(job):
        def book(_):
            kind = job.data.pop(0) if job.attempt == 1 else job.data[-1]
            raise trilog.PermanentError() if kind == "permanent" else ConnectionError()

        try:
            await job.step("book", book)
        except trilog.StepError as error:
            return error.may_have_succeeded

    tries = [["permanent"], ["lost", "permanent"], ["lost", "lost"]]
    _, jobs = releases.begin(handle, version, *tries, retries=1)
    results = [job.result(PATIENCE) for job in jobs]
    assert results == [False, version == 1, version == 1]


def test_signals_with_ids_queue_and_count_once(server, releases):
    async def handle(job):
        return [(await job.wait_for(f"paid {at}", signals=["paid"])).value for at in range(3)]

    async def send(queue, id):
        async with trilog.AsyncClient(server.address) as client:
            return await client.workflow(queue.name).job(id="order").signal("paid", id, id=id)

    queue = releases.declare(handle, None)
    job = queue.add(None, id="order")
    assert all(job.signal("paid", id, id=id) for id in "aab")
    assert all(asyncio.run(send(queue, id)) for id in "bc")
    with fails_with("invalid_argument"):
        job.signal("paid", id="")
    releases.deploy(handle, None)
    assert job.result(PATIENCE) == ["a", "b", "c"]


def test_a_value_has_up_to_4_mib_and_a_state_up_to_256_kib(releases):
    async def handle(job):
        if job.restarts:
            return len(job.data)
        step_size, state_size = job.data
        await job.step("read", lambda _: "x" * step_size)
        await job.restart("x" * state_size)

    queue = releases.deploy(handle, 1)
    value, state = 4 * 1024 * 1024 - len('""'), 256 * 1024 - len('""')
    assert queue.add([value, state]).result(PATIENCE) == state
    for sizes, limit in (([value + 1, 0], "4,194,304"), ([0, state + 1], "262,144")):
        with fails_with("job_failed", f"the limit is {limit}"):
            queue.add(sizes).result(PATIENCE)


def test_a_restart_in_a_step_and_a_delayed_clean_up_are_refused(releases, removals):
    async def handle(job):
        match job.data:
            case "restart in step":
                await job.step("a", lambda _: job.restart(None))
            case "delay":
                await job.step("a", lambda step: step.send_at_end(removals, 1, delay=5))

    queue = releases.deploy(handle, 1, retries=0)
    for way, reason in (("restart in step", "a step cannot do that"), ("delay", "neither a delay")):
        with fails_with("job_failed", reason):
            queue.add(way).result(PATIENCE)


def test_a_wait_refuses_late_signals_and_the_history_names_the_dropped_ones(releases):
    async def handle(job):
        await job.wait_for("item", timeout=0, refuse_late=True)
        await job.wait_for("saved")

    job = reaches(releases.deploy(handle, 1, history=True).add(None), "suspended")
    with fails_with("job_finished", "it is late"):
        job.signal("item")
    job.signal("coupon")
    job.signal("saved")
    job.result(timeout=PATIENCE)
    assert eventually(lambda: job.history().dropped_signals) == ["coupon"]


def test_a_late_signal_reaches_the_next_wait_or_fails_without_an_effect(server, client, name, work):
    queue, is_reminding, may_go_on = client.queue(name), threading.Event(), threading.Event()

    def remind(_):
        is_reminding.set()
        may_go_on.wait(PATIENCE)

    @queue.handler
    def approve(job):
        job.wait_for("approved", timeout=0.05)
        job.step("remind", remind)
        return job.wait_for("again", signals=["approved"]).value

    work(queue)
    address = queue.add(None).address
    assert is_reminding.wait(PATIENCE)
    with (
        trilog.Client(server.address, timeout=8) as sender,
        fails_with("unavailable", "Nothing was stored"),
    ):
        sender.queue(name).job(address).signal("approved", 1)
    threading.Timer(0.2, may_go_on.set).start()
    assert queue.job(address).signal("approved", 2)
    assert queue.job(address).result(PATIENCE) == 2


def test_a_waiting_parent_reports_its_children_its_progress_and_a_step(client, name, work):
    queue, parts = client.queue(name), client.queue(f"{name}-parts", retries=0)
    parts.handler(lambda job: 1 / job.data)

    @queue.handler
    def assemble(job):
        job.step("draft", lambda _: "x" * 2_000_000)
        job.progress({"phase": "parts"})
        job.children("all", [parts.child(number) for number in range(job.data)])

    work(queue, parts)
    job = queue.add(3)
    status = next(one for one in job.watch(PATIENCE) if one.children == trilog.ChildCounts(3, 2, 1))
    assert (status.state, status.progress) == ("suspended", {"phase": "parts"})
    assert len(job.step_value("draft")) == 2_000_000
    with fails_with("no_such_step"):
        job.step_value("all")
    with fails_with("job_failed", "the limit is 1,000 at once"):
        queue.add(1_001).result(PATIENCE)


def test_a_replacement_starts_when_the_cancelled_job_has_ended(client, name, work):
    began, may_end = threading.Event(), threading.Event()

    def upload(_):
        began.set()
        may_end.wait(PATIENCE)

    queue = client.workflow(name, version=1)
    queue.handler(lambda job: job.step("upload", upload) if job.data == "old" else "published")
    work(queue, concurrency=2)
    old = queue.add("old", id="site")
    assert began.wait(PATIENCE)
    queue.cancel(id="site")
    new = queue.add("new", id="site")
    obstacle = eventually(lambda: (queue.get(new.address) or {}).get("obstacle"))
    assert (obstacle["kind"], obstacle["awaits"]) == ("postponed", old.address)
    may_end.set()
    assert new.result(timeout=PATIENCE) == "published"
