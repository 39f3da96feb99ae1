"""The call of a task as it is stored in a job, and the id of its result."""

import hashlib
import json
import re
import secrets
import uuid
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from django.conf import settings
from django.utils.module_loading import autodiscover_modules, import_string

from .._errors import invalid
from .._json import time_of
from .._options import Fields
from ..outbox._rows import job_id_of
from ._api import base

#: With the colon and the UUID, a result's id then has at most the 63 characters that Django allows.
QUEUE_NAME = r"(?!\.\.?(?::|$))[A-Za-z0-9._-]{1,30}"
NO_CALL = 'its input is not a Django task, which has the form {"task", "args", "kwargs"}'

_PRIORITIES = range(-100, 101)
_paths_by_hash: dict[str, str] = {}


@dataclass(frozen=True)
class Call:
    #: The import path of the task.
    task: str
    args: list[Any] = field(default_factory=list)
    kwargs: Fields = field(default_factory=dict)
    #: A job has only approximations of these. A schedule or another program need not supply them.
    enqueued_at: datetime | None = None
    priority: int | None = None
    run_after: datetime | None = None

    @classmethod
    def of(cls, value: object) -> Call | None:
        """Reads the input or the result of a job, and returns None if that is no call."""
        if not isinstance(value, dict):
            return None
        task, args, kwargs = value.get("task"), value.get("args", []), value.get("kwargs", {})
        if not (isinstance(task, str) and isinstance(args, list) and isinstance(kwargs, dict)):
            return None
        priority = value.get("priority")
        return cls(
            task,
            args,
            kwargs,
            enqueued_at=parse_time(value.get("enqueued_at")),
            priority=priority if priority in _PRIORITIES else None,
            run_after=parse_time(value.get("run_after")),
        )

    @classmethod
    def parse(cls, text: str | None) -> Call | None:
        try:
            return cls.of(json.loads(text or ""))
        except ValueError:
            return None

    def fields(self) -> Fields:
        """Returns the JSON object that `of` reads."""
        return {
            name: format_time(value) if isinstance(value, datetime) else value
            for name, value in vars(self).items()
            if value is not None
        }

    def task_in(self, backend: str, queue: str) -> Any:
        """Returns the task with the options that it was enqueued with."""
        return self.find_task().using(
            backend=backend, queue_name=queue, priority=self.priority, run_after=self.run_after
        )

    def find_task(self) -> Any:
        """Only a `Task` is returned, so that a job cannot call any other function."""
        try:
            task = import_string(self.task)
        except ImportError as error:
            raise invalid(f"find task {self.task}", str(error)) from error
        if not isinstance(task, base.Task):
            raise invalid(f"find task {self.task}", "it is not declared with @task")
        return task

    def result(self, task: Any, id: str, status: str, **known: Any) -> Any:
        """Returns a `TaskResult`. `known` has those of its fields that are not empty."""
        if self.enqueued_at is not None:
            known["enqueued_at"] = self.enqueued_at
        return base.TaskResult(
            task=task,
            id=id,
            status=base.TaskResultStatus(status),
            args=self.args,
            kwargs=self.kwargs,
            backend=task.backend,
            **{"errors": [], "worker_ids": [], **known, **_ordered_times(known)},
        )


@dataclass(frozen=True)
class ResultId:
    """Its first eight digits are a hash of the task's path, and the other 24 are random."""

    queue: str
    digits: str

    @classmethod
    def new(cls, queue: str, path: str) -> ResultId:
        return cls(queue, _hash_of(path) + secrets.token_hex(12))

    @classmethod
    def parse(cls, text: object) -> ResultId | None:
        match = re.fullmatch(f"({QUEUE_NAME}):([0-9a-f]{{32}})", str(text))
        return None if match is None else cls(match[1], match[2])

    def __str__(self) -> str:
        return f"{self.queue}:{self.digits}"

    @property
    def row_id(self) -> str:
        return str(uuid.UUID(self.digits))

    @property
    def job_id(self) -> str:
        return job_id_of(self.row_id)

    def call_without_arguments(self) -> Call | None:
        """Names the task of a job whose input cannot be read, as for lack of permission."""
        if self.digits[:8] not in _paths_by_hash:
            autodiscover_modules("tasks")
        path = _paths_by_hash.get(self.digits[:8])
        return None if path is None else Call(path)


def remember_task(path: str) -> None:
    _paths_by_hash[_hash_of(path)] = path


def update(result: Any, **fields: object) -> None:
    """A `TaskResult` is frozen, and Django's own backends change it in this way too."""
    for name, value in fields.items():
        object.__setattr__(result, name, value)


def in_django_time(time: datetime | None) -> datetime | None:
    """Without `USE_TZ`, Django's times are local, whichever zone a request has activated."""
    return time if time is None or settings.USE_TZ else time.astimezone().replace(tzinfo=None)


def format_time(time: datetime) -> str:
    return time.astimezone(UTC).isoformat()


def parse_time(text: object) -> datetime | None:
    """Any program may have written the text, so an invalid one counts as absent."""
    if not isinstance(text, str):
        return None
    try:
        return in_django_time(time_of(text).astimezone(UTC))
    except ValueError, OverflowError:
        return None


def _ordered_times(known: Fields) -> dict[str, datetime | None]:
    """They come from the clocks of three machines, and no duration between them may be negative."""
    times, latest = {}, None
    for name in ("enqueued_at", "started_at", "last_attempted_at", "finished_at"):
        if (time := known.get(name)) is not None:
            time = latest = max(time, latest or time)
        times[name] = time
    return times


def _hash_of(path: str) -> str:
    return hashlib.sha256(path.encode()).hexdigest()[:8]
