"""The call of a task as it is stored in a job, and the id of its result."""

import hashlib
import re
import secrets
import uuid
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from django.conf import settings
from django.utils import timezone
from django.utils.module_loading import autodiscover_modules, import_string

from .._errors import invalid
from .._options import Fields
from ..outbox._rows import job_id_of
from ._api import base

#: With the colon and the UUID, a result's id then has at most the 63 characters that Django allows.
QUEUE_NAME = r"(?!\.\.?(?::|$))[A-Za-z0-9._-]{1,30}"

_paths_by_hash: dict[str, str] = {}


@dataclass(frozen=True)
class Call:
    #: The import path of the task.
    task: str
    args: list[Any] = field(default_factory=list)
    kwargs: Fields = field(default_factory=dict)

    @classmethod
    def of(cls, value: object) -> "Call | None":
        """Reads the input or the result of a job, and returns None if that is no call."""
        if not isinstance(value, dict):
            return None
        task, args, kwargs = value.get("task"), value.get("args", []), value.get("kwargs", {})
        if isinstance(task, str) and isinstance(args, list) and isinstance(kwargs, dict):
            return cls(task, args, kwargs)
        return None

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
        times = dict.fromkeys(("enqueued_at", "started_at", "last_attempted_at", "finished_at"))
        return base.TaskResult(
            task=task,
            id=id,
            status=base.TaskResultStatus(status),
            args=self.args,
            kwargs=self.kwargs,
            backend=task.backend,
            **{**times, "errors": [], "worker_ids": [], **known},
        )


@dataclass(frozen=True)
class ResultId:
    """Its first eight digits are a hash of the task's path, and the other 24 are random."""

    queue: str
    digits: str

    @classmethod
    def new(cls, queue: str, path: str) -> "ResultId":
        return cls(queue, _hash_of(path) + secrets.token_hex(12))

    @classmethod
    def parse(cls, text: object) -> "ResultId | None":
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
        """Names the task of a job whose input cannot be read, such as one in a long backlog."""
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
    return time if time is None or settings.USE_TZ else timezone.make_naive(time)


def _hash_of(path: str) -> str:
    return hashlib.sha256(path.encode()).hexdigest()[:8]
