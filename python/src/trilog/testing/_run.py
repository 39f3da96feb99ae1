"""Runs a job and its children to their end without a server."""

import asyncio
import contextvars
from typing import Any

from typing_extensions import Unpack

from .._async_transport import AsyncTransport
from .._errors import StepError, invalid
from .._json import as_json
from .._options import Fields, fields_of
from .._queue import BaseQueue
from .._records import Input, NewJob, Output, Signal
from .._requests import Pause, Request
from .._steps.failed_steps import failure_of
from .._transport import Transport
from .._worker.runners import TaskRunner, ThreadRunner
from .._worker.wrappers import awaitable_handler, is_async
from ._local_job import Delivery, LocalJob, Surroundings
from ._log_level import worker_log_level
from ._run_records import JobRun, RunOptions


def run_job(
    queue: BaseQueue[Input, Output], data: Input, **options: Unpack[RunOptions]
) -> JobRun[Output]:
    """Runs a job with the queue's handler, and returns what it has done. It sends no request.

    No time passes: retries and sleeps end at once, and so does a timeout if none of the wait's
    signals is given. As on a server, the handler starts again after each wait.
    """
    job = _job_of(queue, data, options)
    # As in a worker, all runs share one event loop, to which a pool of connections may be bound.
    loop = None
    try:
        with worker_log_level():
            for delivery in job.deliveries():
                if not is_async(delivery.handler):
                    contextvars.copy_context().run(_BlockingRunner(delivery)._run, delivery)
                    continue
                loop = loop or _new_loop()
                loop.run_until_complete(_AsyncRunner(delivery)._run(delivery))
    finally:
        if loop is not None:
            # A failed handler may have left a wait behind.
            if tasks := asyncio.all_tasks(loop):
                for task in tasks:
                    task.cancel()
                loop.run_until_complete(asyncio.gather(*tasks, return_exceptions=True))
            loop.run_until_complete(loop.shutdown_asyncgens())
            loop.close()
    return job.run


async def run_job_async(
    queue: BaseQueue[Input, Output], data: Input, **options: Unpack[RunOptions]
) -> JobRun[Output]:
    """Like `run_job`, with `async` handlers in this event loop, and blocking ones in a thread."""
    job = _job_of(queue, data, options)
    with worker_log_level():
        for delivery in job.deliveries():
            if is_async(delivery.handler):
                await _AsyncRunner(delivery)._run(delivery)
            else:
                await asyncio.to_thread(_BlockingRunner(delivery)._run, delivery)
    return job.run


def _new_loop() -> asyncio.AbstractEventLoop:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return asyncio.new_event_loop()
    raise invalid("run the job", "an event loop is running. Await run_job_async instead")


def _job_of(queue: BaseQueue[Any, Any], data: object, options: RunOptions) -> LocalJob:
    if not isinstance(queue, BaseQueue):
        raise invalid("run the job", "the first argument is not a queue")
    fields = fields_of(options, RunOptions)
    signals = list(fields.pop("signals", []))
    if not all(isinstance(signal, Signal) for signal in signals):
        raise invalid("use option signals", "it is not a list of trilog.Signal(name, value)")
    children = fields.pop("children", {})
    if not all(isinstance(name, str) for name in children):
        raise invalid("use option children", "its keys must be the names of queues")
    surroundings = Surroundings(
        [{"name": one.name, "value": as_json(one.value, "send the signal")} for one in signals],
        children,
    )
    stored = {"step": fields.pop("steps", {}), "cursor": fields.pop("cursors", {})}
    failures = fields.pop("failures", {})
    if not all(isinstance(error, Exception) for error in failures.values()):
        raise invalid("use option failures", "its values must be exceptions")
    message = queue._message(NewJob(data, **fields), "run a job with this input")
    job = LocalJob(surroundings, queue._definition, queue._definition.handler, message)
    for kind, values in stored.items():
        for name, value in values.items():
            job.store(name, kind, as_json(value, f"store the value of {kind} {name!r}"))
    for name, error in failures.items():
        is_unclear = isinstance(error, StepError) and error.may_have_succeeded
        job.store_failure(name, failure_of(error, may_have_succeeded=is_unclear))
    job.given_steps = frozenset([*stored["step"], *failures])
    return job


class _Transport(Transport):
    def __init__(self, delivery: Delivery) -> None:
        self._delivery = delivery

    def send(self, request: Request | Pause) -> Fields:
        return self._delivery.respond(request)


class _AsyncTransport(AsyncTransport):
    def __init__(self, delivery: Delivery) -> None:
        self._delivery = delivery

    async def send(self, request: Request | Pause) -> Fields:
        return self._delivery.respond(request)


class _BlockingRunner(ThreadRunner):
    def __init__(self, delivery: Delivery) -> None:
        self._handler, self._transport = delivery.handler, _Transport(delivery)


class _AsyncRunner(TaskRunner):
    def __init__(self, delivery: Delivery) -> None:
        self._handler = awaitable_handler(delivery.handler)
        self._transport = _AsyncTransport(delivery)
