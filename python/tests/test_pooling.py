"""What the pools of urllib3 and aiohttp guard against. test_transports.py has broken responses."""

import asyncio
import contextlib
import errno
import itertools
import socket
import sys
from unittest import mock

import pytest
from processes import PATIENCE, eventually, fails_with
from senders import READ

import trilog
from trilog import _clock, _permits, _pooling, _sockets
from trilog._http import Limits, ResponseReader
from trilog._requests import Attempts, Request
from trilog._waiting import Wait

#: It fails unless its first connection works.
ONCE = Request("GET", "/topics", None, PATIENCE, timeout=0)
IMPATIENT = Request("GET", "/topics", None, 0.1, timeout=0)


@pytest.fixture(autouse=True)
def _without_witnesses(monkeypatch):
    monkeypatch.setattr(Attempts, "should_leave", lambda *_: False)


@pytest.fixture
def sender(mock_cluster, sender_to):
    return sender_to(mock_cluster.address(0))


def burst(cluster, sender):
    cluster.set(slow={0})
    calls = [sender.start(ONCE) for _ in range(4)]
    eventually(lambda: len(cluster.requests) == 4)
    cluster.set(slow=set())
    return [call.result(PATIENCE) for call in calls]


def test_one_dead_connection_ends_the_idle_ones(mock_cluster, sender):
    burst(mock_cluster, sender)
    mock_cluster.set(forgotten=list(mock_cluster.connections))
    with fails_with("unavailable"):
        sender.send(IMPATIENT)
    sender.send(ONCE)


@pytest.mark.parametrize("clock", ["monotonic", "wall"])
def test_a_connection_that_was_long_idle_is_closed(mock_cluster, sender, monkeypatch, clock):
    burst(mock_cluster, sender)
    mock_cluster.set(forgotten=list(mock_cluster.connections))
    now = getattr(_clock, clock)
    monkeypatch.setattr(_clock, clock, lambda: now() + 61)
    sender.send(ONCE)
    eventually(lambda: len(mock_cluster.connections) == 1)


def test_few_connections_are_kept_and_the_newest_is_used(mock_cluster, sender, monkeypatch):
    monkeypatch.setattr(_pooling, "MAX_IDLE", 2)
    burst(mock_cluster, sender)
    eventually(lambda: len(mock_cluster.connections) < 4)
    sender.send(), sender.send()
    assert mock_cluster.requests[-1] == mock_cluster.requests[-2]


def test_a_connection_in_use_is_not_kept_after_close(mock_cluster, sender):
    mock_cluster.set(slow={0})
    call = sender.start(ONCE)
    eventually(lambda: mock_cluster.requests)
    sender.close_transport()
    mock_cluster.set(slow=set())
    call.exception(PATIENCE)
    eventually(lambda: not mock_cluster.connections)


def test_a_request_that_crosses_the_end_of_its_connection_is_repeated(mock_cluster, sender):
    sender.send()
    mock_cluster.set(forgotten=list(mock_cluster.connections))
    call = sender.start()
    eventually(lambda: len(mock_cluster.requests) == 2)
    mock_cluster.forgotten[0].shutdown(socket.SHUT_RDWR)
    call.result(PATIENCE)


@pytest.mark.parametrize("first", ["drops", "refuses", "hangs"])
def test_the_other_addresses_of_a_name_are_tried(mock_cluster, sender_to, monkeypatch, first):
    (unused := mock_cluster.enter_context(socket.socket())).bind(("127.0.0.1", 0))
    broken = {
        "drops": mock_cluster.black_hole(),
        "refuses": f":{unused.getsockname()[1]}",
        "hangs": mock_cluster.address(0),
    }
    ports = [int(one.split(":")[1]) for one in (broken[first], mock_cluster.address(1))]
    found = [(socket.AF_INET, socket.SOCK_STREAM, 6, "", ("127.0.0.1", port)) for port in ports]
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: found)
    mock_cluster.set(hung={0})
    sender = sender_to(f"localhost:{ports[1]}")
    if first == "hangs":
        sender.start(IMPATIENT).exception(PATIENCE)
    assert sender.send(ONCE)["by"] == 1


def test_the_response_to_an_interrupted_request_reaches_no_other(mock_cluster):
    address, other = mock_cluster.address(0), Request("GET", "/topics", {"n": "2"})
    with trilog.Client(address) as client:
        send = mock.patch.object(
            socket.socket, "send", lambda to, data: interrupt(to.sendall(data))
        )
        with send, pytest.raises(KeyboardInterrupt):
            client._transport.send(READ)
        assert not client._transport._pool().sockets._idle

    async def main():
        transport = trilog.AsyncClient(address)._transport
        mock_cluster.set(slow={0})
        call = asyncio.create_task(transport.send(READ))
        await asyncio.to_thread(eventually, lambda: len(mock_cluster.requests) == 2)
        call.cancel()
        await asyncio.wait([call])
        mock_cluster.set(slow=set())
        assert (await transport.send(other))["query"] == {"n": "2"}

    asyncio.run(main())


def interrupt(*_):
    raise KeyboardInterrupt


def test_endless_headers_are_refused():
    (reader := ResponseReader()).feed(b"HTTP/1.1 200 OK\r\nx: ")
    with pytest.raises(OSError, match="too long"):
        for _ in range(20):
            reader.feed(b"x" * 65_536)


def test_a_refusal_is_still_read_after_the_error_of_macos():
    connection = mock.Mock(**{"send.side_effect": OSError(errno.EPROTOTYPE, "")})
    transfer = Wait(Limits(30, 30, 30)).begin_transfer(connection, 1)
    assert not _sockets._send(b"x", transfer)


@pytest.mark.parametrize("must_wait", [False, True])
def test_an_interruption_at_any_line_or_call_leaks_no_permit(must_wait):
    def run_interrupted(permits, events):
        def trace(frame, event, _):
            if frame.f_code.co_filename == _permits.__file__ and not next(events, False):
                interrupt()
            return trace

        earlier = sys.gettrace()
        with contextlib.suppress(KeyboardInterrupt):
            sys.settrace(trace)
            permits.run(0.001, lambda: True)
        sys.settrace(earlier)

    for count in range(100):
        permits, events = _permits.Permits(1), itertools.repeat(True, count)
        if must_wait:
            permits.run(0, lambda both=(permits, events): run_interrupted(*both))
        else:
            run_interrupted(permits, events)
        assert permits.run(0, lambda: True), count
