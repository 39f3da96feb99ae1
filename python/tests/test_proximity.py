"""A worker finds its nearest server, sends its requests there, and tells the cluster."""

import asyncio
import json
from types import SimpleNamespace

import pytest

from trilog import _clock, _timers
from trilog._supervisor.proximity import Proximity, RoundTrip, nearest_of


class Servers:
    """A transport whose probes take the given milliseconds, on a clock that only they advance."""

    def __init__(self, milliseconds, level=10):
        self.milliseconds, self.level = milliseconds, level
        self.connection = SimpleNamespace(urls=tuple(milliseconds))
        self.current_url = self.connection.urls[0]
        self.now, self.lateness, self.probes, self.reports = 0.0, 0.0, 0, []

    async def probe(self, url, _path):
        self.probes += 1
        if self.milliseconds[url] is None:
            raise ConnectionError
        self.now += self.milliseconds[url] / 1000
        return 200, json.dumps({"level": self.level}).encode(), None, url.upper()

    async def send(self, request):
        self.reports.append((request.path, request.fields["servers"]))

    async def sleep(self, seconds):
        self.now += seconds + self.lateness


@pytest.fixture
def rounds_of(monkeypatch):
    def start(servers):
        monkeypatch.setattr(_clock, "monotonic", lambda: servers.now)
        monkeypatch.setattr(_timers, "now", lambda _: servers.now)
        monkeypatch.setattr(_timers, "sleep", servers.sleep)
        pending = []
        proximity = Proximity(servers, pending.append)

        def after_job():
            proximity.record_jobs("/near", "id", "name")
            asyncio.run(pending.pop())

        return after_job

    return start


def test_the_nearest_server_is_used_and_reported(rounds_of):
    servers = Servers({"a": 2.5, "b": None, "c": 0.5})
    rounds_of(servers)()
    assert (servers.current_url, servers.reports) == ("c", [("/near", ["C"])])


def test_equally_near_servers_change_nothing(rounds_of):
    servers = Servers({"a": 2.5, "b": 2.1, "c": 2.2})
    rounds_of(servers)()
    assert (servers.current_url, servers.reports) == ("a", [("/near", ["A", "B", "C"])])


def test_a_late_process_repeats_its_report_without_measuring(rounds_of):
    servers = Servers({"a": 0.5, "b": 2.5})
    after_job = rounds_of(servers)
    after_job()
    servers.lateness, servers.probes = 0.1, 0
    after_job()
    assert (servers.probes, servers.reports) == (0, [("/near", ["A"])] * 2)


def test_an_older_cluster_gets_no_report(rounds_of):
    servers = Servers({"a": 2.5, "b": 0.5}, level=9)
    rounds_of(servers)()
    assert (servers.current_url, servers.reports) == ("a", [])


def test_a_load_balancer_is_near_no_server():
    assert nearest_of([{"url": RoundTrip(0.001, "A")}, {"url": RoundTrip(0.001, "B")}]) == {}
