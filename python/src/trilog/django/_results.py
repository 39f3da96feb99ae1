"""Builds the `TaskResult` of a row in the outbox, or of a job in the cluster."""

from collections.abc import Mapping
from datetime import timedelta
from typing import Any

from django.core.exceptions import SynchronousOnlyOperation
from django.db import connections
from django.utils import timezone

from .. import _clock
from .._errors import TrilogError
from .._json import convert, time_of
from .._queue import Queue
from .._reader import read_value
from .._records import FailedAttempt, JobStatus
from ..outbox._rows import Row
from ..outbox._table import Table
from ._api import exceptions
from ._calls import Call, ResultId, in_django_time, update
from ._connections import with_own_connection
from ._failures import Failure, task_error

#: A group reads a new job within moments, unless it has a long backlog.
_PAUSES_SECONDS = (0, 0.02, 0.1)
_STATUSES = {"running": "RUNNING", "done": "SUCCESSFUL", "dead": "FAILED"}


def missing(id: object, reason: str) -> Exception:
    error: Exception = exceptions.TaskResultDoesNotExist(f"Cannot find result {id}: {reason}")
    return error


def find_row(outbox: str, id: ResultId) -> Row | None:
    def find(connection: Any) -> Row | None:
        return Table(connection).find(id.queue, id.row_id)

    try:
        return find(connections[outbox])
    except SynchronousOnlyOperation:
        # A coroutine may call `refresh` without an outbox, so that option must not break it.
        return with_own_connection(outbox, find).result()


def result_of_row(alias: str, id: ResultId, row: Row) -> Any:
    enqueued_at = timezone.now() - timedelta(seconds=row.age_seconds)
    call = Call.parse(row.data)
    if row.error is None:
        return _result(alias, id, call, "READY", enqueued_at=enqueued_at)
    errors = [task_error(row.error)]
    return _result(alias, id, call, "FAILED", enqueued_at=enqueued_at, errors=errors)


def result_of_job(alias: str, id: ResultId, queue: Queue[Any, Any]) -> Any:
    status, job = _read(id, queue)
    if status.ended and status.state not in _STATUSES:
        raise missing(id, f"its job is {status.state}")
    failed = convert(list[FailedAttempt], job.get("errors", []), "read the errors of the task")
    if not failed and status.error is not None:
        failed = [status.error]
    failures = [Failure.of(attempt) for attempt in failed]
    workers = {attempt.attempt: attempt.worker for attempt in failed}
    starts = [failure.started_at for failure in failures]
    if status.ended_at is not None and status.run_seconds is not None:
        starts.append(in_django_time(status.ended_at - timedelta(seconds=status.run_seconds)))
    elif status.state == "running" and "started_at" in job:
        starts.append(in_django_time(time_of(job["started_at"])))
    call = Call.of(status.result) if status.state == "done" else Call.parse(job.get("message"))
    result = _result(
        alias,
        id,
        call,
        _STATUSES.get(status.state, "READY"),
        enqueued_at=in_django_time(status.enqueued_at),
        started_at=starts[0] if starts else None,
        last_attempted_at=starts[-1] if starts else None,
        finished_at=in_django_time(status.ended_at),
        errors=[failure.error for failure in failures],
        worker_ids=[workers.get(number + 1, "") for number in range(status.attempts)],
    )
    if status.state == "done":
        if call is None:
            reason = (
                "its job is done, but its worker stored no task result. Check that a worker for "
                "Django's tasks runs this queue, and that the queue keeps results"
            )
            raise missing(id, reason)
        update(result, _return_value=(status.result or {}).get("value"))
    return result


def _read(id: ResultId, queue: Queue[Any, Any]) -> tuple[JobStatus[Any], Mapping[str, Any]]:
    """Returns the status, and the job with its input if that can be read."""
    for pause in _PAUSES_SECONDS:
        _clock.sleep(pause)
        try:
            status = queue.job(id=id.job_id).status()
        except TrilogError as error:
            if error.code != "no_such_job":
                raise
            raise missing(
                id, "its queue has no such job. It was never enqueued, or its result has expired"
            ) from None
        if status.ended and status.state != "dead":
            break
        # The job may finish between the two requests.
        if job := queue.get(status.address):
            return status, job
    return status, {} if status.ended else {"message": _unscanned_input(queue, status.address)}


def _unscanned_input(queue: Queue[Any, Any], address: str) -> str | None:
    """The group has not read a job that is deep in a backlog, so only the topic has its input."""
    try:
        value = queue._run(read_value(address))
    except TrilogError as error:
        if error.code not in ("not_authorized", "offset_out_of_range"):
            raise
        return None
    return None if value is None else value.decode(errors="replace")


def _result(alias: str, id: ResultId, call: Call | None, status: str, **known: Any) -> Any:
    if (call := call or id.call_without_arguments()) is None:
        raise missing(id, "this process has not imported its task. Import the task's module first")
    try:
        task = call.task_in(alias, id.queue)
    except TrilogError as error:
        raise missing(id, str(error)) from error
    return call.result(task, str(id), status, **known)
