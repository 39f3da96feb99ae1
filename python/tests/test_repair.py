"""These tests check the repair of dead jobs and of dead children."""

from datetime import timedelta

from processes import PATIENCE, eventually, fails_with

from trilog.testing import run_job


def test_a_rerun_takes_the_place_of_its_dead_original(client, name, work):
    queue = client.queue(name, history=True, retries=0)

    @queue.handler
    def charge(job):
        if "~rerun-" not in job.id:
            raise RuntimeError("down")
        return [job.wait_for("paid").value, job.headers]

    work(queue)
    _, signalled = queue.add(1, id="a"), queue.add(2, id="b")
    eventually(lambda: queue.counts().dead == 2)
    signalled.signal("early")
    assert queue.search(ended_until=timedelta(hours=1)).jobs == []
    report = queue.rerun(state="dead", ended_since=timedelta(hours=1))
    assert (report.added, report.retired, report.still_dead) == (2, 2, [])
    assert [
        one.name for one in eventually(lambda: queue.job(id="b").history().timeline.signals)
    ] == ["early"]
    queue.job(id="a").signal("paid", 7)
    assert queue.job(id="a").result(PATIENCE) == [7, {}]
    with fails_with("no_such_job", "it is done"):
        queue.rerun(id="a", state="dead")


def test_retrying_a_repairable_child_continues_its_parent(client, name, work):
    queue = client.queue(name, retries=0)
    labels = []

    @queue.handler
    def ship(job):
        if job.parent:
            return labels[0]
        [label] = job.children("label", [queue.child(1)], timeout=job.data, repairable=True)
        return [label.state, label.result]

    assert run_job(queue, None).state == "suspended"
    assert run_job(queue, 60).result == ["cancelled", None]
    work(queue)
    order = queue.add(None)

    def children():
        return [child for step in order.timeline()["steps"] for child in step["children"]]

    eventually(lambda: any(one.get("awaits_retry") for one in children()))
    [step] = order.history().timeline.steps
    assert [(child.group, child.awaits_retry) for child in step.children] == [(name, True)]
    labels.append("printed")
    assert queue.retry(state="dead") == 1
    assert order.result(PATIENCE) == ["done", "printed"]
