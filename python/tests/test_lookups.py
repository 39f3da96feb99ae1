"""Both transports with a resolver that hangs or fails. A mock replaces it inside this process."""

import socket
import threading
from types import SimpleNamespace

import pytest
from processes import PATIENCE, eventually, fails_with

from trilog import _lookups
from trilog._http import endpoint_of
from trilog._requests import Request

IMPATIENT = Request("GET", "/topics", None, 0.1, timeout=0)
ONCE = Request("GET", "/topics", None, PATIENCE, timeout=0)


@pytest.fixture
def resolver(monkeypatch, mock_cluster):
    """The name of its `address` leads to the first server once `answers` is set."""
    port = mock_cluster.address(0).split(":")[1]
    mock = SimpleNamespace(address=f"slow.test:{port}", answers=threading.Event(), calls=0)
    resolve_number = socket.getaddrinfo

    def resolve(host, port, *_, **__):
        if host == "missing.test":
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        if host == "slow.test":
            mock.calls += 1
            mock.answers.wait()
        return resolve_number("127.0.0.1", port, 0, socket.SOCK_STREAM)

    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    yield mock
    mock.answers.set()


def is_resolving():
    return any(thread.name == "trilog-lookup" for thread in threading.enumerate())


def test_a_call_keeps_its_timeout_while_the_resolver_hangs(resolver, sender_to):
    with fails_with("unavailable"):
        sender_to(resolver.address, timeout=0.5).send()


def test_a_server_whose_name_hangs_is_left_for_another(resolver, mock_cluster, sender_to):
    sender = sender_to(resolver.address, mock_cluster.address(1))
    assert [sender.send()["by"] for _ in range(3)] == [1, 1, 1]


@pytest.mark.parametrize(("unused_seconds", "calls"), [(600, 1), (0, 2)])
def test_attempts_share_a_lookup_whose_late_result_serves_the_next(
    resolver, sender_to, monkeypatch, unused_seconds, calls
):
    monkeypatch.setattr(_lookups, "_UNUSED_SECONDS", unused_seconds)
    sender = sender_to(resolver.address)
    monkeypatch.setattr("trilog._requests.Attempts.should_leave", lambda *_: False)
    for _ in range(3):
        with fails_with("unavailable"):
            sender.send(IMPATIENT)
    resolver.answers.set()
    eventually(lambda: not is_resolving())
    assert (sender.send(ONCE)["by"], resolver.calls) == (0, calls)


def test_a_result_is_not_cached(resolver):
    resolver.answers.set()
    lookups, endpoint = _lookups.Lookups(), endpoint_of(f"http://{resolver.address}")
    for _ in range(2):
        assert lookups.use(endpoint, lookups.begin(endpoint))
    assert resolver.calls == 2


def test_a_name_that_does_not_exist_is_reported(resolver, sender_to):
    with fails_with("unavailable", "Name or service not known"):
        sender_to("missing.test:9001").send(ONCE)


def test_a_name_is_resolved_when_no_thread_can_start(resolver, monkeypatch):
    def refuse(_):
        raise RuntimeError("can't create new thread at interpreter shutdown")

    resolver.answers.set()
    lookups, endpoint = _lookups.Lookups(), endpoint_of(f"http://{resolver.address}")
    with monkeypatch.context() as patch:
        patch.setattr(threading.Thread, "start", refuse)
        assert lookups.use(endpoint, lookups.begin(endpoint))
