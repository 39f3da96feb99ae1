"""Keeps long polls at two servers, the witnesses, which report the servers that have gone silent.

The polls run in daemon threads, and only while requests wait, so quick calls cause none.
"""

import contextlib
import json
import math
import os
import random
import ssl
import sys
import threading
import time
from urllib.parse import urlencode

from . import _clock
from ._cluster import CLUSTER_HEADER
from ._connection import Connection
from ._http import HttpRequest, HttpResponse, Limits, endpoint_of
from ._options import Fields
from ._silence import Silence
from ._sockets import Sockets

#: Proxies commonly end a request after a minute, and gateways forget a connection after four.
_PROXIED_WAIT_SECONDS = 55
_DIRECT_WAIT_SECONDS = 200
#: The polls end when no request has waited for this long.
_LINGER_SECONDS = 15
#: gevent has no daemons, so a script that ends with `gevent.wait()` waits for the polls.
_GEVENT_LINGER_SECONDS = 0.8
_CHECK_SECONDS = 1.0
_FIRST_GREETING_SECONDS = 0.5
_RESPONSE_SECONDS = 8
_FIRST_PAUSE_SECONDS = 0.02
_OUTAGE_PAUSE_SECONDS = 5
#: A URL is left alone for this long if it has refused a poll, or offers no second server.
_REST_SECONDS = 120
#: A poll looks for another witness if a load balancer has missed its own this often in a row.
_MAX_MISSES = 20


def _linger_seconds() -> float:
    monkey = sys.modules.get("gevent.monkey")
    has_greenlets = monkey is not None and monkey.is_module_patched("threading")
    return _GEVENT_LINGER_SECONDS if has_greenlets else _LINGER_SECONDS


class Witnesses:
    """The witnesses of one client in one process."""

    def __init__(self, connection: Connection, tls: ssl.SSLContext | None) -> None:
        self.connection, self.tls = connection, tls
        self.silence = Silence(connection.urls)
        #: The poll that has chosen each server. No server reports itself, so they must differ.
        self.claims: dict[str, int] = {}
        self.resting_until: dict[str, float] = {}
        self._process = os.getpid()
        self._needed_until = -math.inf
        #: Only a poll's own thread takes its lock, so an interrupted caller cannot leak it.
        self._running = threading.Lock(), threading.Lock()

    @property
    def are_needed(self) -> bool:
        """Under gevent, the threads of a process continue in its forked child."""
        return _clock.monotonic() < self._needed_until and os.getpid() == self._process

    def summon(self, url: str) -> None:
        """A request calls this again and again while it waits at `url`."""
        self._needed_until = _clock.monotonic() + _linger_seconds()
        for number, running in enumerate(self._running):
            if not running.locked():
                # A process that is exiting or out of threads relies on its timeouts.
                with contextlib.suppress(RuntimeError):
                    threading.Thread(
                        target=self._run, args=(number, url), name="trilog-witness", daemon=True
                    ).start()

    def dismiss(self) -> None:
        self._needed_until = -math.inf

    def _run(self, number: int, url: str) -> None:
        if self._running[number].acquire(blocking=False):
            try:
                # Requests move forwards through the list, so the polls move backwards.
                _Poll(self, number).run(self.silence.urls.index(url) - 1 - number)
            finally:
                self._running[number].release()


class _Poll:
    def __init__(self, witnesses: Witnesses, number: int) -> None:
        self._witnesses, self._silence, self._number = witnesses, witnesses.silence, number
        self._sockets = Sockets(witnesses.tls)
        self._known: list[str] = []
        self._greeting_seconds = _FIRST_GREETING_SECONDS
        self._pause = _FIRST_PAUSE_SECONDS

    def run(self, turn: int) -> None:
        urls = self._silence.urls
        while self._witnesses.are_needed:
            url, longest_pause = urls[turn % len(urls)], _OUTAGE_PAUSE_SECONDS
            try:
                if self._is_eligible(url) and not self._visit(url):
                    longest_pause = _REST_SECONDS
            except OSError:
                self._greeting_seconds = min(_RESPONSE_SECONDS, 2 * self._greeting_seconds)
            finally:
                self._silence.withdraw_report(self._number)
                self._sockets.close()
            turn, self._pause = turn - 1, min(longest_pause, 1.5 * self._pause)
            self._sleep(self._pause * random.uniform(0.5, 1))

    def _sleep(self, seconds: float) -> None:
        """A new report ends the pause, because it changes which servers can be witnesses."""
        silent = self._silence.silent
        while seconds > 0 and self._witnesses.are_needed:
            time.sleep(min(seconds, _CHECK_SECONDS))
            seconds -= _CHECK_SECONDS
            if self._silence.silent != silent:
                seconds, self._pause = 0, _FIRST_PAUSE_SECONDS

    def _is_eligible(self, url: str) -> bool:
        return (
            _clock.monotonic() >= self._witnesses.resting_until.get(url, -math.inf)
            and self._silence.verdict_on(url) != "silent"
            and self._silence.server_at(url) not in self._witnesses.claims
        )

    def _visit(self, url: str) -> bool:
        """Polls the server that responds at `url`. Returns false if the other poll has that one."""
        began, claims = _clock.monotonic(), self._witnesses.claims
        response = self._ask(url, {}, self._greeting_seconds)
        seconds = self._silence.greeting_seconds[url] = _clock.monotonic() - began
        self._greeting_seconds = max(_FIRST_GREETING_SECONDS, 2 * seconds)
        server = self._read(url, response)
        if claims.setdefault(server, self._number) != self._number:
            return False
        try:
            self._follow(url, server)
        finally:
            del claims[server]
        return True

    def _follow(self, url: str, server: str) -> None:
        wait = _PROXIED_WAIT_SECONDS if self._silence.may_be_proxy(url) else _DIRECT_WAIT_SECONDS
        misses = 0
        while misses < _MAX_MISSES and not self._should_leave(server):
            known, began = self._known, _clock.monotonic()
            fields = {"server": server, "wait_seconds": wait, "known": ",".join(known)}
            try:
                responder = self._read(url, self._ask(url, fields, wait + _RESPONSE_SECONDS))
            finally:
                if has_waited := _clock.monotonic() - began > _CHECK_SECONDS:
                    self._pause = _FIRST_PAUSE_SECONDS
            misses = 0 if responder == server and has_waited else misses + 1

    def _should_leave(self, server: str | None) -> bool:
        return not self._witnesses.are_needed or server in self._silence.silent

    def _ask(self, url: str, fields: Fields, seconds: float) -> HttpResponse:
        connection = self._witnesses.connection
        headers = connection.headers.copy()
        if connection.cluster.id is not None:
            headers[CLUSTER_HEADER] = connection.cluster.id
        target = f"/brokers/silent?{urlencode(fields)}"
        server, connect = fields.get("server"), min(seconds, _RESPONSE_SECONDS)
        limits = Limits(
            connect, seconds, math.inf, lambda _: self._should_leave(server), _CHECK_SECONDS
        )
        request = HttpRequest(endpoint_of(url), "GET", target, headers, None)
        return self._sockets.exchange(request, limits)

    def _read(self, url: str, response: HttpResponse) -> str:
        """Records a report and returns its server, or raises `OSError`."""
        if response.status == 200 and response.server is not None:
            with contextlib.suppress(ValueError, LookupError, TypeError):
                fields = json.loads(response.body)
                self._known = [str(name) for name in fields["silent"]]
                self._silence.level = int(fields["level"])
                self._silence.record_name(url, response.server)
                self._silence.record_report(self._number, self._known, response.server)
                return response.server
        if response.status < 500:
            # An old server lacks the route, and repeating a wrong password would lock its user out.
            # A server that succeeds without a name may only be starting.
            rest = _OUTAGE_PAUSE_SECONDS if response.status == 200 else _REST_SECONDS
            self._witnesses.resting_until[url] = _clock.monotonic() + rest
        raise OSError(f"the response has status {response.status}, and is no report")
