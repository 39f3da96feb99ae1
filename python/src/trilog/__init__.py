"""Background jobs with results, steps and children, on a trilog cluster."""

from ._client import AsyncClient, Client
from ._errors import PermanentError, Release, Retry, StepError, Suspended, TrilogError
from ._event import (
    AsyncEvent,
    AsyncSubscription,
    Event,
    Published,
    Subscription,
    SubscriptionOptions,
)
from ._handle import AddedJob, AsyncAddedJob, AsyncJobHandle, JobHandle
from ._history import JobHistory, LogLine
from ._job import AsyncJob, Job
from ._logs import JobLogFilter, JobLogHandler
from ._middleware import Middleware
from ._options import AddOptions, Debounce, Duration, History, PerKey, Rate, SendOptions, Settings
from ._queue import AddManyError, AsyncQueue, Queue
from ._records import (
    Child,
    ChildOutcome,
    Counts,
    FailedAttempt,
    JobFailedError,
    JobResult,
    JobStatus,
    KeyCounts,
    KeyList,
    Message,
    NewJob,
    NewMessage,
    Parent,
    Percentiles,
    Schedule,
    Signal,
    Statistics,
    Step,
)
from ._registrations import AsyncConsumer, AsyncProducer, Consumer, Producer
from ._rerun import LeftOutJobs, RerunReport, StillDeadJobs
from ._schedules import AsyncSchedules, ScheduleOptions, Schedules
from ._search import FoundJob, SearchFilter, SearchOmission, SearchPage
from ._timeline import PendingSignal, StepFailure, Timeline, TimelineChild, TimelineStep
from ._worker.worker import Worker

__all__ = [
    "AddManyError",
    "AddOptions",
    "AddedJob",
    "AsyncAddedJob",
    "AsyncClient",
    "AsyncConsumer",
    "AsyncEvent",
    "AsyncJob",
    "AsyncJobHandle",
    "AsyncProducer",
    "AsyncQueue",
    "AsyncSchedules",
    "AsyncSubscription",
    "Child",
    "ChildOutcome",
    "Client",
    "Consumer",
    "Counts",
    "Debounce",
    "Duration",
    "Event",
    "FailedAttempt",
    "FoundJob",
    "History",
    "Job",
    "JobFailedError",
    "JobHandle",
    "JobHistory",
    "JobLogFilter",
    "JobLogHandler",
    "JobResult",
    "JobStatus",
    "KeyCounts",
    "KeyList",
    "LeftOutJobs",
    "LogLine",
    "Message",
    "Middleware",
    "NewJob",
    "NewMessage",
    "Parent",
    "PendingSignal",
    "PerKey",
    "Percentiles",
    "PermanentError",
    "Producer",
    "Published",
    "Queue",
    "Rate",
    "Release",
    "RerunReport",
    "Retry",
    "Schedule",
    "ScheduleOptions",
    "Schedules",
    "SearchFilter",
    "SearchOmission",
    "SearchPage",
    "SendOptions",
    "Settings",
    "Signal",
    "Statistics",
    "Step",
    "StepError",
    "StepFailure",
    "StillDeadJobs",
    "Subscription",
    "SubscriptionOptions",
    "Suspended",
    "Timeline",
    "TimelineChild",
    "TimelineStep",
    "TrilogError",
    "Worker",
]
