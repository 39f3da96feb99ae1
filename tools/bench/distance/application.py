"""This is the Python application of `deno task bench distance`. See `application.ts`."""

import pathlib
import sys
import threading
import time
from collections.abc import Callable

checkout, kind, name, address, ca_file, token_file = sys.argv[1:]
sys.path.insert(0, f"{checkout}/python/src")

import trilog  # noqa: E402


def connect() -> trilog.Client:
    token = pathlib.Path(token_file).read_text().strip()
    return trilog.Client(address, tls_ca=ca_file, token=token)


def prepare_steps(client: trilog.Client) -> Callable[[], object]:
    workflow = client.workflow(name, input=int, output=int)

    @workflow.handler
    def store_steps(job: trilog.Job[int]) -> int:
        for step in ("first", "second"):
            job.step(step, lambda _: "x" * 200_000)
        return 1

    added = workflow.add(1)

    def run() -> object:
        threading.Thread(target=trilog.Worker(workflow).run, daemon=True).start()
        return added.result()

    return run


def prepare() -> Callable[[], object]:
    client = connect()
    if kind == "steps":
        return prepare_steps(client)
    queue = client.queue(name, input=str)
    queue.add("small")
    if kind == "job":
        return lambda: queue.add("x" * 1_000_000)
    return lambda: connect().queue(name, input=str).add("small")


case = prepare()
print("ready", flush=True)
sys.stdin.readline()
start = time.monotonic()
try:
    case()
    outcome = "ok"
except trilog.TrilogError as error:
    outcome = error.code
print(f"ended {outcome} {(time.monotonic() - start) * 1000}", flush=True)
