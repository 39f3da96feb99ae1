"""The application of test_stops.py. As a program, it runs a `Worker` that stops at a signal."""

import asyncio
import os
import signal
import subprocess

import trilog

client = trilog.Client()
blocking = client.queue(f"{os.environ['QUEUE']}-blocking")
asynchronous = client.queue(f"{os.environ['QUEUE']}-asynchronous")


def convert(job):
    """Its error does not name the signal that ends its program."""
    program = subprocess.Popen(["sleep", "600"])
    job.progress([os.getpid(), program.pid])
    program.wait()
    raise RuntimeError("the converter has failed")


@blocking.handler(concurrency=2)
def run(job):
    if job.data == "handler":
        convert(job)
    try:
        job.step("convert", lambda _: convert(job), retries=0)
    except trilog.StepError:
        return "refunded"


@asynchronous.handler(concurrency=2)
async def run_async(job):
    if job.data == "handler":
        await asyncio.to_thread(convert, job)
    try:
        await job.step("convert", lambda _: asyncio.to_thread(convert, job), retries=0)
    except trilog.StepError:
        return "refunded"


async def main():
    worker = trilog.Worker(blocking, asynchronous)
    loop = asyncio.get_running_loop()
    # A web server, too, stops its worker only some time after the signal.
    loop.add_signal_handler(
        signal.SIGTERM, lambda: (print("signalled"), loop.call_later(2, worker.stop))
    )
    await worker.run_async()


if __name__ == "__main__":
    asyncio.run(main())
