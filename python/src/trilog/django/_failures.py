"""Reads the failed attempts of a task from the errors that the cluster stores."""

import re
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from .._records import FailedAttempt
from ._api import base
from ._calls import format_time, in_django_time, parse_time

_OWN_ERROR = "trilog.TrilogError"
_HEADING = "The attempt started at "


def stack_heading(started_at: datetime) -> str:
    """The cluster records only the end of a failed attempt, so its traceback carries the start."""
    return f"{_HEADING}{format_time(started_at)}\n"


@dataclass(frozen=True)
class Failure:
    #: Django's `TaskError`.
    error: Any
    #: If no worker has reported the attempt, as after a crash, this is the time of the failure.
    started_at: datetime | None

    @classmethod
    def of(cls, attempt: FailedAttempt) -> Failure:
        stack, started_at = attempt.stack or "", None
        if stack.startswith(_HEADING):
            time, _, stack = stack.removeprefix(_HEADING).partition("\n")
            started_at = parse_time(time)
        return cls(task_error(attempt.message, stack), started_at or in_django_time(attempt.time))


def task_error(message: str, stack: str = "") -> Any:
    """A traceback names the class after its last frame. A timeout or a crash has no traceback."""
    end = stack.rpartition('\n  File "')[2]
    match = re.search(r"^(\w[\w.]*)(?::|$)", end, re.MULTILINE)
    path = _OWN_ERROR if match is None else match[1] if "." in match[1] else f"builtins.{match[1]}"
    # Django's own tracebacks end with a line break.
    return base.TaskError(exception_class_path=path, traceback=f"{stack or message}\n")
