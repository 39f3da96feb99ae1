"""These tests check what protects a queue from late copies of requests, and from old handles."""

import asyncio
import json
import time
from types import SimpleNamespace

import freezegun
import pytest
from processes import PATIENCE, fails_with

import trilog
from trilog import _clock, _requests
from trilog._http import HttpResponse, NotSentError
from trilog._sockets import Sockets

ID, RETRY, SENT_AT = "trilog-request-id", "trilog-retry", "trilog-sent-at"


@pytest.fixture
def wire(monkeypatch):
    """Records the requests that are no reads, and replaces their next responses by `script`."""
    state, exchange = SimpleNamespace(sent=[], script=[]), Sockets.exchange

    def record(sockets, request, limits):
        if request.method != "GET":
            state.sent.append(request)
            if state.script:
                if isinstance(outcome := state.script.pop(0), OSError):
                    raise outcome
                return outcome() if callable(outcome) else outcome
        return exchange(sockets, request, limits)

    monkeypatch.setattr(Sockets, "exchange", record)
    return state


def refusal(status, code, **fields):
    return HttpResponse(status, json.dumps({"status": "failure", "code": code, **fields}), None)


def expiry(ahead=0):
    return refusal(409, "request_expired", time_ms=int((time.time() + ahead) * 1000))


@pytest.fixture
def queue(client, name, wire):
    queue = client.queue(name)
    queue.counts()
    wire.sent.clear()
    return queue


def test_each_change_has_its_own_id_and_each_addition_a_send_time(client, name, wire):
    queue = client.queue(name)
    queue.add(1, id="a").signal("go")
    queue.add_many([2, 3])
    queue.pause()
    queue.resume()
    queue.configure(retries=1)
    queue.retry(state="dead")
    queue.rerun(state="dead")
    queue.cancel(id="a")
    queue.schedules.set("s", "@yearly", 1)
    queue.schedules.run_now("s")
    queue.schedules.delete("s")
    queue.delete()
    assert all(SENT_AT in one.headers and one.headers[RETRY] == "false" for one in wire.sent)
    ids = {one.headers.get(ID) or json.loads(one.body)["request_id"] for one in wire.sent}
    assert len(ids) == len(wire.sent)


def test_a_missing_schedule_is_reported_after_a_lost_attempt(queue, wire):
    wire.script = [TimeoutError()]
    assert queue.schedules.delete("s") is False
    wire.script = [TimeoutError(), refusal(404, "no_such_schedule")]
    with fails_with("outcome_unknown", "may still arrive"):
        queue.schedules.delete("s")


def test_attempts_share_their_id_and_are_retries_once_one_may_have_an_effect(queue, wire):
    wire.script = [NotSentError(), expiry(), TimeoutError(), expiry()]
    queue.pause()
    assert [one.headers.get(RETRY) for one in wire.sent] == ["false"] * 3 + ["true"] * 2
    assert len({one.headers[ID] for one in wire.sent}) == 1


def test_a_refusal_by_a_stopping_server_leaves_the_count_certain(queue, wire):
    wire.script = [refusal(503, "shutting_down")]
    assert queue.retry(state="dead") == 0
    assert [one.headers[RETRY] for one in wire.sent] == ["false"] * 2


def test_a_change_gets_a_new_id_after_its_queue_has_been_created_again(server, queue, name):
    with trilog.Client(server.address) as other:
        other.queue(name).delete()
    queue.pause()
    assert queue.describe()["paused"]


@pytest.mark.parametrize("error", [-3e9, -60, 60, 3e9])
def test_a_wrong_clock_costs_a_client_one_request(server, queue, name, wire, monkeypatch, error):
    monkeypatch.setattr(_clock, "wall", lambda: time.time() + error)
    with trilog.Client(server.address, timeout=0) as client:
        hasty = client.queue(name)
        hasty.add(1)
        hasty.pause()
    assert len(wire.sent) == len({(one.target, one.body) for one in wire.sent}) + 1

    async def add():
        async with trilog.AsyncClient(server.address, timeout=0) as client:
            return await client.queue(name).add(2)

    assert asyncio.run(add()).address == f"{name}/0/1"


def test_a_frozen_clock_costs_nothing(queue, wire):
    with freezegun.freeze_time("2001-01-01"):
        queue.add(1)
    assert len(wire.sent) == 1


def test_servers_whose_clocks_disagree_fail_no_call(queue, wire):
    wire.script = [expiry(ahead=3600)]
    queue.add(1)
    assert [SENT_AT in one.headers for one in wire.sent] == [True, True, False]


def test_a_client_that_was_suspended_does_not_revive_an_add(queue, wire, monkeypatch):
    def wake():
        later = SimpleNamespace(monotonic=lambda: time.monotonic() + 3600)
        monkeypatch.setattr(_requests, "time", later)
        return expiry()

    wire.script = [TimeoutError(), wake]
    with fails_with("outcome_unknown"):
        queue.add(1)


def test_a_handle_never_refers_to_a_job_of_a_later_queue(client, name, work, wire):
    queue = client.queue(name, history=True)
    queue.handler(lambda job: job.step("one", lambda step: job.data))
    old = [queue.add("ann"), *queue.add_many(["amy"])]
    queue.delete()
    new = queue.add_many(["bob", "ben"])
    for job in old:
        for call in (job.status, job.result, job.timeline, job.history, job.watch().__next__):
            with fails_with("no_such_job"):
                call()
        with fails_with("no_such_job"):
            job.signal("go")
    work(queue)
    assert new[0].result(PATIENCE) == queue.job(old[0].address).result(PATIENCE) == "bob"
    assert new[0].history().address == old[0].address
    assert queue.rerun(new[0].address)._pin == new[0]._pin
    assert {SENT_AT in one.headers for one in wire.sent if one.target.endswith("/step")} == {False}
