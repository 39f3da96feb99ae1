"""The application that the tests of the worker command run."""

import asyncio
import builtins
import ctypes
import json
import multiprocessing
import os
import signal
import time
from pathlib import Path

import trilog

settings = {"lease": float(os.environ.get("LEASE", 30)), "retries": 2, "backoff": 0}
settings |= json.loads(os.environ.get("SETTINGS", "{}"))
blocking = trilog.Client().queue(os.environ["QUEUE"], **settings)
asynchronous = trilog.AsyncClient().queue(os.environ["QUEUE"], **settings)
without_handler = trilog.Client().queue("idle")


if "DEATHS" in os.environ:

    @blocking.on_dead
    def record_death(error, job):
        with open(os.environ["DEATHS"], "a") as file:
            print(json.dumps([str(error), job.data]), file=file)


@blocking.handler
def run(job):
    job.progress("started")
    if "pid" in job.data:
        return os.getpid()
    if "log" in job.data:
        job.log(job.data["log"])
    if "fail" in job.data:
        divide(job.data["fail"])
    if "reject" in job.data:
        raise trilog.PermanentError(job.data["reject"])
    if "hold_lock" in job.data:
        # Functions of a PyDLL do not release the interpreter's lock.
        ctypes.PyDLL(None).sleep(job.data["hold_lock"])
    if "crash_after" in job.data:
        while not Path(job.data["crash_after"]).exists():
            time.sleep(0.02)
        os.kill(os.getpid(), signal.SIGKILL)
    if "fork" in job.data:
        return terminate_a_fork()
    while "file" in job.data and not Path(job.data["file"]).exists():
        time.sleep(0.02)
    return job.attempt


def terminate_a_fork():
    context = multiprocessing.get_context("fork")
    started = context.Event()
    process = context.Process(target=lambda: (started.set(), time.sleep(60)))
    process.start()
    started.wait()
    process.terminate()
    process.join()
    return process.exitcode


def divide(depth):
    return other(depth - 1) if depth else 1 / 0


def other(depth):
    return divide(depth)


async def raise_built_in(name):
    raise getattr(builtins, name)


@asynchronous.handler
async def run_async(job):
    job.progress("started")
    if "pid" in job.data:
        return os.getpid()
    if "child_raises" in job.data:
        await asyncio.gather(raise_built_in(job.data["child_raises"]))
    if "hold_loop" in job.data:
        time.sleep(job.data["hold_loop"])  # noqa: ASYNC251
    while "file" in job.data and not await asyncio.to_thread(os.path.exists, job.data["file"]):  # noqa: ASYNC110
        await asyncio.sleep(0.02)
    return job.attempt
