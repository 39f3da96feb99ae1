"""Prints each job that it starts, and sends the signal that a job names."""

import os
import signal
import sys

import trilog

jobs = trilog.Client(sys.argv[1].split(",")).queue("starts", lease=600)


@jobs.handler
def start(job):
    if "signal" in job.data:
        os.kill(job.data["pid"], signal.Signals[job.data["signal"]])
    sys.stdout.write(f"{job.data['number']} {job.attempt}\n")
    sys.stdout.flush()


trilog.Worker(jobs, concurrency=10).run()
