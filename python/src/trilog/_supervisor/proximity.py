"""Times the servers while jobs arrive, and tells the cluster which ones are near.

The cluster moves the leaders of the queues there. That gains nothing while the requests pass
through a distant server, so they move too.
"""

import asyncio
import contextlib
import json
import math
from collections import deque
from collections.abc import Callable, Coroutine, Iterable, Mapping
from typing import Any, NamedTuple

from .. import _clock, _redirection, _timers
from .._async_transport import AsyncTransport
from .._errors import TrilogError
from .._options import Fields
from .._requests import Request

#: The time from a job until the next round. The first is long enough to spare short programs.
_FIRST_SECONDS = 3.0
_LATER_SECONDS = 10.0
#: This applies to a cluster that has too few servers, or too low a feature level.
_UNSUPPORTED_SECONDS = 300.0
_LEVEL = 10
#: A process whose timer is later than this would time its own work.
_LATE_SECONDS = 0.02
#: Waiting only adds to a round trip, so the least of many shows the distance.
_PROBES = 5
_REMEMBERED_ROUNDS = 3
#: A server is clearly farther away than another if it exceeds both.
_FARTHER_FACTOR = 2
_FARTHER_SECONDS = 0.0005
#: A near server may answer probes but fail other requests, which must not return there too often.
_SWITCH_SECONDS = 300.0


class RoundTrip(NamedTuple):
    seconds: float
    #: The name under which the cluster knows the server.
    server: str


#: The round trips by URL.
Round = Mapping[str, RoundTrip]


def nearest_of(rounds: Iterable[Round]) -> dict[str, str]:
    """Returns the URL and name of the nearest server, and of those that are not clearly farther."""
    samples = [sample for one in rounds for sample in one.items()]
    least = min((trip.seconds for _, trip in samples), default=0.0)
    limit = max(least * _FARTHER_FACTOR, least + _FARTHER_SECONDS)
    near = {url: trip.server for url, trip in samples if trip.seconds < limit}
    # A load balancer hides which server is near.
    is_mixed = any(near.get(url, trip.server) != trip.server for url, trip in samples)
    return {} if is_mixed else near


class Proximity:
    """All queues with one transport share their measurements."""

    def __init__(
        self, transport: AsyncTransport, spawn: Callable[[Coroutine[Any, Any, None]], object]
    ) -> None:
        self._transport = transport
        self._spawn = spawn
        #: The path and the fields of each worker that has received a job since the last round.
        self._workers: dict[str, tuple[str, Fields]] = {}
        self._rounds: deque[Round] = deque(maxlen=_REMEMBERED_ROUNDS)
        self._delay = _FIRST_SECONDS
        self._is_running = False
        self._switched_at = -math.inf

    def record_jobs(self, path: str, worker: str, worker_name: str) -> None:
        self._workers[worker] = path, {"worker": worker, "worker_name": worker_name}
        if not self._is_running and _redirection.target is None:
            self._is_running = True
            self._spawn(self._run())

    async def _run(self) -> None:
        loop = asyncio.get_running_loop()
        while self._workers:
            due = _timers.now(loop) + self._delay
            await _timers.sleep(self._delay)
            self._delay = _LATER_SECONDS
            # A late process repeats what it knows, because a new coordinator knows nothing.
            if _timers.now(loop) - due <= _LATE_SECONDS:
                self._rounds.append(await self._measure())
            workers, self._workers = self._workers, {}
            if near := nearest_of(self._rounds):
                self._switch_to(near, _timers.now(loop))
                servers = sorted(set(near.values()))
                await asyncio.gather(*(self._report(*one, servers) for one in workers.values()))
        self._is_running = False

    async def _measure(self) -> Round:
        urls = self._transport.connection.urls
        trips = await asyncio.gather(*map(self._time, urls))
        return {url: trip for url, trip in zip(urls, trips, strict=True) if trip is not None}

    async def _time(self, url: str) -> RoundTrip | None:
        """Returns None for a server that fails, or whose address leads to several servers."""
        trips = []
        for _ in range(_PROBES):
            began = _clock.monotonic()
            try:
                status, body, _cluster, server = await self._transport.probe(url, "/brokers/silent")
                seconds = _clock.monotonic() - began
                fields = json.loads(body)
            except OSError, ValueError:
                return None
            if status != 200 or not isinstance(fields, dict):
                return None
            if server is None or (fields.get("level") or 0) < _LEVEL:
                self._delay = _UNSUPPORTED_SECONDS
                return None
            trips.append(RoundTrip(seconds, server))
        return min(trips) if len({trip.server for trip in trips}) == 1 else None

    def _switch_to(self, near: Mapping[str, str], now: float) -> None:
        responsive = [url for url in near if url in self._rounds[-1]]
        is_due = now - self._switched_at >= _SWITCH_SECONDS
        if responsive and is_due and self._transport.current_url not in near:
            self._switched_at = now
            self._transport.current_url = responsive[0]

    async def _report(self, path: str, fields: Fields, servers: list[str]) -> None:
        # The next round repeats the report.
        with contextlib.suppress(TrilogError):
            request = Request("POST", path, {**fields, "servers": servers}, timeout=0)
            await self._transport.send(request)
