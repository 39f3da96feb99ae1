"""Both transports leave a silent server, although no timeout ends an attempt in these tests."""

import dataclasses
import os
import ssl
import subprocess
import sys
import threading
from pathlib import Path

import pytest
from processes import PATIENCE, eventually, run_trilog

import trilog
from trilog import _clock, _departures, _http, _requests, _witnesses
from trilog._event_reader import EventReader
from trilog._requests import Attempts, Request
from trilog._silence import DOUBT_SECONDS, RETURN_SECONDS, Silence, is_protected

FOREVER = 10 * PATIENCE
READ = Request("GET", "/topics", None, FOREVER, FOREVER)
CHANGE = dataclasses.replace(READ, method="DELETE", kind="change")
POLL = Request("GET", "/groups/g/job", {"wait_seconds": 20}, FOREVER, timeout=0)


@pytest.fixture(autouse=True)
def checks(monkeypatch):
    """Shortens the pauses, and records each decision whether to leave."""
    monkeypatch.setattr(_requests, "RESPONSE_TIMEOUT", FOREVER)
    monkeypatch.setattr(_requests, "CONNECT_TIMEOUT", FOREVER)
    for name in ("STALL_SECONDS", "CHECK_SECONDS"):
        monkeypatch.setattr(_http, name, 0.02)
    defaults = {**_http.Limits._field_defaults, "check_seconds": 0.02}
    monkeypatch.setattr(_http.Limits.__new__, "__defaults__", tuple(defaults.values()))
    monkeypatch.setattr(_witnesses, "_CHECK_SECONDS", 0.02)
    monkeypatch.setattr(_witnesses, "_FIRST_GREETING_SECONDS", 0.1)
    monkeypatch.setattr(_departures, "_DOUBTFUL_RESPONSE_SECONDS", 0.05)
    decisions, decide = [], Attempts.should_leave

    def record(attempts, is_connected):
        decisions.append(decision := decide(attempts, is_connected))
        return decision

    monkeypatch.setattr(Attempts, "should_leave", record)
    return decisions


def assert_stays(cluster, call, checks):
    checks.clear()
    eventually(lambda: len(checks) > 5 or call.done())
    assert not any(checks)
    cluster.set(hung=set(), slow=set())
    call.result(PATIENCE)


def test_a_client_outlasts_the_silence_and_the_return_of_each_server(mock_cluster, sender_to):
    sender = sender_to(*map(mock_cluster.address, range(3)))
    server = sender.send(READ)["by"]
    for request in (CHANGE, POLL, READ, CHANGE):
        mock_cluster.silence(silent := server)
        server = sender.send(request)["by"]
        assert server != silent
        mock_cluster.silence()
        eventually(lambda: not sender.silence.silent)


@pytest.mark.parametrize("other", [1, 4])
def test_two_of_five_servers_go_silent_at_once(mock_cluster, sender_to, other):
    sender = sender_to(*map(mock_cluster.address, range(5)))
    sender.send(dataclasses.replace(READ, timeout=0))
    mock_cluster.set(slow={0})
    call = sender.start(CHANGE)
    eventually(lambda: len(sender.transport._servers.witnesses.claims) == 2)
    mock_cluster.silence(0, other)
    assert call.result(PATIENCE)["by"] not in (0, other)


@pytest.mark.parametrize("per_request", [False, True], ids=["tcp", "http"])
def test_a_load_balancer_keeps_using_a_silent_server(mock_cluster, sender_to, per_request):
    sender = sender_to(mock_cluster.address(0, 1, 2, per_request=per_request))
    mock_cluster.set(slow={0, 1, 2})
    call = sender.start(POLL)
    eventually(
        lambda: len(sender.transport._servers.witnesses.claims) == 2 and mock_cluster.requests
    )
    mock_cluster.silence(silent := mock_cluster.requests[-1][0])
    mock_cluster.set(slow=set())
    assert call.result(PATIENCE)["by"] != silent
    assert silent not in {sender.send(CHANGE)["by"] for _ in range(4)}


@pytest.mark.parametrize("case", ["slow", "unprotected", "last attempt"])
def test_a_request_stays_with_its_server(mock_cluster, sender_to, checks, case):
    sender = sender_to(*map(mock_cluster.address, range(3)))
    sender.send(dataclasses.replace(READ, timeout=0))
    mock_cluster.set(slow={0})
    changes = {"unprotected": {"kind": None}, "last attempt": {"timeout": 0}}.get(case, {})
    call = sender.start(dataclasses.replace(CHANGE, **changes))
    eventually(lambda: len(mock_cluster.requests) == 2)
    mock_cluster.silence(1 if case == "slow" else 0)
    eventually(lambda: case == "last attempt" or sender.silence.silent)
    assert_stays(mock_cluster, call, checks)


@pytest.mark.parametrize("status", [401, 404])
def test_a_refused_poll_is_not_repeated(mock_cluster, sender_to, checks, status):
    mock_cluster.set(poll_status=status, slow={0, 1, 2})
    sender = sender_to(*map(mock_cluster.address, range(3)))
    call = sender.start(READ)
    resting = sender.transport._servers.witnesses.resting_until
    eventually(lambda: len(resting) == 3 and mock_cluster.requests)
    count = len(mock_cluster.polls)
    assert_stays(mock_cluster, call, checks)
    assert len(mock_cluster.polls) <= count + 2


def test_a_dial_is_left_also_without_the_reports_of_witnesses(mock_cluster, sender_to):
    mock_cluster.set(poll_status=404 if sys.platform == "linux" else 200, reported={0})
    assert sender_to(mock_cluster.black_hole(), mock_cluster.address(1)).send(CHANGE)["by"] == 1


@pytest.fixture(scope="module")
def tls(tmp_path_factory):
    run_trilog("tls", "init", directory := tmp_path_factory.mktemp("silence") / "tls", "127.0.0.1")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(directory / "127.0.0.1.pem", directory / "127.0.0.1.key")
    return context, directory / "ca.pem"


def test_a_handshake_is_left_only_if_another_is_faster(mock_cluster, sender_to, checks, tls):
    mock_cluster.set(tls=tls[0], hung={0, 1, 2})
    addresses = list(map(mock_cluster.address, range(3)))
    options = {"tls_ca": tls[1], "user": "ann", "password": "secret"}
    assert_stays(mock_cluster, sender_to(*addresses, **options).start(READ), checks)
    mock_cluster.silence(0)
    sender = sender_to(*addresses, **options)
    mock_cluster.silence(silent := sender.send(CHANGE)["by"])
    assert sender.send(CHANGE)["by"] != silent
    assert all(b"authorization: Basic" in head for head in mock_cluster.polls)


def test_the_witnesses_end_with_their_client(mock_cluster, monkeypatch):
    monkeypatch.setattr(_witnesses, "_LINGER_SECONDS", FOREVER)
    mock_cluster.silence(0)
    before = set(threading.enumerate())
    transport = trilog.Client(list(map(mock_cluster.address, range(3))))._transport
    transport.send(READ)
    threads = [one for one in set(threading.enumerate()) - before if one.name == "trilog-witness"]
    assert threads
    del transport
    eventually(lambda: not any(thread.is_alive() for thread in threads))


FORKING_SCRIPT = """
import os, sys, trilog
from trilog import _requests, _witnesses
_witnesses._LINGER_SECONDS = _requests.RESPONSE_TIMEOUT = _requests.CONNECT_TIMEOUT = 9999
transport = trilog.Client(sys.argv[2:], tls_ca=sys.argv[1])._transport
request = _requests.Request("GET", "/topics", None, 9999, 9999)
transport.send(request)
if child := os.fork():
    sys.exit(os.waitpid(child, 0)[1] != 0)
transport._servers.current = 0
transport.send(request)
"""


@pytest.mark.parametrize("patch", ["", "from gevent import monkey; monkey.patch_all()"])
def test_a_script_and_its_fork_leave_a_silent_server_and_exit(mock_cluster, tls, patch):
    mock_cluster.set(tls=tls[0], slow={0}, reported={0})
    words = [patch + FORKING_SCRIPT, tls[1], *map(mock_cluster.address, range(3))]
    env = {**os.environ, "PYTHONPATH": str(Path(trilog.__file__).parents[1])}
    done = subprocess.run(
        [sys.executable, "-c", *words], env=env, timeout=PATIENCE, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stderr


GEVENT_SCRIPT = """
from gevent import monkey; monkey.patch_all()
import gevent, sys, trilog
from trilog import _requests, _witnesses
_witnesses._LINGER_SECONDS = 9999
transport = trilog.Client(sys.argv[1:])._transport
transport.send(_requests.Request("GET", "/topics"))
gevent.wait()
"""


def test_a_script_that_waits_for_all_greenlets_exits(mock_cluster):
    mock_cluster.silence(0)
    words = [sys.executable, "-c", GEVENT_SCRIPT, *map(mock_cluster.address, range(3))]
    env = {**os.environ, "PYTHONPATH": str(Path(trilog.__file__).parents[1])}
    subprocess.run(words, env=env, timeout=PATIENCE, check=True)


@pytest.mark.parametrize(
    "reports",
    [{2: ["s1"]}, {1: ["s0"], 2: []}],
    ids=["an untried alias may be the silent server", "a link between two servers is broken"],
)
def test_a_retry_goes_to_the_most_promising_server_once(reports):
    servers = trilog.Client([f"alias{number}:9001" for number in range(3)])._transport._servers
    attempts, silence = Attempts(servers, READ), servers.witnesses.silence
    attempts.begin()
    silence.record_name(silence.urls[0], "s0")
    for poll, (number, names) in enumerate(reports.items()):
        silence.record_name(silence.urls[number], f"s{number}")
        silence.record_report(poll, names, f"s{number}")
    for host in ("alias2", "alias1"):
        attempts.after_failure("timed out")
        assert attempts.begin()[0].endpoint.host == host


def test_the_doubt_behind_a_load_balancer_ends(monkeypatch):
    silence = Silence([url := "http://balancer"])
    silence.record_name(url, "s1")
    silence.record_report(0, ["s2"])
    assert silence.verdict_on(url) == "doubtful"
    later = _clock.monotonic() + DOUBT_SECONDS + 1
    monkeypatch.setattr(_clock, "monotonic", lambda: later)
    assert silence.verdict_on(url) == "heard"


def test_a_return_causes_a_short_doubt_only_behind_a_load_balancer():
    balanced, direct = Silence([url := "http://s1:9001"]), Silence([url, "http://s2:9001"])
    direct.record_name(url, "s1:9001")
    for seconds, verdict in (RETURN_SECONDS, "heard"), (-FOREVER, "doubtful"):
        for silence in (balanced, direct):
            silence.record_return(seconds)
        assert (balanced.verdict_on(url), direct.verdict_on(url)) == (verdict, "heard")


def test_a_new_client_leaves_a_server_that_has_just_returned(mock_cluster, sender_to):
    mock_cluster.set(slow={0}, seconds_since_return=-FOREVER)
    assert sender_to(mock_cluster.address(0, 1, 2, per_request=True)).send(CHANGE)["by"] != 0


def test_a_doubtful_attempt_leaves_before_any_regular_check(mock_cluster, sender_to, monkeypatch):
    monkeypatch.setattr(_http, "STALL_SECONDS", FOREVER)
    monkeypatch.setattr(_witnesses.Witnesses, "summon", lambda *_: None)
    mock_cluster.silence(0)
    sender = sender_to(mock_cluster.address(0, 0, 1, per_request=True))
    sender.silence.record_report(0, ["s0"])
    assert sender.start(READ).result(PATIENCE)["by"] == 1


def test_misses_in_a_row_are_cheap_and_a_slow_server_gets_its_time(monkeypatch):
    now = 0.0
    monkeypatch.setattr(_clock, "monotonic", lambda: now)
    monkeypatch.setattr(_witnesses.Witnesses, "summon", lambda *_: None)
    servers = trilog.Client("balancer:80")._transport._servers
    servers.witnesses.silence.record_report(0, ["s0"])
    attempts, waits = Attempts(servers, dataclasses.replace(POLL, timeout=FOREVER)), []
    for _ in range(7):
        waits.append(attempts.begin()[1].overdue)
        assert not attempts.should_leave(True)
        now += waits[-1] + 0.001
        assert attempts.should_leave(True)
        assert attempts.after_error(_http.SilentServerError()).seconds == 0
    assert waits == pytest.approx([1.05, 0.05, 0.06, 0.08, 0.12, 0.2, 0.41], abs=0.01)
    later = Attempts(servers, READ)
    assert later.begin()[1].overdue > waits[-1]
    for _ in range(6):
        later.after_response(200, b'{"status": "success"}', None, "s1")
    assert servers.witnesses.silence.patience < 0.05


def test_events_may_arrive_in_any_pieces():
    events = []
    reader = EventReader(lambda *event: events.append(event), 58)
    for byte in b"HTTP/1.1 200 X\r\ntrilog-server: s\r\n\r\ndata:1\n\n:\n\ndata:22\n\n":
        assert reader.idle_seconds == (58 if events else None)
        reader.feed(bytes([byte]))
    assert events == [(b"1", "s"), (b"22", "s")]


def test_a_fence_or_an_identity_protects_a_request():
    assert is_protected("POST", "/topics/t/groups/g/retry", False)
    assert is_protected("POST", "/groups/g/jobs/retry", True)
    assert not is_protected("POST", "/topics/t/groups/g/take", False)
