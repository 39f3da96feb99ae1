"""These tests run the workers of two releases of an application on one queue."""

import time
import types
from typing import Literal

import pytest
from processes import PATIENCE, eventually

import trilog
from trilog.testing import run_job

Old, New = Literal["welcome"], Literal["welcome", "invoice"]


def test_an_old_worker_leaves_a_job_that_it_refuses_to_a_new_one(client, name, work, caplog):
    old, new = (
        client.queue(name, input=kinds, retries=0, invalid_input_grace=600) for kinds in (Old, New)
    )
    old.handler(lambda job: "old")
    new.handler(lambda job: job.attempt)
    job = new.add("invoice")
    worker = work(old)
    eventually(lambda: f"Job {job.address} was released" in caplog.text)
    worker.stop()
    work(new)
    assert job.result(PATIENCE) == 1


@pytest.mark.parametrize("options", [{}, {"invalid_input_grace": 0.5}])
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


def test_a_worker_is_told_that_the_queue_of_its_children_is_declared_without_steps(caplog):
    client = trilog.Client("127.0.0.1:1")
    photos, videos = client.queue("photos"), client.queue("videos", steps=True)
    module = types.SimpleNamespace(sounds=client.queue("sounds"))

    def warned_queues(handler):
        albums = client.queue("albums", steps=True)
        albums.handler(handler)
        caplog.clear()
        trilog.Worker(albums)
        return [record.args[1] for record in caplog.records]

    def both(job):
        job.children("all", [photos.child(one) for one in job.data] + [module.sounds.child(0)])

    assert warned_queues(both) == ["photos", "sounds"]
    assert warned_queues(lambda job: job.children("all", [videos.child(photos.add(0))])) == []


def test_a_finished_job_is_replaced_once_its_id_is_freed(client, name, work):
    queue = client.queue(name)
    queue.handler(lambda job: job.data)
    work(queue)
    assert queue.add(1, id="doc").result(PATIENCE) == 1
    assert queue.cancel(id="doc", free_finished_id=True) == 0
    assert queue.add(2, id="doc").result(PATIENCE) == 2


def test_children_that_have_not_ended_at_the_timeout_are_cancelled(client, name, work):
    parents, idle = (client.queue(name + suffix, steps=True) for suffix in ("", "-idle"))
    parents.handler(lambda job: job.children("all", [idle.child(0)], timeout=0.1)[0].state)
    work(parents)
    assert parents.add(None).result(PATIENCE) == "cancelled"
    idle.handler(lambda job: job.wait_for("never"))
    assert run_job(parents, None).result == "cancelled"


def test_a_rollback_restores_the_settings_of_a_complete_declaration(client, name, work, caplog):
    def deploy(**settings):
        queue = client.queue(name, **settings)
        queue.handler(lambda job: job.data)
        assert run_job(queue, 1).result == 1
        worker = work(queue)
        assert worker.ready.wait(PATIENCE)
        worker.stop()

    deploy(per_key=trilog.PerKey(concurrency=3), timeout=5)
    deploy(per_key=trilog.PerKey())
    eventually(lambda: "its program omits: timeout 5s. Declare" in caplog.text)
    with pytest.raises(trilog.TrilogError, match=f"run trilog group set {name} --no-fair$"):
        client.queue(name).configure(ordered=True)
    deploy(ordered=True, reset_omitted=True)
    eventually(lambda: "has reset an omitted setting: fair turns for each key" in caplog.text)
    assert "has reset an omitted setting: timeout 5s" in caplog.text


@pytest.mark.parametrize("declared", ["workflow", "queue"])
@pytest.mark.parametrize(
    ("stored", "changes", "expected"),
    [
        ("workflow", {}, (True, 3600)),
        ("workflow", {"timeout": 7}, (True, 7)),
        ("workflow", {"steps": False}, (False, 0)),
        ("workflow", {"workflow": False}, (False, 0)),
        ("queue", {}, (False, 0)),
    ],
)
def test_a_reset_takes_its_default_timeout_from_the_stored_kind_of_queue(
    client, name, declared, stored, changes, expected
):
    getattr(client, stored)(name, timeout=5).add(1)
    queue = getattr(client, declared)(name)
    queue.configure(reset_omitted=True, **changes)
    settings = queue.describe()["settings"]
    assert (bool(settings.get("workflow")), settings["timeout_seconds"] or 0) == expected


def test_a_reset_gives_no_timeout_to_a_workflow_that_has_none(client, name):
    queue = client.workflow(name, timeout=0, retries=9)
    queue.add(1)
    queue.configure(reset_omitted=True)
    settings = queue.describe()["settings"]
    assert (settings["retries"], settings["timeout_seconds"] or 0) == (12, 0)
