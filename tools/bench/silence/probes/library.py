"""The probes of the Python package. library.ts adds the worker's jobs, and runs the caller's."""

import itertools
import os
import sys
from collections.abc import Callable

from notes import in_thread, note, ticks

import trilog

#: The names of the probes and of their queues begin with this.
NAME = sys.argv[1]
ADDRESSES = os.environ["TRILOG_BOOTSTRAP"].split(",")
#: The handshakes of a new client cost CPU time that the other probes need.
#: A balancer uses a silent server for only a few seconds, and so needs more samples.
NEW_CLIENT_INTERVAL = 5 if len(ADDRESSES) > 1 else 2


def finish(probe: str, number: int, operation: Callable[..., object], *arguments: int) -> None:
    try:
        operation(number, *arguments)
        note(probe, number, "end")
    except trilog.TrilogError as error:
        note(probe, number, error)


def add_with_new_client(tick: int, server: int) -> None:
    with trilog.Client(ADDRESSES[server:] + ADDRESSES[:server]) as client:
        client.workflow("adds", version=1).add(tick, timeout=2)


def await_results() -> None:
    calls = trilog.Client().workflow(f"{NAME}-calls", version=1)
    for number in itertools.count():
        finish(f"{NAME} result", number, lambda data: calls.add(data).result())


adds = trilog.Client().workflow("adds", version=1)
jobs = trilog.Client().workflow(f"{NAME}-jobs", version=1)
jobs.handler(lambda job: note(f"{NAME} worker", job.data, "end"))
worker = trilog.Worker(jobs)
in_thread(worker.run)
worker.ready.wait()
for tick, server in ticks():
    if tick == 1:
        in_thread(await_results)
    note(f"{NAME} add", tick, "begin")
    in_thread(finish, f"{NAME} add", tick, adds.add)
    if tick % NEW_CLIENT_INTERVAL == 0:
        note(f"{NAME} new", tick, "begin")
        in_thread(finish, f"{NAME} new", tick, add_with_new_client, server)
