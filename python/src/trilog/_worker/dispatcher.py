"""Decides which of the jobs that a worker holds for one queue start, end early or go back."""

import logging
import math
import threading
import time
from collections import deque
from collections.abc import Callable

from .._attempt import Attempt
from .._definition import Definition
from .._errors import Suspended, TrilogError
from .._options import Fields
from .hooks import Hooks
from .outcomes import ended_error, log_failure

log = logging.getLogger("trilog")

#: After this time, a handler that ignores an abort no longer counts towards the concurrency.
_ABORT_SECONDS = 1


class Dispatcher:
    def __init__(
        self,
        queue: Definition,
        concurrency: int,
        tell: Callable[..., None],
        is_stopping: Callable[[], bool],
        hooks: Hooks,
    ) -> None:
        self.hooks = hooks
        self.queue = queue
        self._concurrency = concurrency
        self._tell = tell
        self._lock = threading.Lock()
        self._waiting: deque[Attempt] = deque()
        self._running: dict[str, Attempt] = {}
        self.is_stopping = is_stopping

    def report(self, attempt: Attempt, route: str | None, fields: Fields) -> None:
        # A job that has never started tells the lease process to stop prefetching.
        run_seconds = time.monotonic() - attempt.started_at if attempt.started_at else math.inf
        self.hooks.before_report(attempt, route, fields)
        self._tell("end", attempt.name, route, fields, run_seconds)

    def report_progress(self, attempt: Attempt, value: object) -> None:
        self._tell("set_progress", attempt.name, value)

    def add(self, jobs: list[Fields], terms: Fields) -> None:
        with self._lock:
            self._waiting.extend(Attempt(self, self.queue, job, terms) for job in jobs)

    def next(self, finished: Attempt | None = None) -> Attempt | None:
        """Gives a free slot to an attempt, if there are both. Its runner must call `begin`."""
        with self._lock:
            if finished is not None:
                self._running.pop(finished.name, None)
            while self._waiting and len(self._running) < self._concurrency:
                if self.is_stopping():
                    break
                attempt = self._waiting.popleft()
                if attempt.end_reason is None:
                    self._running[attempt.name] = attempt
                    return attempt
        return None

    def begin(self, attempt: Attempt) -> bool:
        """Returns whether the handler may be called. Nothing may block between this and the call.

        The lease process releases a job whose start was not announced by its deadline, so the
        clock is read again after the announcement.
        """
        deadline = attempt.terms["start_deadline"]
        if time.monotonic() <= deadline:
            self._tell("start", attempt.name)
        if (now := time.monotonic()) > deadline:
            attempt.end("release", {"pause_seconds": 0}, ended_error())
        if attempt.end_reason is not None:
            return False
        attempt.started_at = now
        return True

    def lose(self, names: set[str]) -> None:
        """Ends the attempts whose leases the cluster has refused to renew."""
        reason = "it was cancelled or has timed out, or its lease has expired"
        with self._lock:
            attempts = [*self._running.values(), *self._waiting]
        for attempt in attempts:
            if attempt.name not in names:
                continue
            # A renewal can learn of a suspension before the handler does.
            if attempt.is_waiting:
                attempt.end(None, {}, Suspended())
                continue
            error = TrilogError("fenced", f"Cannot continue the job: {reason}")
            if attempt.abort(None, {}, error, time.monotonic()) and attempt.started_at:
                log.warning("Job %s was interrupted: %s", attempt.job["address"], reason)

    def supervise(self) -> None:
        """Applies the limits on time. The worker calls it several times a second."""
        now, unstarted = time.monotonic(), []
        with self._lock:
            while self._waiting and self.is_stopping():
                unstarted.append(self._waiting.popleft())
            running = list(self._running.values())
            for attempt in running:
                if attempt.aborted_at is not None and now - attempt.aborted_at > _ABORT_SECONDS:
                    del self._running[attempt.name]
        for attempt in unstarted:
            attempt.end("release", {"pause_seconds": 0}, ended_error())
        for attempt in running:
            timeout = attempt.terms["timeout_seconds"]
            if timeout and attempt.started_at and now - attempt.started_at > timeout:
                message = f"The job has run for longer than its timeout of {timeout:g} seconds"
                error = TrilogError("deadline_exceeded", message)
                if attempt.abort("retry", {"error": message}, error, now):
                    log_failure(attempt, message)
                attempt.interrupt(now)

    def stop(self) -> None:
        self._tell("stop_taking")

    def abort_all(self) -> None:
        """Returns the running jobs to the queue without counting their attempts."""
        with self._lock:
            running = list(self._running.values())
        for attempt in running:
            error = TrilogError("cancelled", "Cannot continue the job: its worker has stopped")
            if attempt.abort("release", {"pause_seconds": 0}, error, time.monotonic()):
                log.warning("Job %s was interrupted: its worker stops", attempt.job["address"])
            attempt.interrupt(time.monotonic())

    @property
    def is_idle(self) -> bool:
        return not self._running and not self._waiting
