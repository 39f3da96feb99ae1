"""Calls the function of a task, and tells that function which job it is running in."""

import asyncio
import contextlib
import inspect
import traceback
from contextvars import ContextVar
from typing import Any

from asgiref.sync import async_to_sync

from .._attempt import Attempt, RetryRule
from .._job import Job
from .._options import Fields
from ._signatures import signature_of

_job: ContextVar[Job[Any] | None] = ContextVar("trilog_task_job", default=None)


def current_job() -> Job[Any] | None:
    """Returns the job of the running task, for its `idempotency_key`, `aborted` or `headers`.

    It returns None outside a task, and in a task that is called directly or by another backend.
    """
    return _job.get()


def invoke(task: Any, job: Job[Any], args: list[Any], kwargs: Fields) -> object:
    token, attempt = _job.set(job), job._attempt
    try:
        if inspect.iscoroutinefunction(task.func):
            return async_to_sync(_call_until_aborted)(task, attempt, args, kwargs)
        return task.call(*args, **kwargs)
    except TypeError as error:
        if _has_refused_arguments(task.func, args, kwargs, error):
            # The function has not run, and that of another release may accept the arguments.
            release_during_grace(attempt, error)
            attempt.retry_rules = [RetryRule(attempt.queue.retry_for)]
        raise
    finally:
        _job.reset(token)


def release_during_grace(attempt: Attempt, refusal: Exception) -> None:
    """A failed attempt would count towards the `@retry` of the release that can run the task."""
    if release := attempt.invalid_input.release_of(attempt.job, str(refusal), "fail"):
        raise release from None


async def _call_until_aborted(
    task: Any, attempt: Attempt, args: list[Any], kwargs: Fields
) -> object:
    loop, running = asyncio.get_running_loop(), asyncio.current_task()
    assert running is not None

    def cancel() -> None:
        with contextlib.suppress(RuntimeError):  # The task has ended, and its loop is closed.
            loop.call_soon_threadsafe(attempt.cancel_task, running)

    attempt.on_abort = cancel
    try:
        attempt.require_running()
        return await task.acall(*args, **kwargs)
    finally:
        attempt.on_abort = None


def _has_refused_arguments(
    function: Any, args: list[Any], kwargs: Fields, error: TypeError
) -> bool:
    """The signature alone cannot tell, because a decorator may supply further arguments."""
    code = getattr(inspect.unwrap(function), "__code__", None)
    frames = (frame for frame, _ in traceback.walk_tb(error.__traceback__))
    if code is None or any(frame.f_code is code for frame in frames):
        return False
    try:
        signature_of(function).bind(*args, **kwargs)
    except TypeError:
        return True
    return False
