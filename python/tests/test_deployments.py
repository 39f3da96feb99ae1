"""These tests run the workers of two releases of an application on one queue."""

import time
from typing import Literal

import pytest
from processes import PATIENCE, eventually, run_trilog

import trilog
from trilog.testing import run_job

Old, New = Literal["welcome"], Literal["welcome", "invoice"]


def test_an_old_worker_leaves_a_job_that_it_refuses_to_a_new_one(
    server, client, name, work, caplog
):
    old, new = (client.queue(name, input=kinds, retries=0) for kinds in (Old, New))
    old.handler(lambda job: "old")
    new.handler(lambda job: job.attempt)
    job = new.add("invoice")
    worker = work(old)
    eventually(lambda: f"Job {job.address} was released" in caplog.text)
    logs = ("job", "logs", name, job.address, "--bootstrap", server.address)
    eventually(lambda: "is invalid: Cannot use the input of the job" in run_trilog(*logs))
    worker.stop()
    work(new)
    assert job.result(PATIENCE) == 1


@pytest.mark.parametrize("options", [{"invalid_input_grace": 0}, {"invalid_input_grace": 0.5}])
def test_a_refused_job_dies_with_the_reason_once_the_grace_is_over(client, name, work, options):
    old = client.queue(name, input=Old, **options)
    old.handler(lambda job: "old")
    work(old).ready.wait(PATIENCE)
    with pytest.raises(trilog.JobFailedError, match="Cannot use the input of the job") as failed:
        client.queue(name).add("invoice").result(PATIENCE)
    assert (failed.value.state, failed.value.attempts) == ("dead", 1)


def test_the_grace_begins_when_a_job_is_due():
    queue = trilog.Client("127.0.0.1:1").queue("mail", invalid_input_grace=60)
    error_for = queue._definition.invalid_input.error_for
    job = {"address": "mail/0/0", "time": "2020-01-01T00:00:00.000Z"}
    due = {"trilog-not-before": str(int(time.time() * 1000))}
    assert isinstance(error_for({**job, "headers": due}, "wrong"), trilog.Release)
    for headers in ({}, {"trilog-not-before": "soon"}, {"trilog-not-before": "1e18"}):
        assert isinstance(error_for({**job, "headers": headers}, "wrong"), trilog.PermanentError)


def test_a_finished_job_is_replaced_once_its_id_is_freed(client, name, work):
    queue = client.queue(name)
    queue.handler(lambda job: job.data)
    work(queue)
    assert queue.add(1, id="doc").result(PATIENCE) == 1
    assert queue.cancel(id="doc", free_finished_id=True) == 0
    assert queue.add(2, id="doc").result(PATIENCE) == 2


def test_children_that_have_not_ended_at_the_timeout_are_cancelled(client, name, work):
    parents, idle = (client.queue(name + suffix) for suffix in ("", "-idle"))
    parents.handler(lambda job: job.children("all", [idle.child(0)], timeout=0.1)[0].state)
    work(parents)
    assert parents.add(None).result(PATIENCE) == "cancelled"
    idle.handler(lambda job: job.wait_for("never"))
    assert run_job(parents, None).result == "cancelled"


@pytest.fixture
def deploy(client, name, work):
    """Starts and stops a worker, and returns the description of its queue."""

    def run(**settings):
        queue = client.queue(name, **settings)
        queue.handler(lambda job: job.data)
        worker = work(queue)
        assert worker.ready.wait(PATIENCE)
        worker.stop()
        return queue.describe()

    return run


def test_a_rollback_restores_the_settings_of_its_declaration(client, name, deploy):
    deploy(per_key=trilog.PerKey(concurrency=3), timeout=5, retries=3)
    kept = deploy(per_key=trilog.PerKey(), retries=3, reset_omitted=False)["settings"]
    assert (kept["timeout_seconds"], kept["per_key"]["concurrency"]) == (5, None)
    with pytest.raises(trilog.TrilogError, match=f"run trilog group set {name} --no-fair$"):
        client.queue(name).configure(ordered=True)
    reset = deploy(ordered=True)["settings"]
    assert (reset["ordered"], reset["per_key"], reset["retries"]) == (True, None, 12)


def test_an_override_lasts_until_the_code_changes_that_setting(client, name, deploy):
    deploy(concurrency=10, timeout=5)
    client.queue(name).configure(concurrency=1, timeout=7)
    described = deploy(concurrency=10, timeout=6)
    settings = described["settings"]
    assert (settings["concurrency"], settings["timeout_seconds"]) == (1, 6)
    assert described["overrides"] == [{"setting": "concurrency", "value": "1", "declared": "10"}]
    client.queue(name).configure(reset_omitted=True)
    described = client.queue(name).describe()
    assert (described["settings"]["concurrency"], described["overrides"]) == (10, [])


def test_a_starting_worker_reports_other_partitions_and_adds_none(name, deploy, caplog):
    deploy(partitions=2)
    deploy()
    deploy(partitions=3)
    deploy(partitions=1)
    lines = [line for line in caplog.messages if "trilog topic alter" in line]
    assert len(lines) == 2
    assert lines[0].endswith(
        f"has 2. To add partitions, run trilog topic alter --partitions 3 {name}"
    )
    assert "declares 1 partition, but its topic has 2. Declare 2" in lines[1]
