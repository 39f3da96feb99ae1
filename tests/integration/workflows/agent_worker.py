"""The worker of agent_worker.ts in both forms of Python. It first replays its unfinished jobs.

python agent_worker.py ADDRESSES JOURNAL VERSION blocking|asyncio
"""

import hashlib
import sys
import time
from pathlib import Path

import trilog
import trilog.testing

ADDRESSES, JOURNAL, VERSION, FORM = sys.argv[1:]
PAGES, PAGES_PER_STAGE = 300, 50
LARGEST = "é" * (2 * 1024 * 1024 - 1)

agents = trilog.Client(ADDRESSES).workflow(FORM, version=int(VERSION), lease=3, backoff=0)


def record(line):
    with Path(JOURNAL).open("a") as journal:
        journal.write(f"{FORM} {line}\n")


def agent(job):
    """Yields the calls of the job, and receives their values."""
    digest = hashlib.sha256()

    def step(name, value):
        def run(_):
            record(f"runs {name}")
            time.sleep(0.01)
            return value

        stored = yield job.step(name, run)
        record(f"has {name}")
        if stored != value:
            raise trilog.PermanentError(f"The value of step {name} has changed")
        digest.update(stored.encode())

    for page in range(PAGES):
        if page % PAGES_PER_STAGE == 0:
            yield job.wait_for(f"stage-{page // PAGES_PER_STAGE}")
        if page == PAGES_PER_STAGE + 1:
            yield from step("largest", LARGEST)
        yield from step(str(page), f'{page:03} is a "page" in €, or a 📄\n'.ljust(34) * 1_250)
    yield job.sleep("rest", 0.001)
    if int(VERSION) >= 2:
        yield from step("summary", "summary")
    return digest.hexdigest()


def run_blocking(job):
    calls, value = agent(job), None
    try:
        while True:
            value = calls.send(value)
    except StopIteration as end:
        return end.value


async def run_async(job):
    calls, value = agent(job), None
    try:
        while True:
            value = await calls.send(value)
    except StopIteration as end:
        return end.value


agents.handler(run_blocking if FORM == "blocking" else run_async)
if int(VERSION) >= 2:
    trilog.testing.replay_jobs(agents)
trilog.Worker(agents).run()
