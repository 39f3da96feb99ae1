"""The plain records that calls take and return, and the error that carries a job's status."""

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Generic, Literal, Protocol, TypeVar, Unpack

from ._errors import TrilogError, invalid
from ._options import AddOptions, Fields, Priority, SendAtEndOptions, SendOptions

Input = TypeVar("Input", default=Any)
Output = TypeVar("Output", default=Any)
Result_co = TypeVar("Result_co", default=Any, covariant=True)
Sent = TypeVar("Sent")
Sent_contra = TypeVar("Sent_contra", contravariant=True)


class AnyQueue(Protocol[Sent_contra]):
    """A `Queue` or an `AsyncQueue`."""

    def add(self, data: Sent_contra, /) -> object:
        """See `Queue.add`."""


class AnyEvent(Protocol[Sent_contra]):
    """An `Event` or an `AsyncEvent`."""

    def publish(self, data: Sent_contra, /) -> object:
        """See `Event.publish`."""


#: A queue, an event, or the name of a topic.
type Destination[Sent] = str | AnyQueue[Sent] | AnyEvent[Sent]

#: How a job has ended. It is `lost` if retention or a recovery removed it before it was done.
Ending = Literal["done", "dead", "cancelled", "expired", "lost"]


class NewJob(Generic[Input]):
    """An item of `add_many` that has options."""

    def __init__(self, data: Input, **options: Unpack[AddOptions]) -> None:
        #: The input of the job.
        self.data = data
        #: Its options.
        self.options: AddOptions = options


class NewMessage:
    """A message that `job.save` sends. It takes the arguments of `job.send`."""

    def __init__(
        self, topic: Destination[Sent], value: Sent, **options: Unpack[SendOptions]
    ) -> None:
        #: The name of the topic, queue or event that receives the message.
        self.topic: str = topic if isinstance(topic, str) else getattr(topic, "name", "")
        self._recipient: object = None if isinstance(topic, str) else topic
        #: The value of the message.
        self.value: object = value
        #: Its options.
        self.options: SendOptions = options


@dataclass(frozen=True)
class FailedAttempt:
    """A failed attempt. `stack` is the traceback, if the worker has reported one."""

    #: The number of the attempt, from 1.
    attempt: int
    #: The time at which it failed.
    time: datetime
    #: The message of its error.
    message: str
    #: The traceback, or None. Of a long one, only the end is stored, up to 2 KiB with the message.
    stack: str | None
    #: The name and the host of the worker, or an empty text.
    worker: str = ""


@dataclass(frozen=True)
class ChildCounts:
    """How far the children of a job's latest call of `children` have come."""

    #: The number of children in the call.
    total: int
    #: The number of those that are done.
    done: int
    #: The number of those that are dead, cancelled, expired or lost. A retry can lower it.
    dead: int


@dataclass(frozen=True)
class JobStatus(Generic[Result_co]):
    """The state of a job. It has `ended` if it is finished or dead."""

    #: The address of the job, as `topic/partition/offset`.
    address: str
    #: The id with which the job was added, or None.
    id: str | None
    #: The state of the job, such as `ready`, `running`, `done` or `dead`.
    state: str
    #: Whether the job is finished or dead.
    ended: bool
    #: The number of attempts so far, including a running one.
    attempts: int
    #: What an unfinished job has last passed to `Job.progress`, in this attempt or before a wait.
    progress: Any
    #: The result of a job that is done.
    result: Result_co | None
    #: The last failed attempt of a job that is not done, or None.
    error: FailedAttempt | None
    #: The time at which the job was added, or None if it is unknown.
    enqueued_at: datetime | None
    #: The time at which a delayed job becomes ready, or since which a job has been ready.
    ready_at: datetime | None
    #: The time at which the job finished or died, or None.
    ended_at: datetime | None
    #: The duration of the attempt that completed the job, or None.
    run_seconds: float | None
    #: Whether the job is cancelled because a newer job of a debounced queue has replaced it.
    superseded: bool = False
    #: The address of that newer job, which may have been superseded in turn.
    successor: str | None = None
    #: For an unfinished parent, how many children of its latest call are done and dead.
    children: ChildCounts | None = None


class JobFailedError(TrilogError):
    """The error of `result` for a job that is dead, cancelled, expired or lost."""

    def __init__(self, status: JobStatus[Any]) -> None:
        reason = f"it is {status.state}"
        if status.superseded:
            reason = f"it was superseded by job {status.successor}. Wait for that job instead"
        if status.error is not None:
            reason += f". Its last error was: {status.error.message}"
        super().__init__("job_failed", f"Cannot get the result of job {status.address}: {reason}")
        #: The address of the job, as `topic/partition/offset`.
        self.address: str = status.address
        #: How the job has ended.
        self.state: str = status.state
        #: The number of its attempts.
        self.attempts: int = status.attempts
        #: Its last failed attempt, or None.
        self.last_error: FailedAttempt | None = status.error
        #: Whether a newer job of a debounced queue has replaced it.
        self.superseded: bool = status.superseded
        #: The address of that newer job.
        self.successor: str | None = status.successor


@dataclass(frozen=True)
class JobResult:
    """A stored result. It stands for `count` adjacent jobs, which is usually 1."""

    #: The address of the job, as `topic/partition/offset`.
    address: str
    #: The id with which the job was added, or None.
    id: str | None
    #: How the job has ended.
    state: Ending
    #: The number of adjacent jobs from `address` on. It is above 1 only if over 1,000 ended at
    #: once.
    count: int
    #: The number of its attempts.
    attempts: int
    #: The JSON value, which is not converted to the queue's `output` type.
    result: Any
    #: The last failed attempt of a job that is not done, or None.
    error: FailedAttempt | None
    #: The time at which the job was added, or None if it is unknown.
    enqueued_at: datetime | None
    #: The time at which the job ended.
    ended_at: datetime | None
    #: The duration of the attempt that completed the job, or None.
    run_seconds: float | None
    #: Whether the job is cancelled because a newer job of a debounced queue has replaced it.
    superseded: bool = False
    #: The address of that newer job, which may have been superseded in turn.
    successor: str | None = None


@dataclass(frozen=True)
class Percentiles:
    """Percentiles of a duration in seconds, from up to 1,000 recent `samples`."""

    #: The number of measured jobs.
    samples: int
    #: The median.
    p50: float
    #: The 95th percentile.
    p95: float
    #: The 99th percentile.
    p99: float


@dataclass(frozen=True)
class Statistics:
    """How long recent jobs have waited and run, and the size of the stored results."""

    #: How long jobs were ready before their delivery, or None before the first one.
    waiting_seconds: Percentiles | None
    #: How long the attempts ran that completed a job, or None before the first one.
    running_seconds: Percentiles | None
    #: The number of jobs that have a stored result.
    results: int
    #: The size that the results count towards their limit.
    result_bytes: int
    #: The age of the oldest result, or None if there is none.
    oldest_result_age_seconds: float | None
    #: The total of the results that were deleted early because of the size limit.
    evicted_results: int
    #: The time since a result was last deleted early, or None if none was.
    last_eviction_age_seconds: float | None


@dataclass(frozen=True)
class Counts:
    """The number of jobs in each state, and from `completed` on the totals of a queue."""

    #: The jobs that could start now.
    ready: int
    #: The jobs that are due later, or wait for a retry.
    delayed: int
    #: The jobs that wait for an earlier job with their key.
    blocked: int
    #: The jobs that workers hold.
    running: int
    #: The jobs that wait for a time, a signal or their children.
    suspended: int
    #: The dead jobs, including dead-lettered ones that are still listed.
    dead: int
    #: The jobs that the queue has not read yet, so that their state is unknown.
    unscanned: int
    #: The total of the jobs that workers have completed.
    completed: int
    #: The total of the failed attempts.
    failed_attempts: int
    #: The total of the cancelled jobs.
    cancelled: int
    #: The total of the jobs that expired before they could run.
    expired: int
    #: The total of the jobs that retention deleted before they were finished.
    lost: int
    #: The cancelled jobs that newer jobs of a debounced queue have replaced.
    superseded: int = 0


@dataclass(frozen=True)
class KeyCounts:
    """The jobs of one key, which is None for those without one."""

    #: The key.
    key: str | None
    #: The number of its jobs that are ready, blocked or in a quiet time, but not otherwise delayed.
    waiting: int
    #: The number of its running jobs.
    running: int


@dataclass(frozen=True)
class KeyList:
    """The keys that have waiting or running jobs, with the most waiting jobs first."""

    #: The keys, up to the limit.
    keys: list[KeyCounts]
    #: The number of keys, including those beyond the limit.
    key_count: int
    #: Whether every job was counted. A queue without `per_key` counts at most 20,000.
    complete: bool


@dataclass(frozen=True)
class Schedule(Generic[Input]):
    """A schedule. `message` is the JSON of its jobs, and `problem` says why it adds none."""

    #: The name, which is unique within the queue.
    name: str
    #: The cron expression, which is empty if the schedule has an interval.
    cron: str
    #: The time zone of the cron expression.
    zone: str
    #: The input of each job, as JSON.
    message: str
    #: The key of each job, or None.
    key: str | None
    #: The headers of each job.
    headers: dict[str, str]
    #: The priority of each job.
    priority: Priority
    #: Which of the times that an outage has missed add a job afterwards.
    missed: Literal["latest", "all"]
    #: The next time at which it adds a job, or None if there will be none.
    next_at: datetime | None
    #: The last time for which it has added a job, or None.
    last_at: datetime | None
    #: Why it adds no jobs at the moment, or None if nothing prevents it.
    problem: str | None
    #: How other schedulers would read the cron expression differently, or None.
    warning: str | None
    #: The interval, or None if the schedule has a cron expression.
    every_seconds: float | None = None
    #: Whether the schedule is paused. It then has no `next_at`.
    paused: bool = False
    #: The input of each job, as the queue's type. It is None if `message` does not have that type.
    data: Input | None = None


@dataclass(frozen=True)
class Step:
    """What the function of a step receives. The key is the same whenever this step runs."""

    #: The name of the step.
    name: str
    #: A key for other systems, which only this step of this job has.
    idempotency_key: str
    _send: Callable[[object, object, SendOptions], None] | None = field(
        default=None, repr=False, compare=False
    )
    _send_at_end: Callable[[object, object, bool, SendAtEndOptions], None] | None = field(
        default=None, repr=False, compare=False
    )

    def send(self, topic: Destination[Sent], value: Sent, **options: Unpack[SendOptions]) -> None:
        """Sends a message exactly once, when this step is stored.

        Unlike `job.send`, it also knows its step in a thread pool, a limiter or a callback.
        """
        if self._send is None:
            raise self._other_process_error()
        self._send(topic, value, options)

    def send_at_end(
        self,
        topic: Destination[Sent],
        value: Sent,
        *,
        if_dead: bool = False,
        **options: Unpack[SendAtEndOptions],
    ) -> None:
        """Stores a message with this step, and sends it exactly once when the job has ended.

        That is when the job is done, cancelled, expired or lost. A dead job keeps the message
        until it is removed. With `if_dead`, its death sends it, and it then cannot be retried.

        A restart keeps these messages, which have at most 64 KiB together.
        """
        if self._send_at_end is None:
            raise self._other_process_error()
        self._send_at_end(topic, value, if_dead, options)

    def _other_process_error(self) -> TrilogError:
        reason = (
            "only the process that runs the step can send its messages. Return the value from the "
            "other process, and send it in the step's own function"
        )
        return invalid(f"send a message in step {self.name!r}", reason)

    def __reduce__(self) -> tuple[Any, ...]:
        # A process pool pickles its arguments, and the running job cannot be pickled.
        return Step, (self.name, self.idempotency_key)


@dataclass(frozen=True)
class Signal:
    """A signal that has ended a wait."""

    #: The name of the signal.
    name: str
    #: The value that was sent with it.
    value: Any = None


@dataclass(frozen=True)
class Parent:
    """The job that has created a child."""

    #: The name of the parent's queue or work group.
    group: str
    #: The address of the parent.
    address: str


@dataclass(frozen=True)
class Child(Generic[Result_co]):
    """A job for `job.children`. Use `queue.child` to create it."""

    _queue: Any
    _message: Fields


@dataclass(frozen=True)
class ChildOutcome(Generic[Result_co]):
    """How a child has ended. Unless it is done, read `state` or `error` before you go on.

    A cancelled child may have no `error`, and then only a read of its `state` counts.
    """

    #: The address of the child, or None if its queue was deleted before it was stored.
    address: str | None
    #: How the child has ended.
    state: Ending
    #: The result of a child that is done.
    result: Result_co | None
    #: The first 200 characters of the last error of a child that is not done, or None.
    error: str | None
    #: It is True only in a job that release 0.10.0 has let go on without this result or error.
    omitted: bool


@dataclass(frozen=True)
class Message:
    """A message of a registered producer or consumer. `value` has the exact bytes of `text`."""

    #: The message as text.
    text: str
    #: The message as bytes.
    value: bytes
    #: The partition that holds the message.
    partition: int
    #: The position of the message in its partition.
    offset: int
    #: The number of unread messages before this one that retention has deleted.
    skipped: int = 0
