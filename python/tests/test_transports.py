"""Both transports against a scripted server that answers as proxies and broken servers do."""

import asyncio
import contextlib
import gzip
import math
import socket
import threading

import pytest

from trilog._async_sockets import AsyncSockets
from trilog._http import HttpRequest, Limits, NotSentError, ResponseReader, endpoint_of
from trilog._sockets import Sockets

LIMITS = Limits(30, 30, math.inf)
OK = b"HTTP/1.1 200 OK\r\nTrilog-Cluster: c1\r\n"
PLAIN = OK + b"content-length: 2\r\n\r\n{}"
PACKED = gzip.compress(b"{}")
WHOLE = {
    "plain": PLAIN,
    "chunked": OK + b"Transfer-Encoding: chunked\r\n\r\n1\r\n{\r\n1\r\n}\r\n0\r\nx: y\r\n\r\n",
    "hint": b"HTTP/1.1 103 Early Hints\r\nlink: </a>\r\n\r\n" + PLAIN,
    "gzip": OK + b"content-encoding: gzip\r\ncontent-length: %d\r\n\r\n" % len(PACKED) + PACKED,
}
CLOSE = None


@contextlib.contextmanager
def scripted(*connections):
    """Each connection is a list of responses, which may end with `CLOSE`. Yields the URL."""
    heads, closed = [], threading.Event()

    def serve():
        with contextlib.ExitStack() as stack:
            for responses in connections:
                connection = stack.enter_context(listener.accept()[0])
                for response in responses:
                    if response is CLOSE:
                        connection.close()
                        closed.set()
                    else:
                        heads.append(connection.recv(65_536))
                        connection.sendall(response)
            done.wait()

    done = threading.Event()
    with socket.create_server(("127.0.0.1", 0)) as listener:
        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        try:
            yield f"http://127.0.0.1:{listener.getsockname()[1]}", heads, closed
        finally:
            done.set()
            thread.join(30)


@pytest.fixture(params=["blocking", "asyncio"])
def post(request):
    def request_of(url, body=b"x", headers=None):
        return HttpRequest(endpoint_of(url), "POST", "/topics", headers or {}, body)

    if request.param == "blocking":
        with contextlib.closing(Sockets(None)) as blocking:
            yield lambda *both, limits=LIMITS: blocking.exchange(request_of(*both), limits)
        return

    async def create():
        return AsyncSockets(None)

    async def exchange(*both, limits=LIMITS):
        # An application's loop runs between its requests, and sees what has arrived meanwhile.
        await asyncio.sleep(0.001)
        return await sockets.exchange(request_of(*both), limits)

    with contextlib.closing(asyncio.new_event_loop()) as loop:
        sockets = loop.run_until_complete(create())
        yield lambda *both, **more: loop.run_until_complete(exchange(*both, **more))
        loop.run_until_complete(sockets.close())


@pytest.mark.parametrize("response", WHOLE.values(), ids=WHOLE)
def test_a_response_is_read_wherever_it_is_cut_and_no_part_of_it_counts_as_whole(response):
    for cut in range(1, len(response)):
        reader, truncated = ResponseReader(), ResponseReader()
        assert reader.feed(response[:cut]) is None
        assert (reader.feed(response[cut:]), reader.is_reusable) == ((200, b"{}", "c1", None), True)
        truncated.feed(response[:cut])
        with pytest.raises(ConnectionError):
            truncated.feed(b"")


def test_requests_share_a_connection_and_keep_the_path_of_a_proxy(post):
    with scripted(list(WHOLE.values())) as (url, heads, _):
        assert [post(f"{url}/a b") for _ in WHOLE] == [(200, b"{}", "c1", None)] * len(WHOLE)
    assert heads[0].startswith(b"POST /a%20b/topics HTTP/1.1\r\nhost: " + url[7:].encode())
    assert heads[0].endswith(b"content-length: 1\r\n\r\nx")


@pytest.mark.parametrize(
    "first",
    [
        [PLAIN, CLOSE],
        [OK + b"connection: close\r\ncontent-length: 2\r\n\r\n{}"],
        [b"HTTP/1.0 200 OK\r\n\r\n{}", CLOSE],
        [PLAIN + b"HTTP/1.1 408 Request Timeout\r\ncontent-length: 1\r\n\r\nx"],
    ],
)
def test_a_connection_that_the_server_has_ended_or_spoiled_is_replaced(post, first):
    with scripted(first, [PLAIN]) as (url, _, closed):
        assert post(url)[:2] == (200, b"{}")
        assert CLOSE not in first or closed.wait(30)
        assert post(url)[:2] == (200, b"{}")


@pytest.mark.parametrize("script", [[b"SSH-2.0\r\n"], [PLAIN[:-1], CLOSE], [b"", CLOSE], [OK]])
def test_a_broken_or_late_response_leaves_the_outcome_unknown(post, script):
    with scripted(script, [PLAIN]) as (url, *_):
        with pytest.raises(OSError) as caught:
            post(url, limits=Limits(30, 0.1, math.inf))
        assert not isinstance(caught.value, NotSentError)
        assert post(url).status == 200


def test_a_refused_connection_and_a_header_with_a_line_break_send_nothing(post):
    with socket.socket() as unused, pytest.raises(NotSentError):
        unused.bind(("127.0.0.1", 0))
        post(f"http://127.0.0.1:{unused.getsockname()[1]}")
    with scripted([]) as (url, *_), pytest.raises(NotSentError):
        post(url, b"", {"trilog-cluster": "a\r\nb: c"})


def test_a_refusal_that_comes_before_the_end_of_a_large_request_is_read(post):
    refusal = b"HTTP/1.1 413 Too Large\r\nconnection: close\r\ncontent-length: 0\r\n\r\n"
    with scripted([refusal, CLOSE]) as (url, *_):
        assert post(url, b"x" * 20_000_000).status == 413


def test_the_proxy_of_the_environment_is_ignored(post, monkeypatch):
    with socket.socket() as refusing, scripted([PLAIN]) as (url, heads, _):
        refusing.bind(("127.0.0.1", 0))
        for variable in ("HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"):
            for spelling in (variable, variable.lower()):
                monkeypatch.setenv(spelling, f"http://127.0.0.1:{refusing.getsockname()[1]}")
        for spelling in ("NO_PROXY", "no_proxy"):
            monkeypatch.delenv(spelling, raising=False)
        assert post(url).status == 200
    assert heads[0].startswith(b"POST /topics ")


def test_a_tls_alert_in_place_of_a_response_names_the_setting_for_tls():
    with pytest.raises(OSError, match="Set TRILOG_TLS_CA"):
        ResponseReader().feed(bytes([21, 3, 3, 0, 2, 2, 50]))
