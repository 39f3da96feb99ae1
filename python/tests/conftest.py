"""Starts real servers from the binary that TRILOG_BINARY names, or else from dist/trilog."""

import contextlib
import itertools
import threading

import pytest
from both_forms import client_in
from mock_cluster import MockCluster
from processes import Server, WorkerProcess, clean_environment
from releases import Releases, blocking
from senders import Sender

import trilog
from trilog._steps import uncalled_steps

_numbers = itertools.count()


@pytest.fixture(scope="session", autouse=True)
def _without_the_users_settings():
    with clean_environment():
        yield


@pytest.fixture(scope="session")
def server(tmp_path_factory):
    with Server(tmp_path_factory.mktemp("server")) as server:
        yield server


@pytest.fixture
def client(server):
    with trilog.Client(server.address) as client:
        yield client


@pytest.fixture(params=["blocking", "asyncio"])
def either(request, server):
    """A client of each form, whose calls all block."""
    with client_in(request.param, server.address) as client:
        yield client


@pytest.fixture
def name():
    return f"queue-{next(_numbers)}"


@pytest.fixture(scope="session")
def _threads(server):
    """A worker takes a second to stop, which overlaps with the next test."""
    threads = []
    yield threads
    for thread in threads:
        thread.join()


@pytest.fixture
def work(_threads):
    """Runs workers in threads of this process."""
    workers = []

    def start(*queues, **options):
        workers.append(trilog.Worker(*queues, **options))
        _threads.append(threading.Thread(target=workers[-1].run))
        _threads[-1].start()
        return workers[-1]

    yield start
    for worker in workers:
        worker.stop(0)


@pytest.fixture
def command(server, name, tmp_path):
    """Runs the worker command on the queues of sample_app.py."""
    with contextlib.ExitStack() as stack:

        def start(*words, **variables):
            variables = {"TRILOG_BOOTSTRAP": server.address, "QUEUE": name, **variables}
            return stack.enter_context(WorkerProcess(tmp_path, words, variables))

        yield start


@pytest.fixture(params=["blocking", "asyncio"])
def form(request):
    """Returns the function that gives an `async` handler the form of this test."""
    return blocking if request.param == "blocking" else lambda handler: handler


@pytest.fixture
def releases(client, name, form, monkeypatch):
    """Its handlers have no slow branches, so a short patience changes no verdict."""
    monkeypatch.setattr(uncalled_steps, "PATIENCE", 0.05)
    releases = Releases(client, name, form)
    yield releases
    releases.stop()


@pytest.fixture
def mock_cluster():
    with MockCluster() as cluster:
        yield cluster


@pytest.fixture(params=["blocking", "asyncio"])
def sender_to(request):
    with contextlib.ExitStack() as stack:
        yield lambda *urls, **options: stack.enter_context(Sender(request.param, urls, **options))
