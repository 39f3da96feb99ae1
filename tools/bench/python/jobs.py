"""The trivial job of `deno task bench python`, for trilog and for Celery.

As a script, it adds as many jobs as the variable COUNT says. A worker prints the jobs per second
between its first and its last job. trilog runs a workflow, unless the variable NO_HISTORY is
set.
"""

import itertools
import os
import time

COUNT = int(os.environ["COUNT"])
PAYLOAD = "r" * 98
numbers = itertools.count(1)
started_at = 0.0


def echo(text: str) -> str:
    global started_at
    number = next(numbers)
    if number == 1:
        started_at = time.monotonic()
    if number == COUNT:
        # Celery redirects sys.stdout to its log.
        os.write(1, f"rate {(COUNT - 1) / (time.monotonic() - started_at)}\n".encode())
    return text


if url := os.environ.get("REDIS_URL"):
    import celery

    app = celery.Celery(broker=url, backend=url)
    task = app.task(name="echo", ignore_result="NO_RESULTS" in os.environ)(echo)
    if __name__ == "__main__":
        with app.producer_or_acquire() as producer:
            for _ in range(COUNT):
                task.apply_async([PAYLOAD], producer=producer)
else:
    import trilog

    client = trilog.Client()
    omits_history = "NO_HISTORY" in os.environ
    queue = (
        client.queue("echo", history=False) if omits_history else client.workflow("echo", version=1)
    )
    queue.handler(lambda job: echo(job.data))
    if __name__ == "__main__":
        queue.add_many([PAYLOAD] * COUNT)
