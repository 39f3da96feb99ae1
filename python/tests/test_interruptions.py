"""The time limits of an application reach it, and leave the library usable."""

import contextlib
import signal
import socket
import sys

import pytest
from senders import READ

import trilog
from trilog._http import ResponseReader
from trilog._worker.channel import Channel


def with_names(number, frame):
    raise TimeoutError("timed out")


def without_names(*_):
    raise TimeoutError


@pytest.mark.parametrize("handler", [with_names, without_names])
@pytest.mark.parametrize(
    "method, is_pooled", [("connect", False), ("send", False), ("recv", False), ("recv", True)]
)
def test_a_timeout_from_a_signal_handler_ends_a_call(mock_cluster, handler, method, is_pooled):
    def profile(frame, event, function):
        if event == "c_call" and function.__qualname__ == f"socket.{method}":
            signal.raise_signal(signal.SIGINT)

    with trilog.Client(mock_cluster.address(0)) as client, contextlib.ExitStack() as stack:
        stack.callback(signal.signal, signal.SIGINT, signal.signal(signal.SIGINT, handler))
        stack.callback(sys.setprofile, None)
        if is_pooled:
            client._transport.send(READ)
        with pytest.raises(TimeoutError):
            sys.setprofile(profile)
            client._transport.send(READ)
        assert client._transport.send(READ)["by"] == 0


@pytest.mark.parametrize("callback", [one for one in vars(ResponseReader) if one.startswith("on_")])
def test_the_parser_swallows_no_interruption(monkeypatch, callback):
    def interrupt(*_):
        raise KeyboardInterrupt

    monkeypatch.setattr(ResponseReader, callback, interrupt)
    with pytest.raises(KeyboardInterrupt):
        ResponseReader().feed(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}")


def test_an_interruption_does_not_keep_the_lock_of_the_channel():
    def profile(frame, event, _):
        if event == "c_return" and channel._lock.locked():
            raise KeyboardInterrupt

    near, far = socket.socketpair()
    channel = Channel(near)
    with near, far, pytest.raises(KeyboardInterrupt):
        sys.setprofile(profile)
        channel.send(("line",))
    assert not channel._lock.locked()
    channel.close()
