"""This module is a Celery application. As a program, it sends the jobs on its standard input.

See jobs.ts for what it reads and prints.
"""

import os
import sys
import time
from os import environ
from urllib.parse import quote

from celery import Celery

key, secret = (
    quote(environ[name], safe="") for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")
)
app = Celery("shop", broker=f"sqs://{key}:{secret}@{environ['SQS_ADDRESS']}")
app.conf.broker_transport_options = {
    "region": "us-east-1",
    "is_secure": False,
    "visibility_timeout": 8,
}
app.conf.task_default_queue = "jobs"
app.conf.task_acks_late = True
app.conf.worker_prefetch_multiplier = 1


def report(line):
    # Celery redirects sys.stdout to its log.
    os.write(1, f"{line}\n".encode())


@app.task(name="run", bind=True, autoretry_for=(RuntimeError,), default_retry_delay=1)
def run(self, name):
    if name.startswith("flaky") and self.request.retries == 0:
        report(f"failed {name}")
        raise RuntimeError("The first attempt fails")
    report(f"done {name} {time.time_ns() // 1_000_000}")


if __name__ == "__main__":
    for line in sys.stdin:
        name, delay = line.split()
        run.apply_async([name], countdown=int(delay))
        report(f"sent {name}")
