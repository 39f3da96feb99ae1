"""An attempt lasts while its own bytes move, but not beyond a timeout that the caller has set."""

import contextlib
import dataclasses
import math
import sys
import threading

import pytest
from both_forms import client_in
from processes import PATIENCE, eventually, fails_with
from slow_link import SlowLink

import trilog
from trilog import _clock, _movement
from trilog._http import Limits
from trilog._movement import Movement
from trilog._requests import Attempts, Deadline, Request

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="needs Linux's counters")

SIZE = 300_000
#: At this rate a value takes three times as long as its request tolerates silence.
RATE, SILENCE = 100_000, 1


@pytest.fixture
def link(server):
    with SlowLink(server.address) as link:
        yield link


@contextlib.contextmanager
def working(queue):
    """The worker must end before its link does."""
    worker = trilog.Worker(queue)
    (thread := threading.Thread(target=worker.run)).start()
    try:
        yield
    finally:
        worker.stop()
        thread.join()


def write(key, **options):
    return Request("PUT", f"/kv/{key}", {"value": "x" * SIZE}, SILENCE, **options)


def test_a_slow_request_is_sent_once_and_a_slow_response_arrives(link, sender_to, name):
    sender, link.up, link.down = sender_to(link.address), RATE, RATE
    sender.send(write(name))
    assert link.sent < 1.2 * SIZE
    read = Request("GET", f"/kv/{name}", None, SILENCE, timeout=0)
    assert sender.send(read)["value"] == "x" * SIZE


def test_a_request_that_has_arrived_leaves_a_server_that_does_not_respond(
    link, server, sender_to, name
):
    link.up, link.is_mute = 3 * RATE, True
    sender_to(link.address, server.address).send(write(name))
    assert SIZE < link.sent < 1.2 * SIZE


@pytest.mark.parametrize("owner", ["client", "call"])
def test_the_callers_timeout_ends_an_attempt_that_is_moving(link, sender_to, name, owner):
    link.up = RATE / 10
    sender = sender_to(link.address, **({"timeout": 1} if owner == "client" else {}))
    with fails_with("outcome_unknown"):
        sender.send(write(name, deadline=Deadline(1) if owner == "call" else None))
    assert link.sent < SIZE


def test_the_timeout_of_a_wait_ends_a_result_that_is_moving(link, client, name, work, monkeypatch):
    queue = client.queue(name)
    queue.handler(lambda job: "x" * 60_000)
    work(queue)
    (job := queue.add(1)).result(PATIENCE)
    monkeypatch.setattr(trilog._handle, "RESPONSE_TIMEOUT", SILENCE)
    link.down = RATE / 20
    for form in ("blocking", "asyncio"):
        with client_in(form, link.address) as far, fails_with("deadline_exceeded"):
            far.queue(name).job(job.address).result(1)


def test_behind_a_proxy_only_the_first_slow_request_is_repeated(server, sender_to, name):
    with SlowLink(server.address, is_proxy=True) as link:
        sender, link.up = sender_to(link.address), RATE
        sender.send(write(name))
        before = link.sent
        sender.send(write(name))
        assert before < 2.2 * SIZE and link.sent - before < 1.2 * SIZE


def test_jobs_keep_their_leases_while_their_response_arrives(link, client, name):
    runs = []
    with trilog.Client(link.address) as far:
        queue, link.down = far.queue(name, lease=2), RATE
        queue.handler(lambda job: runs.append(job.attempt))
        job = client.queue(name).add("x" * 2 * SIZE)
        (rival := client.queue(name, lease=2)).handler(lambda job: runs.append("rival"))
        with working(queue):
            eventually(lambda: job.status().state == "running")
            with working(rival):
                job.result(PATIENCE)
    assert runs == [1]


def test_a_slow_step_is_sent_once_and_delays_no_renewal(link, client, name):
    runs = []
    with trilog.Client(link.address, timeout=1) as far:
        workflow, link.up = far.workflow(name, lease=2), RATE / 2

        @workflow.handler
        def run(job):
            runs.append(job.attempt)
            job.step("large", lambda _: "x" * 200_000)

        with working(workflow):
            client.workflow(name).add(1).result(PATIENCE)
    assert runs == [1] and link.sent < 1.2 * 200_000


def test_neither_sampling_nor_size_gives_a_silent_server_more_time(monkeypatch):
    monkeypatch.setattr(_movement, "counters_of", lambda acknowledged: acknowledged)
    movement = Movement(Limits(3, 8, math.inf), 4_000_000, now=0)
    for tick in range(1, 400):
        movement.sample(min(tick, 300), now=tick / 5)
    assert 67.5 < movement.due(is_writing=False) == movement.due(is_writing=True) <= 60 + 8


def test_without_counters_a_write_gets_time_for_its_size(monkeypatch):
    monkeypatch.setattr(sys, "platform", "win32")
    movement = Movement(Limits(3, 8, math.inf), 4_000_000, now=0)
    movement.sample(object(), now=1)
    assert (movement.due(is_writing=True), movement.due(is_writing=False)) == (16, 8)


def test_a_doubtful_attempt_stays_while_it_moves(monkeypatch):
    now = 0.0
    monkeypatch.setattr(_clock, "monotonic", lambda: now)
    servers = trilog.Client("balancer:9001")._transport._servers
    monkeypatch.setattr(servers.witnesses, "summon", lambda _: None)
    servers.witnesses.silence.record_report(0, ["s0"])
    _, limits = Attempts(servers, dataclasses.replace(write("key"), method="GET")).begin()
    for _ in range(20):
        now += 1
        limits.on_movement()
        assert not limits.should_leave(True)
    now += 1
    assert limits.should_leave(True)
