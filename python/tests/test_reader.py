"""These tests read partitions of a real server through both forms of the client."""

import asyncio
from concurrent import futures
from datetime import datetime, timedelta

import pytest
from both_forms import lose_first_response
from processes import PATIENCE, fails_with

import trilog
from trilog._requests import addition, change


@pytest.fixture
def send(client, name):
    """Creates the topic, and returns a function that sends a message to it."""
    client._transport.send(change("POST", "/topics", {"name": name}))
    return lambda **fields: client._transport.send(addition(f"/topics/{name}/messages", fields))


def test_a_reader_starts_at_any_offset(either, name, send, monkeypatch):
    send(text="")
    send(base64="/wA=", key="ä", headers={"a": "b"})
    send(json={"n": 2})
    hour = timedelta(hours=1)
    places = "earliest", datetime.now() - hour, datetime.now() + hour, "latest"
    assert [either.offset(name, 0, at) for at in places] == [0, 0, 3, 3]
    lost = lose_first_response(monkeypatch, "GET")
    reader = either.reader(name, 0, offset=1)
    record = next(reader)
    assert (record.offset, record.key, record.value) == (1, "ä".encode(), b"\xff\0") and lost
    assert ("a", b"b") in record.headers and reader.offset == 2
    assert [one.json() for one in reader.read()] == [{"n": 2}]
    assert (reader.read(), reader.offset) == ([], 3)
    reader.seek(0)
    record = next(reader)
    assert (record.key, record.value) == (None, b"")


def test_a_reader_waits_until_it_is_stopped(either, name, send):
    reader = either.reader(name, 0, offset=0)
    with futures.ThreadPoolExecutor() as threads, reader:
        first = threads.submit(next, reader)
        send(text="a")
        assert first.result(PATIENCE).text() == "a"
        rest = threads.submit(list, reader)
        with pytest.raises(futures.TimeoutError):
            rest.result(0.2)
        reader.stop()
        assert rest.result(PATIENCE) == []
    with fails_with("cancelled"):
        reader.read()


def test_large_messages_come_in_several_pages(client, name, send):
    texts = [str(number) * 900_000 for number in range(4)]
    for text in texts:
        send(text=text)
    reader = client.reader(name, 0, offset=0)
    assert [next(reader).text() for _ in texts] == texts


def test_a_position_that_does_not_exist_is_reported(either, client, name, send):
    send(text="old")
    with fails_with("no_such_partition"):
        either.reader(name, 7, offset=0).read()
    with fails_with("offset_out_of_range"):
        either.reader(name, 0, offset=9).read()
    assert next(either.reader(name, 0, offset=9, on_behind="earliest")).text() == "old"
    failing = either.reader(name, 0, offset=0)
    restarting = either.reader(name, 0, offset=0, on_replaced="restart")
    assert next(failing) == next(restarting)
    client._transport.send(change("DELETE", "/topics", {"name": name}))
    client._transport.send(change("POST", "/topics", {"name": name}))
    send(text="new")
    send(text="newer")
    with fails_with("topic_replaced"):
        failing.read()
    assert next(restarting).text() == "new"


def test_a_callback_that_would_never_run_is_refused(either, name):
    async def on_loss(start, end):
        pass

    for callback in (on_loss, "log"):
        with fails_with("invalid_argument", "on_loss"):
            either.reader(name, 0, offset=0, on_loss=callback)


def test_a_loop_keeps_the_offset_at_the_message_in_hand(client, name, send):
    for text in "abc":
        send(text=text)
    reader = client.reader(name, 0, offset=0)
    for record in reader:
        assert reader.offset == record.offset
        if record.offset == 1:
            break
    assert reader.offset == 1
    assert (next(reader).offset, reader.offset) == (2, 3)

    async def offsets():
        async with trilog.AsyncClient(client._transport.connection.urls) as other:
            reader = other.reader(name, 0, offset=0)
            async for record in reader:
                yield reader.offset
                if record.offset == 2:
                    reader.stop()
            yield reader.offset

    async def collect():
        return [offset async for offset in offsets()]

    assert asyncio.run(collect()) == [0, 1, 2, 3]
