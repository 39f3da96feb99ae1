"""These tests check the settings for keys and histories, and the calls that select by key."""

import asyncio
from datetime import timedelta

from processes import fails_with

import trilog
from trilog._definition import topic_exists


def features_of(queue):
    settings = queue.describe()["settings"]
    return [settings[name] for name in ("per_key", "debounce", "history")]


def test_settings_are_declared_changed_and_removed(client, name):
    per_key = trilog.PerKey(concurrency=2, rate=trilog.Rate(10, timedelta(minutes=1)))
    queue = client.queue(name, per_key=per_key, history=trilog.History(keep=60, log_topic=False))
    limits, _, history = features_of(queue)
    assert limits == {"fair": True, "concurrency": 2, "rate": {"limit": 10, "period_seconds": 60}}
    assert (history["topic"], history["log_topic"]) == (f"{name}.history", None)
    with fails_with("invalid_argument", "Remove one of the two settings"):
        queue.configure(debounce=trilog.Debounce(5))
    with fails_with("invalid_argument", "not a trilog.PerKey"):
        queue.configure(per_key={"concurrency": 2})
    queue.configure(per_key=None, debounce=trilog.Debounce(5), history=False)
    assert features_of(queue) == [None, {"quiet_seconds": 5, "longest_seconds": 50}, None]


def test_a_queue_is_deleted_with_its_history(client, name):
    def existing():
        topics = (f"{name}.history", f"{name}.history.logs")
        return [client._transport.run(topic_exists(topic)) for topic in topics]

    queue = client.queue(name, history=True)
    queue.add(1)
    assert existing() == [True, True]
    queue.delete()
    assert existing() == [False, False]


def test_jobs_are_listed_retried_and_cancelled_by_key(server, client, name):
    queue = client.queue(name)
    queue.add_many(trilog.NewJob(at, key=key, delay=600) for at, key in enumerate("aüa"))
    assert [job["message"] for job in queue.list(key="a")] == ["0", "2"]
    assert queue.retry(key="ü", state="delayed") == 1
    assert queue.keys() == trilog.KeyList([trilog.KeyCounts("ü", 1, 0)], 1, complete=True)
    with fails_with("invalid_argument", "a condition is None. Give key a value"):
        queue.cancel(key=None, state="delayed")
    for select in (queue.list, queue.search, client.search_jobs):
        with fails_with("invalid_argument", "the key is None"):
            select(key=None)
    assert queue.list(key="") == []

    async def cancel():
        async with trilog.AsyncClient(server.address) as other:
            return await other.queue(name).cancel(key="a")

    assert asyncio.run(cancel()) == 2
    assert [(job["key"], job["state"]) for job in queue.list()] == [("ü", "ready")]
