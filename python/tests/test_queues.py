"""These tests check the calls with which an application adds and follows jobs."""

import asyncio
import re
import threading
from dataclasses import dataclass
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

import pydantic
import pytest
from processes import PATIENCE, eventually, fails_with

import trilog


@dataclass
class Image:
    file: str


class Thumbnail(pydantic.BaseModel):
    width: int = pydantic.Field(gt=0)


def test_types_are_checked_when_a_job_is_added_run_and_read(client, name, work):
    images = client.queue(name, input=Image, output=Thumbnail, invalid_input_grace=0)
    images.handler(lambda job: {"width": len(job.data.file)})
    work(images)
    assert images.add(Image("cat.jpg")).result(PATIENCE) == Thumbnail(width=7)
    with fails_with("invalid_argument", "file is of type int"):
        images.add(Image(1))
    for job, reason in [(client.queue(name).add({}), "no field"), (images.add(Image("")), "width")]:
        with fails_with("job_failed", reason) as caught:
            job.result(PATIENCE)
        assert (caught.value.state, caught.value.attempts) == ("dead", 1)


def test_watch_shows_progress_and_ends_with_the_result(client, name, work):
    queue, seen = client.queue(name), threading.Event()

    @queue.handler
    def run(job):
        job.progress({"percent": 50})
        seen.wait(PATIENCE)
        return [job.id, job.key, job.headers]

    queue.add(None, id="a/b?", key="k", headers={"to": "ann"}, priority="high")
    work(queue)
    for status in queue.job(id="a/b?").watch(PATIENCE):
        if status.progress == {"percent": 50}:
            seen.set()
    assert seen.is_set()
    assert (status.state, status.result) == ("done", ["a/b?", "k", {"to": "ann"}])


def test_a_wait_says_why_it_has_no_result(client, name):
    queue = client.queue(name)
    with fails_with("no_such_job"):
        queue.job(id="a").result()
    job = queue.add(1, id="a", delay=timedelta(hours=1))
    assert (job.duplicate, queue.add(2, id="a").duplicate) == (False, True)
    with fails_with("deadline_exceeded"):
        job.result(0.1)
    with fails_with("invalid_argument", "None"):
        queue.cancel(state="delayed", error=None)
    assert queue.cancel(id="a") == 1
    with fails_with("job_failed", "cancelled"):
        job.result()
    queue.configure(keep_results=0, history=False)
    with fails_with("results_not_kept"):
        queue.add(3).result()
    assert (queue.delete(), queue.delete()) == (True, False)
    with fails_with("no_such_job"):
        job.status()


def test_a_timeout_names_the_last_error(client, name, work):
    queue = client.queue(name, backoff=3_600, longest_backoff=3_600)
    queue.handler(lambda job: 1 / 0)
    work(queue)
    job = queue.add(1)
    eventually(lambda: job.status().error)
    with fails_with("deadline_exceeded", "Its last error was: .*division by zero"):
        job.result(0.1)


def test_options_in_the_forms_of_celery_are_converted_or_explained(client, name):
    queue = client.queue(name)
    with fails_with("invalid_argument", "Subtract the present time"):
        queue.add(1, delay=datetime(2100, 1, 1))
    with fails_with("invalid_argument", "trilog.Rate"):
        queue.configure(rate="10/m")
    with fails_with("invalid_argument", "give a cron expression"):
        queue.schedules.set("often", timedelta(minutes=5))
    zone = ZoneInfo("Europe/Berlin")
    assert queue.schedules.set("yearly", "0 0 1 1 *", zone=zone).zone == zone.key
    often = queue.schedules.set("tenant:7", every=timedelta(days=300), data=7)
    assert (often.every_seconds, often.data, often.paused) == (300 * 86_400, 7, False)
    assert queue.schedules.pause("tenant:7").next_at is None
    assert [one.paused for one in queue.schedules.list()] == [True, False]
    assert queue.schedules.resume("tenant:7").next_at is not None


def test_only_a_worker_changes_the_settings_of_an_existing_queue(client, name, work):
    def settings():
        return client.queue(name, retries=9).describe()["settings"]

    client.queue(name, retries=1, rate=trilog.Rate(5, timedelta(minutes=1))).add(1)
    assert (settings()["retries"], settings()["keep_results_seconds"]) == (1, 3_600)
    newer = client.queue(name, retries=2, rate=None)
    newer.handler(lambda job: None)
    assert work(newer).ready.wait(PATIENCE)
    assert (settings()["retries"], settings()["rate"]) == (2, None)


def test_many_jobs_run_once_each_and_bad_results_spoil_no_others(client, name, work):
    queue, runs, deep = client.queue(name), [], []
    for _ in range(200):
        deep = [deep]

    @queue.handler(concurrency=3)
    def run(job):
        runs.append(job.data)
        return {300: deep, 301: "x" * 70_000, 302: object()}.get(job.data, [0] * 1_000)

    with fails_with("invalid_argument", "job number 1"):
        queue.add_many([0, object()])
    jobs = queue.add_many([trilog.NewJob(0, id="first"), *range(1, 400)])
    work(queue)
    eventually(lambda: (counts := queue.counts()).completed + counts.dead == 400)
    assert sorted(runs) == list(range(400))
    dead = queue.list(state="dead")
    assert [job["address"] for job in dead] == [jobs[301].address]
    for job in (jobs[300], jobs[302]):
        with fails_with("invalid_argument", "the job is done, but its result was not stored"):
            job.result()


def test_add_many_reports_the_jobs_that_were_stored(client, name):
    with pytest.raises(trilog.AddManyError) as caught:
        client.queue(name).add_many([*range(100), trilog.NewJob(0, priority="urgent")])
    assert [job is None for job in caught.value.added] == [False] * 100 + [True]


@pytest.mark.parametrize("at", [0, 7, 100, 203])
@pytest.mark.parametrize(
    "bad", [trilog.NewJob(0, priority="urgent"), "x" * 1_100_000], ids=["priority", "size"]
)
def test_an_error_of_add_many_locates_the_job_in_the_whole_list(client, name, at, bad):
    with pytest.raises(trilog.TrilogError) as caught:
        client.queue(name).add_many([*range(at), bad])
    text = str(caught.value)
    first = re.search(r"is job number (\d+)", text)
    assert int(re.search(r"messages\[(\d+)\]", text)[1]) + int(first[1] if first else 0) == at


def test_a_change_without_a_condition_offers_only_conditions_that_exist(client, name):
    queue = client.queue(name)
    queue.add(1)
    for options in ({}, {"force": True}, {"free_id": True}):
        with pytest.raises(trilog.TrilogError, match=r"of address, id, state, error, stack, key$"):
            queue.cancel(**options)
    with pytest.raises(trilog.TrilogError, match=r"error, stack, key, since, until, ended_since"):
        queue.retry()


def test_errors_name_the_queue(client, name):
    queue = client.queue(name)
    queue.add(1)
    for fail in (
        lambda: queue.add("x" * 1_500_000),
        lambda: queue.job(id="none").status(),
        lambda: queue.configure(outcomes=name),
        lambda: queue.schedules.run_now("none"),
    ):
        with pytest.raises(trilog.TrilogError, match=f"queue {name}") as caught:
            fail()
        assert f"group {name}" not in str(caught.value)
        assert f"topic {name}" not in str(caught.value)


def test_schedules(client, name):
    queue = client.queue(name, input=Image)
    stored = queue.schedules.set("leap", "0 3 29 2 *", Image("a"), zone="Europe/Berlin")
    assert (stored.next_at.month, stored.message) == (2, '{"file":"a"}')
    assert queue.schedules.list() == [stored] == [queue.schedules.get("leap")]
    assert queue.job(queue.schedules.run_now("leap")).status().ended is False
    assert (queue.schedules.delete("leap"), queue.schedules.delete("leap")) == (True, False)
    assert queue.schedules.get("leap") is None


def test_a_registered_consumer_reads_what_a_producer_has_enqueued(client, name):
    producer = client.register_producer(name)
    assert [producer.enqueue(text).offset for text in ("tea", "")] == [0, 1]
    consumer = client.register_consumer(name)
    assert (consumer.size(), consumer.dequeue().text) == (2, "tea")
    resumed = client.consumer(name, consumer.id)
    assert (resumed.dequeue().text, resumed.dequeue(), resumed.size()) == ("", None, 0)
    consumer.unregister()
    with fails_with("no_such_consumer"):
        consumer.dequeue()


def test_the_asyncio_forms_work_in_one_event_loop_after_another(server, name):
    client = trilog.AsyncClient(server.address)
    queue = client.queue(name, input=Image, output=int)

    @queue.handler
    async def run(job):
        return len(job.data.file)

    async def jobs():
        working = asyncio.create_task(trilog.Worker(queue).run_async())
        first, second = await queue.add_many([Image("a"), Image("bb")])
        assert await first.result(PATIENCE) == 1
        assert [status async for status in second.watch(PATIENCE)][-1].result == 2
        await queue.schedules.set("leap", "0 3 29 2 *", Image("ccc"))
        assert await queue.job(await queue.schedules.run_now("leap")).result(PATIENCE) == 3
        working.cancel()
        await asyncio.wait([working])
        assert working.cancelled()

    async def messages():
        await (await client.register_producer(f"{name}-log")).enqueue("tea")
        consumer = await client.register_consumer(f"{name}-log")
        assert (await consumer.size(), (await consumer.dequeue()).text) == (1, "tea")
        await consumer.commit()

    asyncio.run(jobs())
    asyncio.run(messages())


@pytest.mark.parametrize("form", [trilog.Client, trilog.AsyncClient])
def test_get_results_and_statistics(server, client, name, work, form):
    def call(method, *arguments, **options):
        value = getattr(form(server.address).queue(name), method)(*arguments, **options)
        return asyncio.run(value) if form is trilog.AsyncClient else value

    queue = client.queue(name)
    queue.handler(lambda job: job.data)
    later = queue.add("later", id="a/b", delay=3_600)
    jobs = queue.add_many(range(120))
    work(queue)
    eventually(lambda: queue.counts().completed == 120)
    assert call("get", id="a/b")["address"] == later.address
    assert call("get", later.address)["message"] == '"later"'
    assert (call("get", jobs[0].address), call("get", id="other")) == (None, None)
    with fails_with("invalid_argument", "TOPIC/PARTITION/OFFSET"):
        call("get", "a")
    queue.cancel(id="a/b")
    assert sorted(one.result for one in call("results", 200, state="done")) == list(range(120))
    assert [(one.id, one.state) for one in call("results", 1)] == [("a/b", "cancelled")]
    statistics = call("statistics")
    assert (statistics.results, statistics.running_seconds.samples) == (121, 120)


def test_large_numbers_keep_their_types(client, name, work):
    queue, numbers = client.queue(name), [1e300, -1.5e16, 10**16, 10**300]

    @queue.handler
    def run(job):
        stored = job.step("copy", lambda _: job.data)
        job.sleep("nap", 0.01)
        return [stored, job.wait_for("more").value]

    job = queue.add(numbers)
    with fails_with("invalid_argument", "integer beyond 1.8e308"):
        job.signal("more", 10**400)
    job.signal("more", numbers)
    work(queue)
    assert repr(job.result(PATIENCE)) == repr([numbers, numbers])


def test_an_input_may_begin_with_a_byte_order_mark(client, name, work):
    queue = client.queue(name)
    queue.handler(lambda job: job.data)
    queue.counts()
    client.register_producer(name).enqueue("\ufeff[1]")
    work(queue)
    assert queue.job(f"{name}/0/0").result(PATIENCE) == [1]
