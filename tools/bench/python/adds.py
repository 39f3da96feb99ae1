"""Adds jobs one after another: `adds.py blocking|asyncio|celery COUNT`.

Each line of input starts a round, which prints the adds a second and the microseconds of this
process's processor time for each.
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

    add = (trilog.AsyncClient if KIND == "asyncio" else trilog.Client)().queue("adds").add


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
