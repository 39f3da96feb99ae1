"""The probes of the Python package. library.ts adds the worker's jobs, and runs the caller's."""

import itertools
import os
from collections.abc import Callable

from notes import in_thread, note, ticks

import trilog

ADDRESSES = os.environ["TRILOG_BOOTSTRAP"].split(",")
#: The handshakes of a new client cost processor time that the other probes need.
NEW_CLIENT_INTERVAL = 5


def finish(probe: str, number: int, operation: Callable[..., object], *arguments: int) -> None:
    try:
        operation(number, *arguments)
        note(probe, number, "end")
    except trilog.TrilogError as error:
        note(probe, number, error)


def add_with_new_client(tick: int, server: int) -> None:
    with trilog.Client(ADDRESSES[server:] + ADDRESSES[:server]) as client:
        client.queue("adds").add(tick, timeout=2)


def await_results() -> None:
    calls = trilog.Client().queue("python-calls")
    for number in itertools.count():
        finish("Python result", number, lambda data: calls.add(data).result())


adds, jobs = trilog.Client().queue("adds"), trilog.Client().queue("python-jobs")
jobs.handler(lambda job: note("Python worker", job.data, "end"))
worker = trilog.Worker(jobs)
in_thread(worker.run)
worker.ready.wait()
for tick, server in ticks():
    if tick == 1:
        in_thread(await_results)
    note("Python add", tick, "begin")
    in_thread(finish, "Python add", tick, adds.add)
    if tick % NEW_CLIENT_INTERVAL == 0:
        note("Python new", tick, "begin")
        in_thread(finish, "Python new", tick, add_with_new_client, server)
