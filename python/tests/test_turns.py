"""These tests check that a queue whose handlers block a worker lets its other queues go first."""

import math
from unittest import mock

import pytest

import trilog
from trilog._supervisor import ledger
from trilog._supervisor.handler_process import Assignment
from trilog._supervisor.leases import Leases
from trilog._supervisor.turns import Turns
from trilog._worker.protocol import START_SECONDS, Plan


class Clock:
    """Stands for the modules `time` and `asyncio`, and for the event loop."""

    def __init__(self):
        self.now, self.timers = 100.0, []

    def monotonic(self):
        return self.now

    def get_running_loop(self):
        return self

    def call_later(self, seconds, *call):
        self.timers.append((self.now + seconds, call))

    def advance(self, seconds):
        end = self.now + seconds
        for timer in sorted(self.timers, key=lambda timer: timer[0]):
            if timer[0] <= end:
                self.timers.remove(timer)
                self.now, (function, *arguments) = timer
                function(*arguments)
        self.now = end


@pytest.fixture
def clock(monkeypatch):
    clock = Clock()
    monkeypatch.setattr(ledger, "time", clock)
    monkeypatch.setattr(ledger, "asyncio", clock)
    return clock


def queue_with(turns, names, immediate):
    definition = trilog.Client("127.0.0.1:1").queue("q")._definition
    queue = ledger.Ledger(Leases(definition, None, print), 0, turns, mock.Mock())
    process = mock.Mock(is_being_killed=False)
    queue.assignments.append(Assignment(process, 0, Plan(definition, len(names), False)))
    queue.receive(
        {"jobs": [{"job": name, "last_attempt": False} for name in names], "may_prefetch": True},
        immediate,
    )
    return queue, queue.assignments[0]


@pytest.mark.parametrize(
    ("run_seconds", "had_room", "is_same_queue", "pauses"),
    [
        (2, True, False, True),
        (0.1, True, False, False),
        (2, False, False, False),
        (2, True, True, False),
    ],
)
def test_a_queue_pauses_only_after_a_long_job_that_has_kept_another_queue_from_starting(
    clock, run_seconds, had_room, is_same_queue, pauses
):
    turns = Turns(START_SECONDS)
    if is_same_queue:
        blocking, own = other, others = queue_with(turns, ["blocks", "late"], 2)
    else:
        blocking, own = queue_with(turns, ["blocks"], 1)
        other, others = queue_with(turns, ["late"], int(had_room))
    blocking.start(own, "blocks")
    clock.advance(run_seconds)
    blocking.end(own, "blocks", "done", {}, run_seconds)
    other.end(others, "late", "release", {}, math.inf)
    assert (blocking.demand() is None) == pauses
    clock.advance(0.25)
    assert blocking.demand() is not None


def test_deliveries_share_a_timer_and_keep_their_own_deadlines(clock):
    queue, assignment = queue_with(Turns(START_SECONDS), ["first"], 1)
    queue.start(assignment, "first")
    for name in ("late", "started", "later"):
        clock.advance(0.25)
        queue.receive({"jobs": [{"job": name, "last_attempt": False}], "may_prefetch": True}, 0)
    queue.start(assignment, "started")
    released = []
    for _ in range(5):
        assert len(clock.timers) == 1
        clock.advance(0.24)
        released.append(sorted(assignment.overdue))
    assert released == [[], [], ["late"], ["late"], ["late", "later"]]
    assert clock.timers == []


def test_an_old_missed_start_causes_no_pause():
    turns = Turns(1)
    turns.record_missed_start("other", 100)
    assert [turns.pause_after("blocking", 2, now) for now in (102, 110)] == [0.25, 0]


@pytest.mark.parametrize(("fields", "wanted"), [({}, 26), ({"fair": True}, 7)])
def test_a_fair_queue_prefetches_fewer_jobs(clock, fields, wanted):
    queue, _ = queue_with(Turns(START_SECONDS), ["first"], 1)
    queue._demand._prefetch = 1_000
    queue._demand.record_run(1 / 256)
    queue.receive({"jobs": [], "may_prefetch": True, **fields}, 0)
    idle = Assignment(mock.Mock(), 0, Plan(None, 1, False))
    assert queue._demand.of([idle], 0) == {"max": wanted, "immediate": 1}
