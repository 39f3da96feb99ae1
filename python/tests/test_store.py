"""These tests use the key-value store of a real server through both forms of the client."""

import asyncio
import itertools
import signal
from concurrent import futures
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest
from both_forms import after_responses, client_in, lose_first_response
from processes import PATIENCE, Server, fails_with

import trilog
from trilog import _permits
from trilog._store import listing, operations
from trilog._store.changes import ChangeReader
from trilog._store.write_count import WriteCount

KEYS = ["a/b", "a//b/", "..", "a/../b", "ä 😀+%2F?&#=", "take", "\n\0", b"\xff/\xfe", "é" * 2000]


def test_keys_and_values_arrive_unchanged(either, name):
    kv, prefix = either.kv, name.encode() + b"/"
    keys = [prefix + (key if isinstance(key, bytes) else key.encode()) for key in KEYS]
    values = [b"", b"\xff\0", "\ufeffä\r\n\n".encode(), bytes(1 << 20)]
    stored, start = dict(zip(keys, itertools.cycle(values))), kv.revision()
    for key, value in stored.items():
        revision = kv.set(key, value)
        entry = kv.get(key)
        assert (entry.key_bytes, entry.value, entry.revision) == (key, value, revision)
    assert [(one.key_bytes, one.value) for one in kv.list(prefix).entries] == sorted(stored.items())
    changes = itertools.islice(kv.watch(prefix, after=start), len(stored))
    assert [(one.key_bytes, one.value) for one in changes] == list(stored.items())
    assert [one.key_bytes for one in kv.list(prefix + b"\xff").entries] == [prefix + b"\xff/\xfe"]
    assert all(kv.delete(key) and not kv.delete(key) and kv.get(key) is None for key in keys)
    for value in ({"a": [1, None, True, 2**63]}, None, 1.5):
        kv.set("..", value)
        assert kv.get("..").json() == value
    kv.set("..", b"\xff")
    with fails_with("malformed"):
        kv.get("..").text()


def test_invalid_calls_are_refused(either):
    for code, call in [
        ("invalid_key", lambda: either.kv.get("")),
        ("invalid_key", lambda: either.kv.get("\ud800")),
        ("key_too_large", lambda: either.kv.get("a" * 4097)),
        ("value_too_large", lambda: either.kv.set("a", bytes((1 << 20) + 1))),
        ("invalid_argument", lambda: either.kv.set("a", object())),
        ("invalid_argument", lambda: either.kv.set("a", 1, ifRevision=0)),
        ("invalid_argument", lambda: either.kv.set("a", 1, if_revision=False)),
        ("invalid_argument", lambda: either.kv.set("a", 1, fence=7)),
        ("invalid_argument", lambda: either.kv.set("a", 1, ttl=0)),
    ]:
        with fails_with(code):
            call()


def test_conditions_and_times_to_live(either, name):
    kv = either.kv
    first = kv.set(name, 1, if_revision=0, ttl=timedelta(hours=1))
    for revision in (0, first + 1):
        with fails_with("revision_differs"):
            kv.set(name, 2, if_revision=revision)
    assert kv.get(name).expires_at.tzinfo is not None
    assert kv.renew(name, ttl=0.01, if_revision=first) == first
    kv.set(name + "/other", 1)
    change = next(kv.watch(name, after=first, exact=True))
    assert (change.type, change.key, change.value, change.json()) == ("expire", name, None, None)
    with fails_with("revision_differs"):
        kv.renew(name, ttl=1, if_revision=first)
    with fails_with("no_such_key"):
        kv.renew(name, ttl=1)


def test_a_write_whose_response_is_lost_takes_effect_once(either, name, monkeypatch):
    lost = lose_first_response(monkeypatch, "PUT")
    assert either.kv.set(name, 1, if_revision=0) == either.kv.get(name).revision
    assert lost


def test_a_list_of_several_pages_shows_one_revision(client, name, monkeypatch):
    kv, prefix = client.kv, name + "/"
    for key in "bdfhj":
        kv.set(prefix + key, "old")
    writes = [
        lambda: (kv.set(prefix + "a", "new", ttl=3600), kv.delete(prefix + "b")),
        lambda: (kv.set(prefix + "d", "new"), kv.set(prefix + "z", "new")),
    ]

    def write_between_pages(request):
        if request.path == "/kv" and writes:
            writes.pop(0)()

    monkeypatch.setattr(listing, "_MAX_PAGE", 2)
    after_responses(monkeypatch, write_between_pages)
    page = kv.list(prefix)
    assert page.entries == [kv.get(prefix + key) for key in "adfhjz"]
    assert not page.more and page.revision >= page.entries[-1].revision
    part = kv.list(prefix, after=prefix + "a", limit=3)
    assert (part.entries, part.more) == (page.entries[1:4], True)
    assert kv.list(prefix, after="a").entries == page.entries
    assert kv.list(prefix, after="z").entries == []


def test_a_watch_from_another_store_is_refused(either):
    with fails_with("changes_forgotten"):
        next(either.kv.watch(after=either.kv.revision() + 10**12))


@pytest.mark.parametrize("closes", [False, True])
def test_a_watch_ends_from_its_loop_and_from_another_thread(either, name, closes):
    start = either.kv.set(name, 0)
    either.kv.set(name, 1)
    last = either.kv.set(name, 2)
    watch, seen = either.kv.watch(name, after=start), []
    for change in watch:
        seen.append(change.json())
        either.close() if closes else watch.stop()
    assert seen == [1]
    with ThreadPoolExecutor() as threads:
        idle = either.kv.watch(name, after=last)
        waiting = threads.submit(list, idle)
        with pytest.raises(futures.TimeoutError):
            waiting.result(0.5)
        either.close() if closes else idle.stop()
        assert waiting.result(PATIENCE) == []


def test_idle_watches_hold_up_no_call_and_survive_cancellation(server, name, monkeypatch):
    monkeypatch.setattr(_permits, "MAX_REQUESTS", 1)

    async def main():
        async with trilog.AsyncClient(server.address) as client:
            watch = client.kv.watch(name, after=await client.kv.revision())
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(anext(watch), 0.2)
            waiting = asyncio.ensure_future(anext(watch))
            await asyncio.sleep(0.1)
            revision = await client.kv.set(name, 1, timeout=5)
            assert (await waiting).revision == revision

    asyncio.run(main())


@pytest.mark.parametrize("form", ["blocking", "asyncio"])
def test_a_watch_outlasts_an_outage(tmp_path, form):
    with Server(tmp_path) as first, client_in(form, first.address, timeout=0.2) as client:
        writer = trilog.Client(first.address)
        watch = client.kv.watch("a", after=writer.kv.set("a", 0))
        writer.kv.set("a", 1)
        assert next(watch).json() == 1
        with ThreadPoolExecutor() as threads, watch:
            waiting = threads.submit(next, watch)
            first.signal_all(signal.SIGKILL)
            first.status()
            with Server(tmp_path, listen=first.address, data=first.data) as second:
                assert second.address
                writer.kv.set("a", 2)
                assert waiting.result(PATIENCE).json() == 2


def test_a_stream_may_be_cut_at_any_byte():
    head = b"HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\n\r\nretry: 1000\nid: 5\n\n:\n\n"
    failure = b'event: failure\ndata: {"code":"changes_forgotten","message":"Gone"}\n\n'
    for event, status in [(b'data: {"key":"a: b"}\nid: 9\n\n', 200), (failure, 400)]:
        reader = ChangeReader(5, float("inf"))
        *early, last = [reader.feed(bytes([byte])) for byte in head + event]
        assert not any(early) and last.status == status and not reader.is_reusable
        assert (b'[{"key": "a: b"}], "revision": 9' in last.body) == (status == 200)


def refusal(code, message="", *, is_repeat=False):
    error = trilog.TrilogError(code, message)
    error._follows_lost_response = is_repeat
    return error


def test_a_write_with_an_old_count_is_repeated_only_if_it_cannot_have_happened():
    write = operations.delete("a", {}, count := WriteCount())
    assert next(write).path == "/store"
    assert write.send({"store_writes": 5}).fields["store_writes"] == 5
    assert write.throw(refusal("session_expired")).path == "/store"
    assert write.send({"store_writes": 70_000}).fields["store_writes"] == 70_000
    with pytest.raises(StopIteration):
        write.send({"existed": True, "store_writes": 70_001})
    write = operations.delete("a", {}, count)
    assert next(write).fields["store_writes"] == 70_001
    with fails_with("outcome_unknown"):
        write.throw(refusal("session_expired", is_repeat=True))


def test_a_write_with_a_given_id_has_no_count():
    given = next(operations.delete("a", {"request_id": "mine"}, WriteCount()))
    assert given.method == "DELETE" and "store_writes" not in given.fields


def test_a_watch_needs_one_connection_for_all_its_changes(either, client, name, monkeypatch):
    readers = []
    finish = ChangeReader.finish
    monkeypatch.setattr(ChangeReader, "finish", lambda *it: (readers.append(it[0]), finish(*it))[1])
    watch = either.kv.watch(name, after=client.kv.revision())
    for number in range(5):
        client.kv.set(name, number)
        assert next(watch).json() == number
    assert len(readers) >= 5 and all(reader.is_reusable for reader in readers)
