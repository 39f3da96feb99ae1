"""The handler of every task queue, which calls a task and sends Django's signals."""

import contextlib
import dataclasses
import traceback
from typing import Any

from django.utils import timezone

from .._errors import PermanentError, TrilogError
from .._job import Job
from .._json import as_json
from .._options import Fields
from .._stop_failures import await_signals
from .._worker.options import default_name
from ._api import base, normalize_json, signals
from ._calls import NO_CALL, Call, ResultId, in_django_time, update
from ._failures import stack_heading
from ._invocation import invoke, release_during_grace
from ._retries import apply_retries


def run_task(backend: Any, queue: str, job: Job[Any]) -> Fields | None:
    if (call := Call.of(job.data)) is None:
        raise PermanentError(f"Cannot run the job: {NO_CALL}")
    try:
        task = call.task_in(backend.alias, queue)
    except TrilogError as error:
        release_during_grace(job._attempt, error)
        # An unknown task has the queue's retries, because a worker of the next release may know it.
        raise
    result = _running_result(call, task, job)
    job._attempt.stack_heading = stack_heading(timezone.now())
    declared = backend.declared
    apply_retries(task.func, declared.retry, job._attempt, falls_back=declared.has_safe_defaults)
    # A receiver that fails is logged, and must not decide whether the task runs or runs again.
    signals.task_started.send_robust(type(backend), task_result=result)
    try:
        context = [base.TaskContext(task_result=result)] if task.takes_context else []
        # The task may change these, which are copies of the call's arguments.
        returned = invoke(task, job, [*context, *result.args], result.kwargs)
        # Another attempt would repeat the work, and return a value with the same defect.
        rules, job._attempt.retry_rules = job._attempt.retry_rules, []
        value = _normalized(returned)
        stored = _stored(call, value) if job._attempt.needs_result else None
        # Middleware can still fail, as when it commits the task's transaction.
        job._attempt.retry_rules = rules
    except BaseException as error:
        if isinstance(error, Exception):
            await_signals(job._attempt, error)
        if job.is_final_failure(error):
            path = f"{type(error).__module__}.{type(error).__qualname__}"
            text = "".join(traceback.format_exception(error))
            result.errors.append(base.TaskError(exception_class_path=path, traceback=text))
            _finish(backend, result, "FAILED")
        raise
    if job._attempt.aborted_at is None:
        update(result, _return_value=value)
        _finish(backend, result, "SUCCESSFUL")
    return stored


def _running_result(call: Call, task: Any, job: Job[Any]) -> Any:
    # A rerun reports the id that `enqueue` has returned, because the application knows no other.
    digits = (job.id or "").partition("~rerun-")[0].removeprefix("outbox-").replace("-", "")
    # The job of a schedule or of another program has no such id.
    id = ResultId.parse(f"{task.queue_name}:{digits}")
    now = timezone.now()
    return call.result(
        task,
        str(id or ResultId(task.queue_name, job.idempotency_key)),
        "RUNNING",
        enqueued_at=in_django_time(job.enqueued_at),
        started_at=now,
        last_attempted_at=now,
        # Django counts the attempts by this list.
        worker_ids=[""] * (job.attempt - 1) + [default_name()],
    )


def _normalized(returned: object) -> object:
    """Django's own message does not say that the task has run, and that only its value is wrong."""
    try:
        return normalize_json(returned)
    except TypeError as error:
        reason = f"it is not JSON serializable. {error}"
        raise TypeError(f"Cannot store the result of the task: {reason}") from None


def _stored(call: Call, value: object) -> Fields:
    """A finished job loses its input, so its result repeats as much of the call as fits."""
    action = "store the result of the task"
    for repeated in (call, dataclasses.replace(call, args=[], kwargs={})):
        # If the result is too large, the next one is smaller. The last one raises.
        with contextlib.suppress(TrilogError):
            return dict(as_json({**repeated.fields(), "value": value}, action))
    return dict(as_json({"task": call.task, "value": value}, action))


def _finish(backend: Any, result: Any, status: str) -> None:
    update(result, status=base.TaskResultStatus(status), finished_at=timezone.now())
    signals.task_finished.send_robust(type(backend), task_result=result)
