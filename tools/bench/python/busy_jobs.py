"""The job of processes.ts, which computes in Python for about a tenth of a second."""

import os

import trilog

busy = trilog.Client().queue("busy")


@busy.handler
def compute(job: trilog.Job[None]) -> int:
    sum(number * number for number in range(2_000_000))
    return os.getpid()
