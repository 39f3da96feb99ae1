"""The queues of soak.ts. A job's input names what its handler does."""

import asyncio
import ctypes
import os
import random
import signal
import time

import trilog

client = trilog.Client()
threads, tasks, crashing = (
    client.queue(name, steps=True, retries=1, backoff=0.1, timeout=2)
    for name in ("threads", "tasks", "crashing")
)


def end_as_told(kind: str) -> int:
    # Failed jobs that kept their variables would add hundreds of MiB in an hour.
    document = b"x" * 250_000
    if kind == "fail":
        raise ConnectionError("the upload was refused")
    if kind == "reject":
        raise trilog.PermanentError("this is not an image")
    if kind == "release" and random.random() < 0.5:
        raise trilog.Release(delay=0.1)
    return len(document)


def run(job: trilog.Job[str]) -> int:
    match job.data:
        case "wait":
            job.step("connect", lambda _: None)
            time.sleep(0.3)
        case "step":
            job.step("first", lambda _: job.progress("started"))
            job.sleep("pause", 0.1)
        case "time out":
            # It ignores the abort for long enough to be replaced by another thread.
            time.sleep(4)
        case "crash":
            os.kill(os.getpid(), signal.SIGKILL)
        case "hang":
            ctypes.PyDLL(None).sleep(3_600)
    return end_as_told(job.data)


@tasks.handler
async def run_async(job: trilog.AsyncJob[str]) -> int:
    match job.data:
        case "step":
            await job.step("first", lambda _: job.progress("started"))
            await job.sleep("pause", 0.1)
        case "time out":
            await asyncio.sleep(3_600)
    return end_as_told(job.data)


threads.handler(run)
crashing.handler(run)
for queue in (threads, tasks, crashing):
    queue.on_dead(lambda error, job: None)
