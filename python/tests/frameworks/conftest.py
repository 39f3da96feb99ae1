"""Runs trilog with TLS and a user, and PostgreSQL from POSTGRES_PROGRAMS on POSTGRES_PORT."""

import os
import signal
import subprocess
from pathlib import Path

import pytest
from processes import Process
from secure_server import SecureServer

#: PostgreSQL does not run as root, so root runs it as an ordinary user of a new user namespace.
_AS_USER = ["unshare", "--map-user=65534", "--map-group=65534"] if os.getuid() == 0 else []


@pytest.fixture(scope="session")
def server(tmp_path_factory):
    with SecureServer(tmp_path_factory.mktemp("server")) as server:
        os.environ.update(server.add_user("shop", "--admin"))
        yield server


class Postgres:
    def __init__(self, directory):
        self._directory, self._programs = directory, Path(os.environ["POSTGRES_PROGRAMS"])
        self._data = ["-D", directory / "data"]
        self.port = os.environ["POSTGRES_PORT"]
        self.url = f"postgresql://app@127.0.0.1:{self.port}/postgres"
        flags = ["-U", "app", "-A", "trust", "-E", "UTF8", "--no-locale", "--no-sync"]
        words = [*_AS_USER, self._programs / "initdb", *self._data, *flags]
        subprocess.run(words, check=True, capture_output=True)

    def start(self):
        flags = ["-F", "-h", "127.0.0.1", "-p", self.port, "-k", ""]
        words = [*_AS_USER, self._programs / "postgres", *self._data, *flags]
        self._server = Process(self._directory, words)
        self._server.await_output("ready to accept connections")

    def stop(self):
        self._server.process.send_signal(signal.SIGINT)
        self._server.status()


@pytest.fixture(scope="session")
def postgres(tmp_path_factory):
    postgres = Postgres(tmp_path_factory.mktemp("postgres"))
    postgres.start()
    yield postgres
    postgres.stop()
