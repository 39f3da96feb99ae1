"""Deploys releases of one workflow, whose handlers are written once for both forms of a job."""

import asyncio
import inspect
import threading

from processes import PATIENCE, eventually

import trilog
from trilog._requests import Request

_AWAITED = ("step", "save", "sleep", "wait_for", "children", "restart")


def _finish(value):
    if not inspect.iscoroutine(value):
        return value
    try:
        value.send(None)
    except StopIteration as end:
        return end.value
    raise AssertionError("a blocking handler has yielded")


class _AwaitableJob:
    """Its calls block, so the coroutine of a handler never yields."""

    def __init__(self, job):
        self._job = job

    async def step(self, name, run, **options):
        return self._job.step(name, lambda step: _finish(run(step)), **options)

    def __getattr__(self, name):
        async def call(*arguments, **options):
            return getattr(self._job, name)(*arguments, **options)

        return call if name in _AWAITED else getattr(self._job, name)


def blocking(handler):
    return lambda job: _finish(handler(_AwaitableJob(job)))


async def passing(job, gate):
    """Waits for a `threading.Event` in either form."""
    if isinstance(job, _AwaitableJob):
        assert gate.wait(PATIENCE)
    else:
        assert await asyncio.to_thread(gate.wait, PATIENCE)


class Releases:
    def __init__(self, client, name, form):
        self._client, self.name, self.form = client, name, form
        self._running = None
        self.effects = []

    def step(self, job, name, value=None, **options):
        """Records the name as an effect, and raises `value` if that is an exception."""

        def run(_):
            self.effects.append(name)
            if isinstance(value, Exception):
                raise value
            return value

        return job.step(name, run, **options)

    def declare(self, handler, version, concurrency=None, **options):
        queue = self._client.queue(self.name, version=version, **{"backoff": 0, **options})
        declare = queue.handler(concurrency=concurrency) if concurrency else queue.handler
        declare(self.form(handler))
        return queue

    def begin(self, handler, version, *inputs, **options):
        """Deploys the handler, and returns its queue and jobs that have this version, even 0."""
        self.stop()
        queue = self.declare(handler, version or 1, **options)
        jobs = queue.add_many(inputs) if version else add_without_version(queue, *inputs)
        return self.deploy(handler, version or 1, **options), jobs

    def deploy(self, handler, version, **options):
        self.stop()
        queue = self.declare(handler, version, **options)
        worker = trilog.Worker(queue)
        self._running = worker, threading.Thread(target=worker.run)
        self._running[1].start()
        return queue

    def request_stop(self, grace):
        self._running[0].stop(grace)

    def stop(self):
        if self._running is not None:
            self.request_stop(0)
            self._running[1].join()


def add_without_version(queue, *inputs):
    """Adds jobs that have version 0, because an HTTP worker without a version has begun them."""

    def post(route, **fields):
        return queue._transport.send(Request("POST", queue._definition.work_path(route), fields))

    jobs, taken = queue.add_many(inputs), []
    while len(taken) < len(jobs):
        taken += [one["job"] for one in post("take", max=len(jobs), wait_seconds=1)["jobs"]]
    for name in taken:
        post("save", job=name, name="begun", sequence=1)
    post("release", jobs=taken, pause_seconds=0, steps_ended=True)
    return jobs


def reaches(job, state):
    eventually(lambda: job.status().state == state)
    return job


def mismatch_of(job):
    return eventually(lambda: job.timeline().get("lifetime", {}).get("mismatch"))
