"""The pytest plugin, which pytest loads wherever the package is installed."""

from collections.abc import Callable, Iterator
from typing import Any

import pytest

from . import JobRun, Server, memory_store, run_job


@pytest.fixture
def trilog_server() -> Iterator[Server]:
    """An empty trilog server, which all clients use until the test ends."""
    with Server() as server:
        yield server


@pytest.fixture
def trilog_run() -> Iterator[Callable[..., JobRun[Any]]]:
    """The function that runs a job of a queue without a server: trilog_run(queue, data).

    Until the test ends, the `kv` and the locks of all clients use a store in memory.
    """
    with memory_store():
        yield run_job
