"""The options and the result of a job that runs without a server."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Generic, Literal

from typing_extensions import TypedDict

from .._records import Output, Signal


class RunOptions(TypedDict, total=False):
    """What happens around a job that runs without a server."""

    id: str
    key: str
    headers: Mapping[str, str]
    #: The values of steps that count as stored, by name. Their functions do not run.
    steps: Mapping[str, object]
    #: The values that `job.saved` returns until the handler saves others, by name.
    cursors: Mapping[str, object]
    #: The signals that arrive, oldest first. The job and its children consume each one once.
    signals: Iterable[Signal]
    #: Handlers that replace the declared ones for children, by the name of their queue.
    children: Mapping[str, Callable[[Any], Any]]


@dataclass(frozen=True)
class SentMessage:
    """A message that a job has sent. `value` is parsed if it is JSON, and else text or bytes."""

    topic: str
    value: Any
    key: str | None = None
    headers: dict[str, str] = field(default_factory=dict)
    #: The other options of `job.send`, as the HTTP API names them, such as `delay_seconds`.
    options: dict[str, Any] = field(default_factory=dict)


@dataclass(frozen=True)
class Wait:
    """A wait that a job has begun, with its duration or timeout if it has one."""

    name: str
    seconds: float | None


@dataclass
class JobRun(Generic[Output]):
    """What a job has done without a server."""

    queue: str
    #: The input in its JSON form.
    data: Any
    #: A job stays suspended if it or a child waits, without a timeout, for a missing signal.
    state: Literal["done", "dead", "suspended"] = "suspended"
    result: Output | None = None
    #: The exceptions of the failed attempts, oldest first.
    errors: list[Exception] = field(default_factory=list)
    #: The values of the stored steps and cursors, by name.
    steps: dict[str, Any] = field(default_factory=dict)
    waits: list[Wait] = field(default_factory=list)
    #: The messages that a server would have appended.
    messages: list[SentMessage] = field(default_factory=list)
    progress: list[Any] = field(default_factory=list)
    children: list["JobRun[Any]"] = field(default_factory=list)
    #: The lines of `job.log` and of a `JobLogHandler` that a history would have stored.
    logs: list[str] = field(default_factory=list)
