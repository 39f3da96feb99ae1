"""Keeps streams at two servers, the witnesses, which report the servers that have gone silent.

The streams are read in daemon threads, and only while requests wait, so quick calls cause none.
"""

import contextlib
import json
import math
import os
import random
import ssl
import sys
import threading

from . import _clock
from ._cluster import CLUSTER_HEADER
from ._connection import Connection
from ._event_reader import EventReader
from ._http import HttpRequest, Limits, endpoint_of
from ._silence import Silence
from ._sockets import Sockets

#: A witness repeats its report every 50 seconds.
_IDLE_SECONDS = 58
#: The streams end when no request has waited for this long.
_LINGER_SECONDS = 15
#: gevent has no daemons, so a script that ends with `gevent.wait()` waits for the streams.
_GEVENT_LINGER_SECONDS = 0.8
_CHECK_SECONDS = 1.0
#: The time for a first report grows slowly, because a balancer can miss several times in a row.
_FIRST_GREETING_SECONDS = 0.25
_GREETING_GROWTH = 1.3
_RESPONSE_SECONDS = 8
_FIRST_PAUSE_SECONDS = 0.02
_OUTAGE_PAUSE_SECONDS = 5
#: A URL is left alone for this long if it has refused a stream, or offers no second server.
_REST_SECONDS = 120


def _linger_seconds() -> float:
    monkey = sys.modules.get("gevent.monkey")
    has_greenlets = monkey is not None and monkey.is_module_patched("threading")
    return _GEVENT_LINGER_SECONDS if has_greenlets else _LINGER_SECONDS


class Witnesses:
    """The witnesses of one client in one process."""

    def __init__(self, connection: Connection, tls: ssl.SSLContext | None) -> None:
        self.connection, self.tls = connection, tls
        self.silence = Silence(connection.urls)
        #: The listener that has chosen each server. No server reports itself, so they must differ.
        self.claims: dict[str, int] = {}
        self.resting_until: dict[str, float] = {}
        self._process = os.getpid()
        self._needed_until = -math.inf
        #: Only a listener's own thread takes its lock, so an interrupted caller cannot leak it.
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
                # Requests move forwards through the list, so the listeners move backwards.
                _Listener(self, number).run(self.silence.urls.index(url) - 1 - number)
            finally:
                self._running[number].release()


class _TakenError(OSError):
    """The other listener has the server that has responded."""


class _Listener:
    def __init__(self, witnesses: Witnesses, number: int) -> None:
        self._witnesses, self._silence, self._number = witnesses, witnesses.silence, number
        self._sockets = Sockets(witnesses.tls)
        #: The witness, from its first report until the end of its stream.
        self._server: str | None = None
        self._dialled_at = 0.0
        self._greeting_seconds = _FIRST_GREETING_SECONDS
        self._pause = _FIRST_PAUSE_SECONDS

    def run(self, turn: int) -> None:
        urls = self._silence.urls
        while self._witnesses.are_needed:
            url, longest_pause = urls[turn % len(urls)], _OUTAGE_PAUSE_SECONDS
            try:
                if self._is_eligible(url):
                    self._listen(url)
            except _TakenError:
                longest_pause = _REST_SECONDS
            except OSError:
                longer = _GREETING_GROWTH * self._greeting_seconds
                self._greeting_seconds = min(_RESPONSE_SECONDS, longer)
            finally:
                self._release_witness()
            turn, self._pause = turn - 1, min(longest_pause, 1.5 * self._pause)
            self._sleep(self._pause * random.uniform(0.5, 1))

    def _release_witness(self) -> None:
        self._silence.withdraw_report(self._number)
        self._sockets.close()
        if self._server is not None:
            del self._witnesses.claims[self._server]
            self._server = None
            if _clock.monotonic() - self._dialled_at > _CHECK_SECONDS:
                self._pause = _FIRST_PAUSE_SECONDS

    def _sleep(self, seconds: float) -> None:
        """A new report ends the pause, because it changes which servers can be witnesses."""
        silent = self._silence.silent
        while seconds > 0 and self._witnesses.are_needed:
            _clock.sleep(min(seconds, _CHECK_SECONDS))
            seconds -= _CHECK_SECONDS
            if self._silence.silent != silent:
                seconds, self._pause = 0, _FIRST_PAUSE_SECONDS

    def _is_eligible(self, url: str) -> bool:
        return (
            _clock.monotonic() >= self._witnesses.resting_until.get(url, -math.inf)
            and self._silence.verdict_on(url) != "silent"
            and self._silence.server_at(url) not in self._witnesses.claims
        )

    def _listen(self, url: str) -> None:
        """Records the reports of the server that responds at `url`, until its stream ends."""
        connection, seconds = self._witnesses.connection, self._greeting_seconds
        headers = {**connection.headers, "accept": "text/event-stream"}
        if connection.cluster.id is not None:
            headers[CLUSTER_HEADER] = connection.cluster.id
        self._dialled_at = _clock.monotonic()
        status = self._sockets.exchange(
            HttpRequest(endpoint_of(url), "GET", "/brokers/silent", headers, None),
            Limits(seconds, seconds, math.inf, self._should_leave, _CHECK_SECONDS),
            EventReader(lambda data, server: self._record(url, data, server), _IDLE_SECONDS),
        ).status
        if self._server is not None:
            return
        self._record_greeting(url)
        if status < 500:
            # A proxy may lack the route, and repeating a wrong password would lock its user out.
            # A server that succeeds without a stream may only be starting.
            rest = _OUTAGE_PAUSE_SECONDS if status == 200 else _REST_SECONDS
            self._witnesses.resting_until[url] = _clock.monotonic() + rest

    def _should_leave(self, _is_connected: bool) -> bool:
        return not self._witnesses.are_needed or self._server in self._silence.silent

    def _record_greeting(self, url: str) -> None:
        seconds = self._silence.greeting_seconds[url] = _clock.monotonic() - self._dialled_at
        self._greeting_seconds = max(_FIRST_GREETING_SECONDS, 2 * seconds)
        self._silence.record_response(seconds)

    def _record(self, url: str, data: bytes, server: str) -> None:
        try:
            fields = json.loads(data)
            names = [str(name) for name in fields["silent"]]
            if (seconds := fields["seconds_since_return"]) is not None:
                self._silence.record_return(float(seconds))
        except (ValueError, LookupError, TypeError) as error:
            raise OSError("the event is no report") from error
        if self._server is None:
            self._record_greeting(url)
            self._silence.record_name(url, server)
            if self._witnesses.claims.setdefault(server, self._number) != self._number:
                raise _TakenError
            self._server = server
        self._silence.record_report(self._number, names, server)
