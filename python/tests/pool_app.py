"""The application of test_pool.py. A job's input names what its handler does."""

import asyncio
import ctypes
import logging.config
import os
import subprocess
import time
from pathlib import Path

import trilog

logging.config.dictConfig(
    {
        "version": 1,
        "filters": {"job": {"()": trilog.JobLogFilter}},
        "formatters": {"job": {"format": "[%(job_address)s] %(message)s"}},
        "handlers": {
            "all": {"class": "logging.StreamHandler", "filters": ["job"], "formatter": "job"}
        },
        "root": {"handlers": ["all"], "level": "INFO"},
    }
)

name, client = os.environ["QUEUE"], trilog.Client()
plain = client.queue(name, retries=0, timeout=int(os.environ.get("TIMEOUT", 0)))
limited = client.queue(f"{name}-limited", retries=0, timeout=2)
awaiting = client.queue(f"{name}-awaiting", retries=0, timeout=2)


def run(job):
    job.progress([os.getpid(), os.environ["TRILOG_WORKER_PROCESS"]])
    match job.data:
        case "hold lock":
            # Functions of a PyDLL do not release the interpreter's lock.
            ctypes.PyDLL(None).sleep(600)
        case "hold loop":
            time.sleep(600)
        case "allocate":
            b"x" * (200 << 20)
        case ["await", file]:
            while not Path(file).exists():
                time.sleep(0.02)
        case ["program", file]:
            script = 'echo $$ > "$0.pid"; until [ -e "$0" ]; do sleep 0.05; done'
            subprocess.run(["sh", "-c", script, file], check=True)
    return os.getpid()


plain.handler(run)
limited.handler(run)


@awaiting.handler
async def run_in_thread(job):
    return run(job) if job.data == "hold loop" else await asyncio.to_thread(run, job)
