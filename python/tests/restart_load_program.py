"""The Python worker of restart_load.ts. Its argument is the plan as JSON."""

import json
import os
import sys

import trilog

plan = json.loads(sys.argv[1])
client = trilog.Client(plan["bootstrap"])
queues = [client.queue(name) for name in plan["queues"]]


def print_input(job):
    # The lines that several threads `print` could interleave.
    os.write(sys.stdout.fileno(), f"{job.data}\n".encode())


for queue in queues:
    queue.handler(print_input)
trilog.Worker(*queues, concurrency=plan["concurrency"]).run()
