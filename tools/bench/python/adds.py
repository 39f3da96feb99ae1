"""Adds jobs one after another: `adds.py blocking|asyncio|celery COUNT`.

Each line of input starts a round, which prints the adds a second and the microseconds of this
process's CPU time for each. trilog has a workflow, unless the variable NO_HISTORY is set.
"""

import asyncio
import os
import sys
import time

KIND, COUNT = sys.argv[1], int(sys.argv[2])
PAYLOAD = "r" * 98

if KIND == "celery":
    import celery

    app = celery.Celery(broker=os.environ["REDIS_URL"])

    @app.task(ignore_result=True)
    def echo(text: str) -> str:
        return text

    add = echo.delay
else:
    import trilog

    client = (trilog.AsyncClient if KIND == "asyncio" else trilog.Client)()
    omits_history = "NO_HISTORY" in os.environ
    add = (
        client.queue("adds", history=False) if omits_history else client.workflow("adds", version=1)
    ).add


async def main() -> None:
    for _ in sys.stdin:
        started_at, used = time.perf_counter(), time.process_time()
        for _ in range(COUNT):
            added = add(PAYLOAD)
            if KIND == "asyncio":
                await added
        rate = COUNT / (time.perf_counter() - started_at)
        print("round", rate, (time.process_time() - used) / COUNT * 1e6, flush=True)


asyncio.run(main())
