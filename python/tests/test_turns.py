"""These tests check that a queue whose handlers block a worker lets its other queues go first."""

import math
from unittest import mock

import pytest

import trilog
from trilog._worker import leases
from trilog._worker.turns import Turns


class Clock:
    """Stands for the module `time`. Only a wait with a timeout lets time pass."""

    now = 100.0

    def monotonic(self):
        return self.now

    def wait(self, seconds):
        self.now += seconds


@pytest.fixture
def clock(monkeypatch):
    monkeypatch.setattr(leases, "time", Clock())
    return leases.time


def queue_with(turns, clock, names, immediate):
    definition = trilog.Client("127.0.0.1:1").queue("q")._definition
    queue = leases.Leases(definition, 1, 0, "worker", False, mock.Mock(), turns)
    jobs = [{"job": name} for name in names]
    response = {"jobs": jobs, "may_prefetch": True, "lease_seconds": 30}
    queue._send_take = mock.Mock(return_value=response)
    queue._has_room.wait = clock.wait
    queue._take({"max": len(names), "immediate": immediate})
    return queue


@pytest.mark.parametrize(
    ("run_seconds", "had_room", "is_same_queue", "pause"),
    [(2, True, False, 0.25), (0.1, True, False, 0), (2, False, False, 0), (2, True, True, 0)],
)
def test_a_queue_pauses_only_after_a_long_job_that_has_kept_another_queue_from_starting(
    clock, run_seconds, had_room, is_same_queue, pause
):
    turns = Turns(leases.START_SECONDS)
    if is_same_queue:
        blocking = other = queue_with(turns, clock, ["blocks", "late"], 2)
    else:
        blocking = queue_with(turns, clock, ["blocks"], 1)
        other = queue_with(turns, clock, ["late"], int(had_room))
    other.end("late", "release", {}, math.inf)
    clock.wait(run_seconds)
    blocking.end("blocks", "done", {}, run_seconds)
    ended_at = clock.now
    assert blocking._await_demand() == {"max": 1, "immediate": 1}
    assert clock.now - ended_at == pause


def test_an_old_missed_start_causes_no_pause():
    turns = Turns(1)
    turns.record_missed_start("other", 100)
    assert [turns.pause_after("blocking", 2, now) for now in (102, 110)] == [0.25, 0]
