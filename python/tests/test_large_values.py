"""The values of steps that do not fit the record of their job, in both forms of a handler."""

import contextlib
import json

import pytest
from both_forms import after_responses
from processes import PATIENCE, eventually, fails_with
from releases import Releases, reaches
from slow_link import SlowLink

import trilog
from trilog import _clock, _pieces
from trilog._requests import Attempts
from trilog.testing import replay_jobs, run_job

MIB = 1024 * 1024
VALUES = {
    # The pieces of the first divide its characters, and one of the second begins with a BOM.
    "largest": "é" * (2 * MIB - 1),
    "marks": "x" * 32_767 + "\ufeff" * 100_000,
    "many items": [1] * 100_000,
    "more items": [{"at": at, "text": '"\\\n'} for at in range(30_000)],
    # One piece has hundreds of these, which the later pages push to the disk.
    **{f"note {at}": f"{at:100}" for at in range(200)},
    **{f"page {at}": f"{at} " * 20_000 for at in range(30)},
}


@pytest.fixture
def requests(monkeypatch):
    """The answered requests of this process, which does not include a supervisor."""
    seen = []
    after_responses(monkeypatch, seen.append)
    return seen


def routes_of(requests):
    return [request.path.rpartition("/")[2] for request in requests]


def replace_responses(monkeypatch, route, status, code, times):
    original, remaining = Attempts.after_response, list(range(times))

    def after_response(attempts, *response):
        if attempts._request.path.endswith(route) and remaining:
            remaining.pop()
            body = json.dumps({"status": "failure", "code": code, "message": f"It is {code}"})
            response = (status, body.encode(), *response[2:])
        return original(attempts, *response)

    monkeypatch.setattr(Attempts, "after_response", after_response)
    return remaining


def agent_of(releases, values):
    async def handle(job):
        for name, value in values.items():
            if await releases.step(job, name, value) != value:
                raise trilog.PermanentError(f"{name} has changed")
        await job.wait_for("go")
        return job.attempt

    return handle


def test_every_value_returns_in_a_worker_and_in_a_replay(releases):
    queue = releases.deploy(agent_of(releases, VALUES), 1)
    job = reaches(queue.add(None), "suspended")
    assert job.timeline()["steps"][0]["omitted_bytes"] == 4 * MIB
    assert [one.next_calls for one in replay_jobs(queue).jobs] == [["go"]]
    job.signal("go")
    assert job.result(PATIENCE) == 1 and releases.effects == list(VALUES)


def test_a_job_within_the_limits_of_a_record_sends_no_further_request(releases, requests):
    job = releases.deploy(agent_of(releases, {"page": "x" * 262_142}), 1).add(None)
    reaches(job, "suspended").signal("go")
    job.result(PATIENCE)
    of_worker = [one for one in requests if "job" in (one.fields or {})]
    assert routes_of(of_worker) == ["version", "step", "wait", "wait"]


def test_lost_responses_and_a_new_coordinator_repeat_no_step(releases, monkeypatch):
    counts = dict.fromkeys(("upload", "step", "download"), 0)

    def is_lost(request):
        if (route := routes_of([request])[0]) not in counts:
            return False
        counts[route] += 1
        return counts[route] % 2 == 0

    after_responses(monkeypatch, is_lost)
    refusals = replace_responses(monkeypatch, "/step", 409, "upload_needed", 1)
    failures = replace_responses(monkeypatch, "/download", 503, "unavailable", 3)
    values = {name: name * 400_000 for name in "ab"}
    job = releases.deploy(agent_of(releases, values), 1).add(None)
    reaches(job, "suspended").signal("go")
    assert job.result(PATIENCE) == 1 and releases.effects == ["a", "b"]
    assert refusals == failures == []


def test_a_lost_value_makes_its_job_dead_without_running_its_step(releases, monkeypatch):
    job = releases.deploy(agent_of(releases, {"page": "x" * MIB}), 1).add(None)
    replace_responses(monkeypatch, "/download", 410, "value_lost", 1)
    reaches(job, "suspended").signal("go")
    with fails_with("job_failed", "It is value_lost"):
        job.result(PATIENCE)
    assert releases.effects == ["page"]


def test_the_log_of_a_value_that_is_too_large_does_not_blame_a_suspension(releases, caplog):
    job = releases.deploy(agent_of(releases, {"page": "x" * 4 * MIB}), 1).add(None)
    with fails_with("job_failed", "step 'page'.*4,194,304"):
        job.result(PATIENCE)
    eventually(lambda: "will not be retried: Cannot store the value of step 'page'" in caplog.text)
    assert "Suspended" not in caplog.text


@pytest.mark.parametrize("has_server", [True, False])
def test_the_steps_of_a_job_have_up_to_64_mib(releases, requests, has_server):
    handle = agent_of(releases, {str(at): "x" * (4 * MIB - 2) for at in range(17)})
    reason = "step ['\"]16['\"]: the steps of a job have at most 67,108,864 bytes"
    with pytest.raises((trilog.JobFailedError, trilog.PermanentError), match=reason):
        if not has_server:
            raise run_job(releases.declare(handle, 1), None).errors[0]
        releases.deploy(handle, 1).add(None).result(PATIENCE)
    pieces = [one for one in requests if one.path.endswith("upload") and one.fields["name"] == "16"]
    assert len(pieces) == has_server


def test_a_job_without_a_server_has_large_values_but_small_cursors(form):
    local = Releases(trilog.Client(), "agents", form)
    queue = local.declare(agent_of(local, VALUES), 1)
    run = run_job(
        queue, None, steps={"largest": VALUES["largest"]}, signals=[trilog.Signal("go", 1)]
    )
    assert run.state == "done" and run.steps == VALUES

    async def save(job):
        for name in "abc":
            await job.save(name, "x" * 200_000)

    assert "at most 524,288 bytes" in str(
        run_job(local.declare(save, 1), None, version=0).errors[0]
    )


@contextlib.contextmanager
def behind_slow_link(server, name, form):
    with SlowLink(server.address) as link, trilog.Client(link.address) as far:
        releases, link.up, link.down = Releases(far, name, form), 150_000, 150_000
        try:
            yield releases
        finally:
            releases.stop()


def test_slow_transfers_outlast_the_timeout_and_the_lease(server, name, form, requests):
    """Three jobs compete for two turns, while each sends and then reads for several seconds."""
    with behind_slow_link(server, name, form) as releases:
        handle = agent_of(releases, {"page": "x" * (MIB // 2)})
        queue = releases.deploy(handle, 1, timeout=1, lease=4, retries=0, concurrency=3)
        jobs = [queue.add(None) for _ in range(3)]
        for job in jobs:
            reaches(job, "suspended")
        for job in jobs:
            job.signal("go")
        assert [job.result(PATIENCE) for job in jobs] == [1] * 3
    pieces = [one.fields["text"] for one in requests if one.path.endswith("/upload")]
    assert sum(map(len, pieces)) == 3 * (MIB // 2 + 2) and releases.effects == ["page"] * 3


def test_the_size_of_a_piece_follows_the_link(monkeypatch):
    now, sizes, size = 0.0, [], _pieces.PieceSize()
    monkeypatch.setattr(_clock, "monotonic", lambda: now)
    for rate in [10 * MIB] * 5 + [62_500] * 5:
        with size.measuring(4 * MIB, seconds=1) as piece_bytes:
            now += piece_bytes / rate
            sizes.append(piece_bytes // 1024)
    assert sizes == [32, 64, 128, 256, 256, 256, 128, 64, 32, 32]
