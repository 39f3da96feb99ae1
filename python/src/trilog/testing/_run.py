"""Runs a job and its children to their end without a server."""

import asyncio
import contextlib
from typing import Any, Unpack

from .._errors import PermanentError, StepError, invalid
from .._json import MAX_LARGE_VALUE_BYTES, MAX_STEP_VALUE_BYTES, as_json
from .._options import Fields, fields_of
from .._queue import BaseQueue
from .._records import Input, NewJob, Output, Signal
from .._steps.failed_steps import failure_of
from .._worker.wrappers import is_async
from ._local_job import LocalJob, Surroundings
from ._local_run import own_loop
from ._log_level import worker_log_level
from ._memory_store import memory_store
from ._run_records import JobRun, RunOptions, SentSignal

_DEFAULT_MAX_RESTARTS = 100


def run_job(
    queue: BaseQueue[Input, Output], data: Input, **options: Unpack[RunOptions]
) -> JobRun[Output]:
    """Runs a job with the queue's handler, and returns what it has done. It sends no request.

    No time passes: retries and sleeps end at once, and so does a timeout if none of the wait's
    signals is given. As on a server, the handler starts again after each wait. The `kv` and the
    locks of all clients use a store in memory (see `memory_store`).

    The finished record of a job with steps or waits is replayed once. If a worker would hold the
    job, because its handler takes another path in a replay, the call raises `invalid_argument`.
    """
    job = _job_of(queue, data, options)
    # As in a worker, all runs share one event loop, to which a pool of connections may be bound.
    loop = None
    with contextlib.ExitStack() as stack, worker_log_level(), memory_store():
        for delivery in job.deliveries():
            if is_async(delivery.handler):
                loop = loop or stack.enter_context(own_loop("run the job", "run_job_async"))
                loop.run_until_complete(delivery.run_async())
            else:
                delivery.run_blocking()
    return job.run


async def run_job_async(
    queue: BaseQueue[Input, Output], data: Input, **options: Unpack[RunOptions]
) -> JobRun[Output]:
    """Like `run_job`, with `async` handlers in this event loop, and blocking ones in a thread."""
    job = _job_of(queue, data, options)
    with worker_log_level(), memory_store():
        for delivery in job.deliveries():
            if is_async(delivery.handler):
                await delivery.run_async()
            else:
                await asyncio.to_thread(delivery.run_blocking)
    return job.run


def _job_of(queue: BaseQueue[Any, Any], data: object, options: RunOptions) -> LocalJob:
    if not isinstance(queue, BaseQueue):
        reason = "the first argument is not a queue. Pass the queue object, not its name or handler"
        raise invalid("run the job", reason)
    fields = fields_of(options, RunOptions)
    signals = list(fields.pop("signals", []))
    if not all(isinstance(signal, Signal) for signal in signals):
        raise invalid("use option signals", "it is not a list of trilog.Signal(name, value)")
    children = fields.pop("children", {})
    if not all(isinstance(name, str) for name in children):
        raise invalid("use option children", "its keys must be the names of queues")
    max_restarts = fields.pop("max_restarts", _DEFAULT_MAX_RESTARTS)
    if type(max_restarts) is not int or max_restarts < 1:
        raise invalid("use option max_restarts", "it is not a whole number of 1 or more")
    highest = queue._definition.version
    version = fields.pop("version", highest)
    if type(version) is not int or not 0 <= version <= highest:
        reason = f"it is not a whole number from 0 to the queue's version, which is {highest}"
        raise invalid("use option version", reason)
    surroundings = Surroundings(_stored_signals(signals), children, max_restarts)
    stored = {"step": fields.pop("steps", {}), "cursor": fields.pop("cursors", {})}
    failures = fields.pop("failures", {})
    if not all(isinstance(error, Exception) for error in failures.values()):
        reason = "its values must be exceptions. Pass an instance, such as OSError(), not a class"
        raise invalid("use option failures", reason)
    message = queue._message(NewJob(data, **fields), "run a job with this input")
    job = LocalJob(surroundings, queue._definition, queue._definition.handler, message)
    job.lifetime.version = version
    for kind, values in stored.items():
        limit = MAX_LARGE_VALUE_BYTES if kind == "step" else MAX_STEP_VALUE_BYTES
        for name, value in values.items():
            job.store(name, kind, as_json(value, f"store the value of {kind} {name!r}", limit))
    for name, error in failures.items():
        if isinstance(error, StepError):
            is_unclear = error.may_have_succeeded
        else:
            is_unclear = version > 0 and not isinstance(error, PermanentError)
        job.store_failure(name, failure_of(error, may_have_succeeded=is_unclear))
    job.given_steps = frozenset([*stored["step"], *failures])
    return job


def _stored_signals(signals: list[Signal]) -> list[Fields]:
    stored: dict[object, Fields] = {}
    for at, signal in enumerate(signals):
        id = signal.id if isinstance(signal, SentSignal) else None
        fields = {"name": signal.name, "value": as_json(signal.value, "send the signal")}
        stored.setdefault(at if id is None else (signal.name, id), fields)
    return list(stored.values())
