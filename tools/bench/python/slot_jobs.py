"""The Python worker of ../slots.ts. A job's input is its duration in milliseconds."""

import os
import time

import trilog

client = trilog.Client()
running: set[str] = set()


def run(job: trilog.Job[int]) -> dict[str, float]:
    running.add(job.address)
    start = {"atMs": time.time() * 1000, "running": len(running)}
    if job.data:
        time.sleep(job.data / 1000)
    running.remove(job.address)
    return start


for name in os.environ["QUEUES"].split(","):
    queue = globals()[name] = client.queue(name)
    queue.handler(run)
