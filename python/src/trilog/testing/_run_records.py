"""The options and the result of a job that runs without a server."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Generic, Literal, TypedDict

from .._errors import StepError
from .._records import Output, Signal


class RunOptions(TypedDict, total=False):
    """What happens around a job that runs without a server."""

    #: The id of the job.
    id: str
    #: The key of the job.
    key: str
    #: The headers of the job.
    headers: Mapping[str, str]
    #: The values of steps that count as stored, by name. Their functions do not run.
    steps: Mapping[str, object]
    #: The failures of steps that count as stored, by name. These steps raise a `StepError` with
    #: the exception's name and message, and their functions do not run. Its
    #: `may_have_succeeded` is true, except for a `PermanentError` or a job of version 0.
    failures: Mapping[str, Exception]
    #: The values that `job.saved` returns until the handler saves others, by name.
    cursors: Mapping[str, object]
    #: The signals that arrive, oldest first. The job and its children consume each one once. A
    #: `SentSignal` also has an id.
    signals: Iterable[Signal]
    #: Handlers that replace the declared ones for children, by the name of their queue.
    children: Mapping[str, Callable[[Any], Any]]
    #: The version with which the job has begun, to test an old path. The default is the queue's.
    version: int
    #: The number of restarts after which the job stays `suspended`. The default is 100.
    max_restarts: int


@dataclass(frozen=True)
class SentSignal(Signal):
    """A signal for the option `signals`, which has no effect if it repeats a name and an id."""

    #: The id with which it is sent, or None.
    id: str | None = None


@dataclass(frozen=True)
class SentMessage:
    """A message that a job has sent. `value` is parsed if it is JSON, and else text or bytes."""

    #: The topic or queue to which it was sent.
    topic: str
    #: The value of the message.
    value: Any
    #: The key of the message, or None.
    key: str | None = None
    #: The headers of the message.
    headers: dict[str, str] = field(default_factory=dict)
    #: The other options of `job.send`, as the HTTP API names them, such as `delay_seconds`.
    options: dict[str, Any] = field(default_factory=dict)


@dataclass(frozen=True)
class Wait:
    """A wait that a job has begun, with its duration or timeout if it has one."""

    #: The name of the wait.
    name: str
    #: Its duration or timeout, or None.
    seconds: float | None


@dataclass
class JobRun(Generic[Output]):
    """What a job has done without a server."""

    #: The name of the job's queue.
    queue: str
    #: The input in its JSON form.
    data: Any
    #: A job stays suspended if it or a child waits, without a timeout, for a missing signal.
    #: It also does after `max_restarts`.
    state: Literal["done", "dead", "suspended"] = "suspended"
    #: The result of a job that is done.
    result: Output | None = None
    #: The exceptions of the failed attempts, oldest first.
    errors: list[Exception] = field(default_factory=list)
    #: The values of the steps and cursors that were stored since the last restart, by name.
    steps: dict[str, Any] = field(default_factory=dict)
    #: The waits that the job has begun, oldest first.
    waits: list[Wait] = field(default_factory=list)
    #: The messages that a server would have appended.
    messages: list[SentMessage] = field(default_factory=list)
    #: The values that the handler has passed to `Job.progress`, oldest first.
    progress: list[Any] = field(default_factory=list)
    #: The runs of the job's children.
    children: list[JobRun[Any]] = field(default_factory=list)
    #: The lines of `job.log` and of a `JobLogHandler` that a history would have stored.
    logs: list[str] = field(default_factory=list)
    #: The stored failures by the names of their steps. A job stores those that it has caught.
    failures: dict[str, StepError] = field(default_factory=dict)
    #: The messages of `Step.send_at_end` that the job's end or cancellation has yet to send.
    end_messages: list[SentMessage] = field(default_factory=list)
    #: The state of each restart in its JSON form, oldest first.
    restarts: list[Any] = field(default_factory=list)
