"""These tests check workflows on a real server. tests/generated covers the orders of events."""

import asyncio
import logging
import pickle
import threading
import time
import uuid
import weakref
from dataclasses import dataclass, field

import pydantic
import pytest
from processes import PATIENCE, eventually, fails_with
from test_resources import Image, without_collector

import trilog
from trilog.testing import run_job


def failing(calls, error):
    def step(_):
        calls.append(1)
        raise error

    return step


def test_a_queue_and_a_workflow_are_declared_by_one_function():
    for client in (trilog.Client, trilog.AsyncClient):
        assert client.workflow is client.queue
    for event in (trilog.Event, trilog.AsyncEvent):
        assert event.workflow is event.subscription


@pytest.mark.parametrize("options", [{}, {"steps": True}, {"workflow": True}, {"version": None}])
def test_a_queue_has_steps_a_version_a_timeout_and_a_history(client, name, work, options):
    queue = client.queue(name, **options)
    queue.handler(lambda job: job.step("one", lambda _: job.version))
    work(queue)
    assert queue.add(None).result(PATIENCE) == 1
    settings = queue.describe()["settings"]
    assert (settings["workflow"], settings["steps"]) == (True, True)
    assert (settings["timeout_seconds"], settings["keep_results_seconds"]) == (3_600, 3_600)
    assert settings["history"]["topic"] == f"{name}.history"


@pytest.mark.parametrize("option", ["steps", "workflow"])
def test_steps_cannot_be_switched_off(client, name, option):
    for declare in (client.queue, client.event(f"{name}-event").subscription):
        with fails_with("invalid_argument", f"option {option}"):
            declare(name, **{option: False})
    with fails_with("invalid_argument", f"option {option}"):
        client.queue(name).configure(**{option: False})


def test_a_starting_worker_keeps_the_history_that_exists(client, name, work):
    client.queue(name, history=trilog.History(topic=f"{name}-old", inputs=False)).add(None)
    for settings in ({}, {"history": trilog.History(topic=f"{name}-old", keep=600)}):
        queue = client.queue(name, **settings)
        queue.handler(lambda job: None)
        assert work(queue).ready.wait(PATIENCE)
        history = queue.describe()["settings"]["history"]
        assert (history["topic"], history["inputs"]) == (f"{name}-old", False)


def test_without_results_only_the_value_of_a_child_is_sent(client, name, work):
    queue, seen = client.queue(name, keep_results=0, retries=0), []

    @queue.handler
    def handle(job):
        if job.parent:
            return job.data * 2
        seen.extend(child.result for child in job.children("parts", [queue.child(21)]))
        # A value that is sent would make the job dead.
        return object()

    assert (run_job(queue, None).state, seen[0]) == ("done", 42)
    seen.clear()
    work(queue)
    queue.add(None)
    eventually(lambda: queue.counts().completed == 2)
    assert seen == [42]


def test_a_subscription_can_be_a_workflow(client, name, work):
    event = client.event(name)
    subscription = event.workflow("mail", backoff=0.01)

    @subscription.handler
    def mail(job):
        try:
            job.step("send", failing([], OSError("down")), retries=1)
        except trilog.StepError as error:
            return error.name

    published = event.publish(None)
    work(subscription)
    assert subscription.job(published.address).result(PATIENCE) == "OSError"


def test_a_caught_step_is_retried_first_and_never_runs_after_its_compensation(client, name, work):
    queue, ships, errors = client.queue(name, backoff=0.01), [], []

    @queue.handler
    def fulfil(job):
        try:
            job.step("ship", failing(ships, ConnectionError("503")), retries=2)
        except Exception as error:
            errors.append((type(error), vars(pickle.loads(pickle.dumps(error))).keys() >= {"step"}))
            job.step("refund", lambda _: None)
            job.sleep("cooling off", 0.05)
            return [error.step, error.name, str(error), error.may_have_succeeded]

    work(queue)
    job = queue.add(None)
    assert job.result(PATIENCE) == ["ship", "ConnectionError", "503", True]
    assert (len(ships), errors) == (3, [(trilog.StepError, True)] * 2)


@pytest.mark.parametrize("request_class", [trilog.Release, trilog.Retry, ValueError])
def test_except_exception_sees_no_failure_that_is_retried(client, name, request_class):
    queue, calls = client.queue(name), []

    def ship(_):
        calls.append(1)
        if len(calls) == 1:
            raise request_class

    @queue.handler
    def fulfil(job):
        try:
            job.step("ship", ship)
        except Exception:
            return job.step("refund", lambda _: "refunded")
        finally:
            job.step("notify", lambda _: len(calls))
        return "shipped"

    run = run_job(queue, None)
    assert (run.result, run.steps) == ("shipped", {"ship": None, "notify": 2})


def test_a_retry_runs_the_step_again_of_which_a_job_has_died(client, name, work):
    queue, provider = client.queue(name, retries=0), {}
    queue.handler(lambda job: job.step("charge", lambda _: provider["receipt"]))
    work(queue)
    job = queue.add(None)
    with pytest.raises(trilog.JobFailedError, match="KeyError: 'receipt'"):
        job.result(PATIENCE)
    assert "provider[" in queue.get(job.address)["errors"][-1]["stack"]
    provider["receipt"] = 7
    assert queue.retry(state="dead", skip_reported=True) == 1
    assert job.result(PATIENCE) == 7


def test_an_error_of_a_wait_fails_the_attempt_instead_of_being_caught(client, name):
    queue = client.queue(name, retries=1)

    @queue.handler
    def fan_out(job):
        try:
            job.children("parts", [queue.child(1)] * job.data if job.data else [1])
        except Exception:
            return "compensated"

    run = run_job(queue, None)
    assert (run.state, [error.code for error in run.errors]) == ("dead", ["invalid_argument"] * 2)
    run = run_job(queue, 1_001)
    assert (run.state, list(map(type, run.errors))) == ("dead", [trilog.PermanentError])


def test_each_stored_step_restarts_the_timeout(client, name, work):
    queue, calls = client.queue(name, timeout=2, retries=0), []

    @queue.handler
    def mail(job):
        for number in range(12):
            job.step(f"mail {number}", lambda step: calls.append(step.name) or time.sleep(0.4))

    work(queue)
    queue.add(None).result(PATIENCE)
    assert len(calls) == 12


def test_a_step_may_have_succeeded_if_a_timeout_has_cut_it_off(client, name, work):
    queue, calls = client.queue(name, timeout=1, backoff=0.01), []

    def charge(job):
        calls.append(1)
        if len(calls) == 1:
            job.aborted.wait(PATIENCE)
        raise trilog.PermanentError("declined")

    @queue.handler
    def pay(job):
        seen = []
        for step in ("charge", "charge another card"):
            try:
                job.step(step, lambda _: charge(job))
            except trilog.StepError as error:
                seen.append(error.may_have_succeeded)
        return seen

    work(queue)
    assert queue.add(None).result(PATIENCE) == [True, False]


def test_a_parent_is_told_only_of_a_permanent_failure(client, name, work):
    queue, labels = client.queue(name, retries=0), []

    def label(job):
        if job.data == "no address":
            raise trilog.PermanentError(job.data)
        return labels[0]

    @queue.handler
    def ship(job):
        if job.parent:
            return job.step("label", lambda _: label(job))
        [child] = job.children("label", [queue.child(job.data)])
        return [child.state, child.error or child.result]

    assert run_job(queue, "no address").result == ["dead", "no address"]
    assert run_job(queue, "bad release").state == "suspended"
    work(queue)
    assert queue.add("no address").result(PATIENCE) == ["dead", "no address"]
    order = queue.add("bad release")
    eventually(lambda: queue.counts().dead == 2)
    labels.append("printed")
    assert queue.retry(state="dead", skip_reported=True) == 1
    assert order.result(PATIENCE) == ["done", "printed"]


def test_an_id_lasts_until_its_job_has_finished(client, name):
    queue = client.queue(name)

    def outlasts_its_lifetime():
        first = queue.add(1, id=(id := str(uuid.uuid4())), unique_for=0.05)
        time.sleep(0.3)
        return queue.add(2, id=id, unique_for=0.05).address == first.address

    # The option of a new topic reaches its broker a moment after the topic itself.
    eventually(outlasts_its_lifetime)


@dataclass
class Order:
    item: str
    reference: uuid.UUID = field(default_factory=uuid.uuid4)


class Basket(pydantic.BaseModel):
    orders: list[Order]
    tags: list[uuid.UUID] = pydantic.Field(default_factory=lambda: [uuid.uuid4()])
    secret: pydantic.SecretStr = pydantic.SecretStr("hidden")


def declare_basket(queue, runs):
    @queue.handler
    def pack(job):
        runs.append(job.data)
        job.sleep("pause", 0.01)

    return queue


def test_a_generated_default_is_equal_in_all_runs(client, name, work):
    runs = []
    work(declare_basket(client.queue(name, input=Basket), runs))
    client.queue(name).add({"orders": [{"item": "tea"}]}).result(PATIENCE)
    assert runs == [runs[0]] * 2
    assert runs[1].secret.get_secret_value() == "hidden"


def test_a_constant_default_is_stored_only_with_a_step_and_as_it_was(client, name, work):
    @dataclass
    class Mail:
        wait: bool
        language: str = "en"

    queue = client.queue(name, input=Mail)

    @queue.handler
    def send(job):
        job.data.language = "changed"
        if job.data.wait:
            job.wait_for("go")

    work(queue)
    quick, waiting = (client.queue(name).add({"wait": wait}) for wait in (False, True))
    quick.result(PATIENCE)
    assert quick.history().steps == []
    eventually(lambda: waiting.status().state == "suspended")
    assert waiting.timeline()["steps"][0]["value"] == [[["language"], "en"]]


def test_a_gather_that_has_failed_begins_no_wait(client, name, caplog):
    queue = client.queue(name)

    @queue.handler
    async def approve(job):
        ask = job.step("ask", failing([], trilog.PermanentError("no manager")))
        try:
            await asyncio.gather(job.wait_for("approval"), ask)
        except trilog.StepError:
            await job.sleep("pause", 60)
            return "escalated"

    run = run_job(queue, None)
    assert (run.result, [wait.name for wait in run.waits]) == ("escalated", ["pause"])
    assert run.failures["ask"].message == "no manager"
    assert caplog.text.count("step 'ask', which will not be retried: PermanentError: no m") == 1


def test_a_test_can_give_a_step_its_failure(client, name):
    queue = client.queue(name)

    @queue.handler
    def order(job):
        job.step("charge", lambda _: None)
        job.step("ship", lambda _: pytest.fail("it has run"))

    unclear = trilog.StepError("ship", "TimeoutError", "late", may_have_succeeded=True)
    [error] = run_job(queue, None, failures={"ship": unclear}).errors
    assert (error.name, error.may_have_succeeded) == ("TimeoutError", True)


def test_a_stopping_worker_releases_a_long_loop_between_two_steps(client, name, work):
    queue, calls, has_begun = client.queue(name, retries=0), [], threading.Event()

    def mail(step):
        calls.append(step.name)
        has_begun.set()
        time.sleep(0.05)

    queue.handler(lambda job: [job.step(f"mail {n}", mail) for n in range(80)])
    job, first = queue.add(None), work(queue)
    has_begun.wait(PATIENCE)
    first.stop(3)
    work(queue)
    job.result(PATIENCE)
    assert len(calls) == 80


@pytest.mark.parametrize("is_async", [False, True])
def test_a_failed_step_frees_its_variables(client, name, work, monkeypatch, is_async):
    queue, images = client.queue(name, retries=1, backoff=0.01), []
    monkeypatch.setattr(logging.getLogger("trilog"), "propagate", False)

    def resize(_):
        image = Image()
        images.append(weakref.ref(image))
        raise ConnectionError

    async def run_async(job):
        await job.step("resize", resize)

    queue.handler(run_async if is_async else lambda job: job.step("resize", resize))
    with without_collector():
        work(queue)
        queue.add(None)
        eventually(lambda: len(images) == 2 and not any(image() for image in images))
