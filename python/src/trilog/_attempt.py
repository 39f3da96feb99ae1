"""One attempt of a job, as its handler and its worker share it."""

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import TYPE_CHECKING, Any, NamedTuple, NotRequired, Protocol, TypedDict

from ._attempt_log import AttemptLog, Line
from ._definition import Definition, topic_exists
from ._errors import PermanentError, TrilogError
from ._expiry import expiry_of
from ._holds import Hold, RecordMatch
from ._invalid_input import InvalidInputGrace
from ._options import Fields
from ._requests import Operation, Pause, is_outage

if TYPE_CHECKING:
    from ._tracing import AttemptTrace

_RETRY_SECONDS = 0.5


class LostLeaseError(TrilogError):
    """The lease of an attempt could not be renewed."""


class Terms(TypedDict):
    """What applies to all jobs of one response. A run without a server has no times or cluster."""

    #: It is infinite in a replay.
    retries: float
    keeps_results: bool
    #: It is omitted unless the queue stores the log lines of its jobs.
    keeps_logs: NotRequired[bool]
    #: Whether the cluster keeps a job with the cursor `trilog-sent` from older workers.
    guards_library_entries: NotRequired[bool]
    timeout_seconds: NotRequired[float]
    lease_seconds: NotRequired[float]
    #: The monotonic time after which the supervisor releases a job that has not started.
    start_deadline: NotRequired[float]
    cluster: NotRequired[str | None]


class Reporter(Protocol):
    """Takes the reports about attempts to the cluster."""

    def report(self, attempt: Attempt, route: str | None, fields: Fields) -> None:
        """Sends an outcome to a route such as `done`. None means that the cluster needs none."""

    def report_progress(self, attempt: Attempt, value: object) -> None: ...

    def report_line(self, address: str, line: Line) -> None: ...

    def report_late_success(self, attempt: Attempt, fields: Fields) -> None:
        """Reports that the handler has done its work, although the attempt has lost its lease."""

    def is_stopping(self) -> bool: ...

    def is_signalled(self) -> bool:
        """Whether SIGINT or SIGTERM may have caused a failure that happens now."""

    def ask_for_signals(self) -> Future[None] | None:
        """Returns a future after which `is_signalled` is up to date, unless it is so already."""

    def is_draining(self) -> bool:
        """Whether the worker is stopping, and may not have the time for another step."""

    def restart_timeout(self, attempt: Attempt) -> None: ...


class SlotOwner(Protocol):
    """Lets other jobs use the slot of a run that only waits for its handler's remaining calls."""

    def vacate_slot(self, attempt: Attempt) -> None: ...

    def regain_slot(self, attempt: Attempt, wake: Callable[[], object]) -> None:
        """Any thread may call `wake`, once the attempt has a slot."""

    def lacks_slot(self, attempt: Attempt) -> bool: ...


class RetryRule(NamedTuple):
    """What becomes of a job whose handler raises one of these exceptions."""

    on: tuple[type[BaseException], ...]
    is_retried: bool = True
    #: The delay of the retry, instead of the queue's backoff.
    backoff_seconds: float | None = None


class Attempt:
    #: It is False for a run whose responses come from its own process.
    has_cluster = True

    def __init__(self, reporter: Reporter, queue: Definition, job: Fields, terms: Terms) -> None:
        self.reporter = reporter
        self.queue = queue
        #: The job, and the other fields of the response, as `take` has returned them.
        self.job = job
        self.terms = terms
        self.name: str = job["job"]
        self.number: int = job["attempt"]
        self.is_last: bool = job["last_attempt"]
        store = reporter.report_line if terms.get("keeps_logs") else None
        self.log = AttemptLog(job["address"], store, terms.get("cluster"))
        self.expires_at = expiry_of(job)
        self.started_at = 0.0
        #: The time from which the timeout counts.
        self.timed_from = 0.0
        #: Whether a large value is being sent or read, during which the attempt cannot time out.
        self.is_transferring = False
        #: The first rule that names an exception decides. A Django task has its own.
        self.retry_rules = [RetryRule(queue.retry_for)]
        #: The steps that may have had their effects in this run, although they are not stored.
        self.unstored_steps: set[str] = set()
        #: The steps that a test has given. No run has stored them, so others may precede them.
        self.given_steps: frozenset[str] = frozenset()
        #: Whether the handler has raised an error instead of going on from a step's failure.
        self.has_unstored_failure = False
        #: If True, a timeout is retried only as a `TimeoutError` of the handler would be.
        self.treats_timeout_as_error = False
        #: Precedes the traceback that the cluster stores if the attempt fails.
        self.stack_heading = ""
        #: What a call of the handler raises once the attempt has its outcome.
        self.end_reason: BaseException | None = None
        #: The exception with which the attempt has failed. A worker clears it at the report.
        self.failure: BaseException | None = None
        #: The job that the handler has received. It is kept only for the queue's hooks.
        self.view: Any = None
        self.aborted_at: float | None = None
        #: Whether the handler may know of an abort, so that its return does not prove a success.
        self.has_told_handler = False
        self.is_waiting = False
        #: The last progress as the fields of a renewal, because a wait must find it at the server.
        self.progress: Fields | None = None
        #: Whether the job is cancelled as soon as this attempt ends.
        self.is_cancelling = False
        #: Whether a cancellation has told the handler to stop. The lease lasts until it has.
        self.is_cancelled = False
        self.match = RecordMatch(job)
        #: The hold that has replaced the attempt's own outcome.
        self.hold: Hold | None = None
        self.slot_owner: SlotOwner | None = None
        self.on_abort: Callable[[], object] | None = None
        self.trace: AttemptTrace | None = None
        self._lock = threading.Lock()
        self._aborted: threading.Event | None = None

    @property
    def is_draining(self) -> bool:
        """Whether no further step may start."""
        return self.is_cancelling or self.reporter.is_draining()

    @property
    def needs_result(self) -> bool:
        """A parent receives the result of its child, even from a queue that keeps none."""
        return self.terms["keeps_results"] or "parent" in self.job

    @property
    def invalid_input(self) -> InvalidInputGrace:
        """No time passes in a run without a cluster, so no grace could end there."""
        return self.queue.invalid_input if self.has_cluster else InvalidInputGrace(0)

    def start_trace(self) -> None:
        """Starts the attempt's span in the current context, which must be the handler's own."""
        if self.queue.connection.is_traced:
            from ._tracing import AttemptTrace

            with self._lock:
                if self.end_reason is None:
                    self.trace = AttemptTrace(self.queue.topic, self.queue.name, self.job)

    def end(
        self,
        route: str | None,
        fields: Fields,
        reason: BaseException,
        cause: BaseException | None = None,
    ) -> bool:
        """Reports the outcome and returns True, unless the attempt has one already."""
        with self._lock:
            if self.end_reason is not None:
                return False
            self.hold = self.match.hold_instead_of(route, fields, is_last=self.is_last)
            self.end_reason = reason
        cause = reason if cause is None else cause
        if self.hold is not None:
            route, fields = "release", self.hold.fields
        if route in ("retry", "reject"):
            self.failure = cause
        if route in ("retry", "release", "reject"):
            fields = {**fields, "steps_ended": not self.unstored_steps}
            if route == "reject":
                fields["awaits_repair"] = self._awaits_repair(cause)
        try:
            self.log.end()
            if self.trace is not None and self.is_cancelled and route == "release":
                cancellation = TrilogError("fenced", "Cannot finish the job: it was cancelled")
                self.trace.end(None, cancellation, is_last=self.is_last)
            elif self.trace is not None:
                self.trace.end(route, cause, is_last=self.is_last)
        finally:
            self.reporter.report(self, route, fields)
        return True

    def _awaits_repair(self, cause: BaseException) -> bool:
        """A parent is told only of a death that the child's own code has chosen."""
        if isinstance(cause, PermanentError):
            return cause._awaits_repair
        return self.has_unstored_failure or isinstance(cause, TrilogError)

    def retry_rule_for(self, kind: type[BaseException]) -> RetryRule | None:
        """Returns None if an exception of this class makes the job dead."""
        rule = next((rule for rule in self.retry_rules if issubclass(kind, rule.on)), None)
        return rule if rule and rule.is_retried and not self.has_unstored_failure else None

    def abort(self, route: str | None, fields: Fields, reason: TrilogError, now: float) -> bool:
        """Ends the attempt against the will of its handler, and tells the handler to stop."""
        if not self.end(route, fields, reason):
            return False
        self.interrupt(now)
        return True

    def cancel(self, now: float) -> bool:
        """Returns whether it has told the handler to stop. A running step is stored first."""
        self.is_cancelling = True
        if self.end_reason or self.unstored_steps or self.is_waiting or self.is_cancelled:
            return False
        self.is_cancelled = True
        self.interrupt(now)
        return True

    @property
    def may_succeed_late(self) -> bool:
        """Whether the attempt has lost its lease, which its handler has not noticed."""
        return isinstance(self.end_reason, LostLeaseError) and not self.has_told_handler

    def cancel_task(self, task: asyncio.Task[Any]) -> None:
        """A handler may catch its cancellation, and return without having done its work."""
        self.has_told_handler = True
        task.cancel()

    def interrupt(self, now: float) -> None:
        """Tells the handler to stop, once. It may outlast its attempt, as in a `finally` block."""
        with self._lock:
            if self.aborted_at is not None:
                return
            self.aborted_at = now
        self.aborted.set()
        if self.on_abort is not None:
            self.on_abort()

    @property
    def aborted(self) -> threading.Event:
        """The event is created on first use, because few jobs need it."""
        with self._lock:
            self._aborted = self._aborted or threading.Event()
            return self._aborted

    def prepare_child(self, queue: Definition) -> Operation[None]:
        """A job that a test runs without a server creates no queue."""
        return self._patiently(queue.create)

    def prepare_recipient(self, recipient: Definition) -> Operation[None]:
        """Creates a queue or an event. A failed attempt may have met a deleted topic."""

        def create() -> Operation[None]:
            if self.number > 1 and not (
                yield from topic_exists(recipient.topic, allows_stale=True)
            ):
                recipient.reset()
            yield from recipient.create()

        return self._patiently(create)

    def _patiently(self, create: Callable[[], Operation[None]]) -> Operation[None]:
        """The worker keeps its jobs during an outage, so a creation must not fail the attempt."""
        while True:
            try:
                return (yield from create())
            except TrilogError as error:
                if not is_outage(error):
                    raise
            self.require_running()
            yield Pause(_RETRY_SECONDS)

    def require_running(self) -> None:
        if self.end_reason is not None:
            self.has_told_handler = True
            raise self.end_reason
