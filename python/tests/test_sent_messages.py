"""A message leaves at the next wait or save exactly once, with a server and without one."""

import pytest
from processes import eventually
from releases import reaches

import trilog
from trilog._requests import Request
from trilog.testing import run_job

unconnected = trilog.Client("127.0.0.1:1")


def asking(inbox):
    async def handler(job):
        job.send(inbox, "first")
        await job.wait_for("approved")
        job.send(inbox, "second")
        await job.sleep("rest", 0.01)
        job.send(inbox, "third")

    return handler


def importing(inbox):
    async def handler(job):
        async def rows(step):
            step.send(inbox, "begun")
            for row in range(job.saved("row", 0), 5):
                step.send(inbox, row)
                if row == 3 and job.attempt == 1:
                    raise OSError("connection timeout")
                await job.save("row", row + 1)

        await job.step("import", rows)

    return handler


def values_in(inbox, count):
    eventually(lambda: inbox.counts().ready >= count)
    assert inbox.counts().ready == count
    return sorted(one["message"].strip('"') for one in inbox.list())


def sent_by(form, handler_of, **options):
    queue = unconnected.queue("sender")
    queue.handler(form(handler_of(unconnected.queue("inbox"))))
    return [message.value for message in run_job(queue, None, **options).messages]


def test_a_request_leaves_before_its_approval(client, releases):
    inbox = client.queue(f"{releases.name}-inbox")
    job = releases.deploy(asking(inbox), 1).add(None)
    reaches(job, "suspended")
    eventually(lambda: inbox.counts().ready == 1)
    job.signal("approved")
    job.result()
    assert values_in(inbox, 3) == ["first", "second", "third"]


def test_a_save_takes_the_messages_that_follow_the_read_of_its_cursor(client, releases):
    inbox = client.queue(f"{releases.name}-inbox")
    releases.deploy(importing(inbox), 1).add(None).result()
    assert values_in(inbox, 6) == ["0", "1", "2", "3", "4", "begun"]


def test_run_job_agrees(form):
    assert sent_by(form, asking) == ["first"]
    signals = [trilog.Signal("approved", None)]
    assert sent_by(form, asking, signals=signals) == ["first", "second", "third"]
    assert sent_by(form, importing) == [0, 1, 2, 3, 4, "begun"]


def test_a_cursor_may_be_changed_in_place(form):
    def resuming(inbox):
        async def handler(job):
            async def one_row(step):
                if (position := job.saved("position", {"row": 0}))["row"] < 2:
                    step.send(inbox, position["row"])
                    position["row"] += 1
                    await job.save("position", position)
                    raise OSError("connection timeout")

            await job.step("import", one_row)

        return handler

    assert sent_by(form, resuming) == [0, 1]


def test_a_worker_that_does_not_know_the_cursor_gets_no_such_job(client, releases):
    queue = releases.deploy(asking(client.queue(f"{releases.name}-inbox")), 1)
    job = reaches(queue.add(None), "suspended")
    releases.stop()
    job.signal("approved")

    def take(wait_seconds, **headers):
        fields = {"version": 1, "wait_seconds": wait_seconds}
        request = Request("POST", queue._definition.work_path("take"), fields, headers=headers)
        return queue._transport.send(request)

    assert take(0)["jobs"] == []
    response = take(10, **{"trilog-knows-library-entries": "true"})
    assert response["guards_library_entries"]
    assert response["jobs"][0]["steps"][0]["value"] == ["approved"]


def test_a_message_after_the_end_of_the_job_is_refused():
    kept = []
    queue = unconnected.queue("late")
    queue.handler(kept.append)
    run_job(queue, None)
    with pytest.raises(trilog.TrilogError, match="has already completed"):
        kept[0].send("mail", 1)
