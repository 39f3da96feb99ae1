"""A test without a server has a store in memory, which answers as a real one does."""

import itertools

import pytest

import trilog
from trilog.testing import memory_store, run_job


def observe(client, prefix):
    """Uses the store, and returns what it has answered. Revisions count from the first write."""
    kv, seen = client.kv, []
    a, b = f"{prefix}/a", prefix.encode() + b"/\xff"
    first = kv.set(a, 1, if_revision=0)

    def attempt(call):
        try:
            seen.append(call())
        except trilog.TrilogError as error:
            seen.append(error.code)

    attempt(lambda: kv.set(a, 2, if_revision=0))
    attempt(lambda: kv.set(a, 2, if_revision=first) - first)
    for _ in range(2):
        attempt(lambda: kv.set(b, b"\0", request_id=prefix) - first)
    attempt(lambda: kv.renew(f"{prefix}/absent", ttl=60))
    attempt(lambda: kv.renew(a, ttl=60) - first)
    attempt(lambda: (kv.get(a).json(), kv.get(a).expires_at is None, kv.get(prefix)))
    page = kv.list(prefix, limit=1)
    seen.append((page.more, [one.key_bytes for one in kv.list(prefix, after=a).entries]))
    with client.lock(prefix, value="me") as lock:
        attempt(lambda: client.lock(prefix, wait=0))
        attempt(lambda: client.lock_holder(prefix).value)
        attempt(lambda: kv.delete(b, fence=lock))
    attempt(lambda: kv.delete(a, fence=lock))
    attempt(lambda: (kv.delete(b), client.lock_holder(prefix)))
    kv.set(a, 3, ttl=0.01)
    changes = itertools.islice(kv.watch(prefix, after=first), 5)
    return [*seen, *((one.type, one.key_bytes, one.value) for one in changes)]


def test_it_answers_as_a_real_store_does(either, name):
    with memory_store():
        local = observe(either, name)
    assert either.kv.list(name).entries == []
    assert local == observe(either, name)


@pytest.mark.parametrize("is_enclosed", [False, True])
def test_a_handler_does_not_reach_the_real_store(client, name, is_enclosed):
    queue = client.queue(name)

    @queue.handler
    def count(job):
        with client.lock(name):
            entry = client.kv.get(name)
            client.kv.set(name, number := (entry.json() if entry else 0) + 1)
            return number

    if is_enclosed:
        with memory_store():
            client.kv.set(name, 41)
            assert run_job(queue, None).result == client.kv.get(name).json() == 42
    else:
        assert [run_job(queue, None).result for _ in range(2)] == [1, 1]
    assert client.kv.get(name) is None
