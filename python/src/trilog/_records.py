"""The plain records that calls take and return, and the error that carries a job's status."""

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Generic, Literal

from typing_extensions import TypeVar, Unpack

from ._errors import TrilogError, invalid
from ._options import AddOptions, Fields, Priority, SendOptions

Input = TypeVar("Input", default=Any)
Output = TypeVar("Output", default=Any)
Result_co = TypeVar("Result_co", default=Any, covariant=True)

Ending = Literal["done", "dead", "cancelled", "expired", "lost"]


class NewJob(Generic[Input]):
    """An item of `add_many` that has options."""

    def __init__(self, data: Input, **options: Unpack[AddOptions]) -> None:
        self.data = data
        self.options = options


class NewMessage:
    """A message that `job.save` sends. Text and bytes go unchanged, and other values as JSON."""

    def __init__(self, topic: str, value: object, **options: Unpack[SendOptions]) -> None:
        self.topic = topic
        self.value = value
        self.options = options


@dataclass(frozen=True)
class FailedAttempt:
    """A failed attempt. `stack` is the traceback, if the worker has reported one."""

    attempt: int
    time: datetime
    message: str
    stack: str | None
    #: The name and the host of the worker, or an empty text.
    worker: str = ""


@dataclass(frozen=True)
class JobStatus(Generic[Result_co]):
    """The state of a job. It has `ended` if it is finished or dead."""

    address: str
    id: str | None
    state: str
    ended: bool
    attempts: int
    progress: Any
    result: Result_co | None
    error: FailedAttempt | None
    enqueued_at: datetime | None
    ready_at: datetime | None
    ended_at: datetime | None
    run_seconds: float | None
    #: Whether the job is cancelled because a newer job of a debounced queue has replaced it.
    superseded: bool = False
    #: The address of that newer job, which may have been superseded in turn.
    successor: str | None = None


class JobFailedError(TrilogError):
    """The error of `result` for a job that is dead, cancelled, expired or lost."""

    def __init__(self, status: JobStatus[Any]) -> None:
        reason = f"it is {status.state}"
        if status.superseded:
            reason = f"it was superseded by job {status.successor}. Wait for that job instead"
        if status.error is not None:
            reason += f". Its last error was: {status.error.message}"
        super().__init__("job_failed", f"Cannot get the result of job {status.address}: {reason}")
        self.address = status.address
        self.state = status.state
        self.attempts = status.attempts
        self.last_error = status.error
        self.superseded = status.superseded
        self.successor = status.successor


@dataclass(frozen=True)
class JobResult:
    """A stored result. It stands for `count` adjacent jobs, which is usually 1."""

    address: str
    id: str | None
    state: Ending
    count: int
    attempts: int
    #: The JSON value, which is not converted to the queue's `output` type.
    result: Any
    error: FailedAttempt | None
    enqueued_at: datetime | None
    ended_at: datetime | None
    run_seconds: float | None
    #: Whether the job is cancelled because a newer job of a debounced queue has replaced it.
    superseded: bool = False
    #: The address of that newer job, which may have been superseded in turn.
    successor: str | None = None


@dataclass(frozen=True)
class Percentiles:
    """Percentiles of a duration in seconds, from up to 1,000 recent `samples`."""

    samples: int
    p50: float
    p95: float
    p99: float


@dataclass(frozen=True)
class Statistics:
    """How long recent jobs have waited and run, and the size of the stored results."""

    waiting_seconds: Percentiles | None
    running_seconds: Percentiles | None
    results: int
    result_bytes: int
    oldest_result_age_seconds: float | None
    evicted_results: int
    last_eviction_age_seconds: float | None


@dataclass(frozen=True)
class Counts:
    """The number of jobs in each state, and from `completed` on the totals of a queue."""

    ready: int
    delayed: int
    blocked: int
    running: int
    suspended: int
    dead: int
    unscanned: int
    completed: int
    failed_attempts: int
    cancelled: int
    expired: int
    lost: int
    #: The cancelled jobs that newer jobs of a debounced queue have replaced.
    superseded: int = 0


@dataclass(frozen=True)
class KeyCounts:
    """The jobs of one key, which is None for those without one. Delayed jobs do not count."""

    key: str | None
    waiting: int
    running: int


@dataclass(frozen=True)
class KeyList:
    """The keys that have waiting or running jobs, with the most waiting jobs first."""

    keys: list[KeyCounts]
    #: The number of keys, including those beyond the limit.
    key_count: int
    #: Whether every job was counted. A queue without `per_key` counts at most 20,000.
    complete: bool


@dataclass(frozen=True)
class Schedule:
    """A schedule. `message` is the JSON of its jobs, and `problem` says why it adds none."""

    name: str
    cron: str
    zone: str
    message: str
    key: str | None
    headers: dict[str, str]
    priority: Priority
    missed: Literal["latest", "all"]
    next_at: datetime | None
    last_at: datetime | None
    problem: str | None
    warning: str | None


@dataclass(frozen=True)
class Step:
    """What the function of a step receives. The key is the same whenever this step runs."""

    name: str
    idempotency_key: str
    _send: Callable[[str, object, SendOptions], None] | None = field(
        default=None, repr=False, compare=False
    )

    def send(self, topic: str, value: object, **options: Unpack[SendOptions]) -> None:
        """Sends a message exactly once, when this step is stored.

        Unlike `job.send`, it also knows its step in a thread pool, a limiter or a callback.
        """
        if self._send is None:
            reason = "only the process that runs the step can send its messages"
            raise invalid(f"send a message in step {self.name!r}", reason)
        self._send(topic, value, options)

    def __reduce__(self) -> tuple[Any, ...]:
        # A process pool pickles its arguments, and the running job cannot be pickled.
        return Step, (self.name, self.idempotency_key)


@dataclass(frozen=True)
class Signal:
    """A signal that has ended a wait."""

    name: str
    value: Any = None


@dataclass(frozen=True)
class Parent:
    """The job that has created a child."""

    group: str
    address: str


@dataclass(frozen=True)
class Child(Generic[Result_co]):
    """A job for `job.children`. Use `queue.child` to create it."""

    _queue: Any
    _message: Fields


@dataclass(frozen=True)
class ChildOutcome(Generic[Result_co]):
    """How a child has ended. If `omitted`, the parent had no room for its result or error."""

    address: str | None
    state: Ending
    result: Result_co | None
    error: str | None
    omitted: bool


@dataclass(frozen=True)
class Message:
    """A message of a registered producer or consumer. `value` has the exact bytes of `text`."""

    text: str
    value: bytes
    partition: int
    offset: int
    #: The number of unread messages before this one that retention has deleted.
    skipped: int = 0
