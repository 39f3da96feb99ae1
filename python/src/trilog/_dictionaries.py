"""The types of the responses that the package returns as the dictionaries of the HTTP API.

Applications cast to them. The methods keep their released type `dict[str, Any]`, for which a type
checker accepts no `TypedDict`.
"""

from typing import Any, Literal, NotRequired, TypedDict

from ._options import Priority
from ._records import Ending


class CountsDict(TypedDict):
    """The number of jobs in each state, and the totals of a queue."""

    #: The number of jobs that a worker could start now.
    ready: int
    #: The number of jobs that are due later or wait for a retry.
    delayed: int
    #: The number of jobs that wait for an earlier job with their key.
    blocked: int
    #: The number of jobs that workers hold.
    running: int
    #: The number of jobs that wait for a time, a signal or their children.
    suspended: int
    #: The number of jobs that have failed permanently.
    dead: int
    #: The number of messages that the group has not read yet.
    unscanned: int
    #: The wait of the oldest ready job.
    oldest_ready_age_seconds: float | None
    #: The total number of completed jobs.
    completed: int
    #: The total number of failed attempts.
    failed_attempts: int
    #: The total number of cancelled jobs.
    cancelled: int
    #: The number of the cancelled jobs that newer ones have replaced.
    superseded: int
    #: The total number of jobs that expired before they ran.
    expired: int
    #: The total number of unfinished jobs that were deleted by retention or lost in a recovery.
    lost: int


class RateDict(TypedDict):
    """A rate limit."""

    #: The number of jobs that may start in each period.
    limit: int
    #: The length of the period.
    period_seconds: NotRequired[float]


class PerKeyDict(TypedDict):
    """The fairness and the limits for each key."""

    #: Whether the keys take turns. Every limit implies it.
    fair: NotRequired[bool]
    #: The maximum number of running jobs of a key.
    concurrency: NotRequired[int | None]
    #: The rate limit of each key. Its period is at most an hour.
    rate: NotRequired[RateDict | None]


class DebounceDict(TypedDict):
    """The times by which a queue debounces the jobs of a key."""

    #: The time without a newer job after which a job runs.
    quiet_seconds: float
    #: The longest delay of a burst.
    longest_seconds: NotRequired[float]


class HistoryDict(TypedDict):
    """Where finished jobs are kept, and for how long."""

    #: The topic of finished jobs.
    topic: NotRequired[str]
    #: The topic of log lines, or None to store none.
    log_topic: NotRequired[str | None]
    #: Whether the inputs of jobs are kept.
    inputs: NotRequired[bool]
    #: The retention time of both topics, or None if they have no common one.
    keep_seconds: NotRequired[float | None]
    #: The retention size of both topics, or None if they have no common one.
    keep_bytes: NotRequired[int | None]


class SettingsDict(TypedDict):
    """The current settings of a queue."""

    #: How often a failed job is retried before it becomes dead.
    retries: int
    #: The delay before the first retry, which then doubles.
    backoff_seconds: float
    #: The maximum delay between retries.
    longest_backoff_seconds: float
    #: How long a silent worker keeps its jobs.
    lease_seconds: float
    #: The topic that gets copies of dead jobs, if any.
    dead_letters: str | None
    #: Whether jobs with the same key run one at a time, in order.
    ordered: bool
    #: How long an attempt may run. 0 means no limit.
    timeout_seconds: float
    #: The rate limit of all workers together, if any.
    rate: RateDict | None
    #: The maximum number of running jobs, if any. 0 pauses.
    concurrency: int | None
    #: How long a dead-lettered job stays listed.
    keep_dead_seconds: float
    #: How long the results of jobs are stored. 0 stores none.
    keep_results_seconds: float
    #: Whether jobs can store steps, wait, send messages, and be parents or children.
    steps: bool
    #: Whether a failed step is retried before the handler sees its error.
    workflow: bool
    #: The topic that gets a message for each job that ends, if any.
    outcomes: str | None
    #: The fairness and the limits for each key, if any.
    per_key: PerKeyDict | None
    #: Makes only the last job of a burst with one key run, if set. The group is ordered meanwhile.
    debounce: DebounceDict | None
    #: Where finished jobs are kept, if anywhere.
    history: HistoryDict | None


class WorkerDict(TypedDict):
    """A connected worker."""

    #: The random id of the worker.
    worker: str
    #: The name of the application.
    client: str
    #: The address from which the worker connects.
    host: str
    #: The number of jobs that the worker holds.
    jobs: int
    #: How long the worker has held its oldest job.
    oldest_job_seconds: float
    #: The time since the worker's last request.
    last_heard_seconds: float


class OverrideDict(TypedDict):
    """A setting that an operator has changed, so that it differs from the program's declaration."""

    #: The name of the setting.
    setting: str
    #: Its current value, as text.
    value: str
    #: The value that the declaration gives it, as text.
    declared: str


class QueueDict(TypedDict):
    """The dictionary that `describe` returns.

    To have its keys checked, write `typing.cast(trilog.QueueDict, queue.describe())`.
    """

    #: The name of the queue or work group.
    group: str
    #: The topics from which the group takes jobs.
    topics: list[str]
    #: Whether the delivery of jobs is paused.
    paused: bool
    #: The number of jobs in each state, and totals.
    counts: CountsDict
    #: The settings.
    settings: SettingsDict
    #: The settings that an operator has overridden.
    overrides: list[OverrideDict]
    #: The connected workers.
    workers: list[WorkerDict]


class FailedAttemptDict(TypedDict):
    """A failed attempt of a job."""

    #: The number of the attempt.
    attempt: int
    #: The time of the failure.
    time: str
    #: The name and host of the worker, or an empty string.
    worker: str
    #: The reason for the failure.
    message: str
    #: The stack trace, if the worker reported one.
    stack: str | None


class ObstacleDict(TypedDict):
    """Why the workers cannot continue a job."""

    #: A held job does not match its handler, and loses no attempts. A stopped one has lost an
    #: attempt for that. A postponed one waits for a worker with a higher version, or for the job
    #: in `awaits`.
    kind: Literal["held", "stopped", "postponed"]
    #: The cause and the remedy.
    reason: str
    #: The address of a cancelled job with the same id, which must end first.
    awaits: NotRequired[str]


class JobDict(TypedDict):
    """An unfinished job, as `list` and `get` return it. Its times are ISO 8601 strings."""

    #: The address of the job, as TOPIC/PARTITION/OFFSET.
    address: str
    #: The id of the job, or None if it has none.
    id: str | None
    #: The state of the job.
    state: Literal["ready", "delayed", "blocked", "running", "suspended", "dead"]
    #: The priority of the job.
    priority: Priority
    #: The number of attempts so far, including a running one.
    attempts: int
    #: The time at which the job becomes or became ready.
    ready_at: str | None
    #: The time at which a running job's worker received it. A failover of the coordinator resets
    #: it.
    started_at: NotRequired[str]
    #: The time at which the job became dead.
    died_at: str | None
    #: Whether the job has been copied to the dead-letter topic.
    dead_lettered: bool
    #: True if the user may inspect the topic but not consume it. The job then has no id or message.
    message_hidden: NotRequired[bool]
    #: The timestamp of the message, or None if it is deleted or hidden.
    time: str | None
    #: The key of the message, or None if it has none.
    key: str | None
    #: The body as text. Bytes that are not UTF-8 become U+FFFD.
    message: str
    #: The exact body, if it is not valid UTF-8.
    message_base64: NotRequired[str]
    #: The headers of the message.
    headers: dict[str, str]
    #: The HTTP API adds the job's idempotency key on request. `list` and `get` do not ask for it.
    idempotency_key: NotRequired[str]
    #: What a running attempt has last reported, or None.
    progress: Any
    #: The first failed attempt and the last nine, oldest first.
    errors: list[FailedAttemptDict]
    #: It is present if the workers cannot continue the job.
    obstacle: NotRequired[ObstacleDict]


class ParentDict(TypedDict):
    """The job that has created another one."""

    #: The queue or work group that runs the parent.
    group: str
    #: The address of the job, as TOPIC/PARTITION/OFFSET.
    address: str


class TimelineChildDict(TypedDict):
    """A child that a step has created."""

    #: The queue or work group that runs the child.
    group: str
    #: The address of the child, or None until it is stored.
    address: str | None
    #: How the child has ended, or None.
    state: Ending | None
    #: The value of a child that is done, or None.
    result: Any
    #: The start of the last error of a child that is not done.
    error: str | None
    #: Whether the parent had no room for the result or the error.
    omitted: bool
    #: It is True if the child is dead and its parent still waits for it, or else absent.
    awaits_retry: NotRequired[bool]


class StepFailureDict(TypedDict):
    """The stored failure of a step."""

    #: The name of the error's class. At most 128 characters are stored.
    name: str
    #: The message of the error. At most 2,048 characters are stored.
    message: str
    #: Whether the step may have had its effect, because the outcome of some try is unknown.
    may_have_succeeded: bool


class TimelineStepDict(TypedDict):
    """A stored step, cursor or wait."""

    #: The name of the step or wait.
    name: str
    #: The kind. `signal` is a wait for signals.
    kind: Literal["step", "cursor", "sleep", "signal", "children"]
    #: The value of a step, a cursor or a consumed signal, or None.
    value: Any
    #: The time at which the step or the wait began.
    started_at: str
    #: The time at which it ended, or None during a wait.
    ended_at: str | None
    #: The number of the attempt that stored the step or began the wait.
    attempt: int
    #: The deadline of a wait, or None.
    until: str | None
    #: The signals that a wait accepts.
    signals: list[str]
    #: The signal that has ended a wait, or None.
    signal: str | None
    #: The children that the step has created.
    children: list[TimelineChildDict]
    #: The stored failure of a step, which then has no value. It is absent otherwise.
    error: NotRequired[StepFailureDict]
    #: The size of an omitted value. A timeline has only the newest 1 MiB of large values.
    omitted_bytes: NotRequired[int]
    #: The id with which the HTTP API returns an omitted value.
    value_id: NotRequired[str]


class PendingSignalDict(TypedDict):
    """A signal that no wait has consumed."""

    #: The name of the signal.
    name: str
    #: Its value, or None.
    value: Any
    #: The time at which it was stored.
    time: str


class MismatchDict(TypedDict):
    """Why the last worker could not continue a job."""

    #: The step that the code did not call, and the remedy.
    reason: str
    #: Whether the job is held. Otherwise it has lost an attempt.
    held: bool


class EndMessageDict(TypedDict):
    """A message that a job will send at its end."""

    #: The queue or topic of the message.
    topic: str
    #: Whether the job's death sends it.
    if_dead: bool


class LifetimeDict(TypedDict):
    """The part of a job's record that belongs to no step."""

    #: The version with which the job began, or None until it does.
    version: int | None
    #: No worker with a lower version receives the job.
    highest_version: int
    #: How often the job has restarted.
    restarts: int
    #: The state of the last restart. It is None if the job has not restarted, or if the caller
    #: lacks the `consume` permission for its queue.
    state: Any
    #: Whether the dead job has sent its clean-up messages, so that it cannot be retried.
    cleaned_up: bool
    #: Whether the job is cancelled once its handler and its children have ended.
    cancelling: bool
    #: Why the last worker could not continue the job, or None.
    mismatch: MismatchDict | None
    #: The messages that the job will send at its end.
    end_messages: list[EndMessageDict]


class TimelineDict(TypedDict):
    """The dictionary that `JobHandle.timeline` returns. Its times are ISO 8601 strings."""

    #: The job that has created this one, or None.
    parent: ParentDict | None
    #: The steps, cursors and waits, oldest first.
    steps: list[TimelineStepDict]
    #: The signals that no wait has consumed yet.
    signals: list[PendingSignalDict]
    #: It is present if the job has a version, signal ids or a mismatch.
    lifetime: NotRequired[LifetimeDict]
