"""A client returns to its first server after a failover."""

from processes import eventually

import trilog
from trilog import _returning


def test_a_client_returns_to_its_first_server_once_that_is_ready(server, monkeypatch):
    monkeypatch.setattr(_returning, "_INTERVAL_SECONDS", 0)
    port = server.address.rsplit(":", 1)[1]
    with trilog.Client([server.address, f"localhost:{port}"]) as client:
        servers = client._transport._servers
        servers.current = 1
        eventually(lambda: client.queue("returning").add(1) and servers.current == 0)


def test_a_client_stays_away_from_a_server_that_is_down(server):
    with trilog.Client(["127.0.0.1:1", server.address]) as client:
        client.queue("returning").add(1)
        servers = client._transport._servers
        _returning._return_if_ready(servers)
        assert servers.current == 1
