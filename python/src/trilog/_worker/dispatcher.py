"""Decides which of the jobs that a process holds for one queue start, end early or go back."""

import contextlib
import logging
import math
import threading
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from typing import Any

from .._attempt import Attempt, LostLeaseError, Terms
from .._attempt_log import Line
from .._clock import monotonic
from .._definition import Definition
from .._errors import Suspended, TrilogError
from .._holds import HOLD_SECONDS
from .._logs import escaped, label_of, log_fields_of
from .._options import Fields
from .._shared_slots import SharedSlots, Wake
from .hooks import Hooks
from .lifetime import Lifetime
from .outcomes import ended_error, time_out
from .protocol import AT_ONCE, FromHandlers, HardLimit, timeout_message
from .seat import Seat
from .slots import MAX_TASKS_WITHOUT_SLOT, MAX_THREADS_WITHOUT_SLOT, Slots

log = logging.getLogger("trilog")

#: After this time, a handler that ignores an abort no longer counts towards the concurrency.
_ABORT_SECONDS = 1


class Dispatcher:
    def __init__(
        self,
        queue: Definition,
        concurrency: int,
        number: int,
        send: Callable[[FromHandlers], None],
        lifetime: Lifetime,
        hooks: Hooks,
        *,
        has_hard_timeout: bool,
        has_tasks: bool,
        shared: SharedSlots | None,
    ) -> None:
        """`send` reaches the supervisor, which knows the queue by its `number`."""
        self.hooks = hooks
        self.queue = queue
        self.concurrency = concurrency
        self._number = number
        self._send = send
        self._lifetime = lifetime
        self._has_hard_timeout = has_hard_timeout
        #: Starts the attempts that `next` returns. The host sets it once the runner exists.
        self.start_jobs: Wake = lambda: None
        self._seat: Seat | None = None
        self._lock = threading.Lock()
        if shared is not None:
            pool = shared._pool
            self._seat = Seat(pool, number, send, lifetime.alarm, self._needs, self._use_turn)
            self._lock = pool.lock
        self._waiting: deque[Attempt] = deque()
        self._running: dict[str, Attempt] = {}
        self._slots = Slots(
            concurrency, MAX_TASKS_WITHOUT_SLOT if has_tasks else MAX_THREADS_WITHOUT_SLOT
        )
        self._warned_of_hold_at = -math.inf
        #: For each job with a hard limit whose handler has not returned, its calls in threads.
        self._calls: dict[str, set[Future[Any]]] = {}

    @property
    def running_attempts(self) -> list[Attempt]:
        with self._lock:
            return list(self._running.values())

    def is_stopping(self) -> bool:
        return self._lifetime.stop.is_requested

    def is_signalled(self) -> bool:
        return self._lifetime.signals.explain_failures

    def ask_for_signals(self) -> Future[None] | None:
        return self._lifetime.signals.ask()

    def is_draining(self) -> bool:
        return monotonic() >= self._lifetime.stop.drain_at

    def restart_timeout(self, attempt: Attempt) -> None:
        attempt.timed_from = monotonic()
        if attempt.name in self._calls and attempt.end_reason is None:
            self._send(("restart", self._number, attempt.name, _limit_of(attempt)))

    def report(self, attempt: Attempt, route: str | None, fields: Fields) -> None:
        now = monotonic()
        # A bad release holds thousands of jobs again and again, so one line a minute must do.
        if attempt.hold is not None and now - self._warned_of_hold_at >= HOLD_SECONDS:
            self._warned_of_hold_at = now
            text, reason = (
                (
                    "Job %s is held, and will be tried every minute. It does not match the "
                    "deployed code (a nondeterminism error): %s"
                ),
                attempt.hold.reason,
            )
            log.warning(text, label_of(attempt), escaped(reason), extra=log_fields_of(attempt))
        self.hooks.before_report(attempt, route, fields)
        # Both refer back to the attempt, so the handler's variables would await a full collection.
        attempt.failure = attempt.view = None
        # A job that has never started tells the supervisor to stop prefetching.
        run_seconds = now - attempt.started_at if attempt.started_at else math.inf
        if route == "done":
            self._calls.pop(attempt.name, None)
        self._send(("end", self._number, attempt.name, route, fields, run_seconds))
        # The report may belong to an abort.
        self._lifetime.alarm.set(now + _ABORT_SECONDS)

    def report_late_success(self, attempt: Attempt, fields: Fields) -> None:
        self._send(("late", self._number, attempt.name, fields, attempt.terms.get("cluster")))

    def report_progress(self, attempt: Attempt, value: object) -> None:
        self._send(("progress", self._number, attempt.name, value))

    def report_line(self, address: str, line: Line) -> None:
        self._send(("line", self._number, address, line))

    def add(self, jobs: list[Fields], terms: Terms) -> None:
        with self._lock:
            self._waiting.extend(Attempt(self, self.queue, job, terms) for job in jobs)
        if self._lifetime.is_over:
            self._lifetime.alarm.set()

    def add_deaths(self, deaths: list[Fields], terms: Terms) -> None:
        for death in deaths:
            self.hooks.add_death(Attempt(self, self.queue, death["job"], terms), death["error"])

    def next(self) -> Attempt | None:
        """Gives a free slot to an attempt. Its runner must call `begin`, and always `finish`."""
        self._release_expired()
        with self._lock:
            if (seat := self._seat) is None:
                return self._next()
            attempt = self._next()
            wakes = self._settle(seat)
            if attempt is None and (attempt := self._next()) is not None:
                wakes += self._settle(seat)
        for wake in wakes:
            wake()
        return attempt

    def _next(self) -> Attempt | None:
        while self._waiting and self._slots.has_room and not self._lifetime.is_over:
            attempt = self._waiting[0]
            if attempt.end_reason is None and self._seat and not self._seat.take(attempt.name):
                break
            self._waiting.popleft()
            if attempt.end_reason is None:
                self._running[attempt.name] = attempt
                self._slots.occupy(attempt.name)
                attempt.slot_owner = self
                return attempt
        return None

    def _needs(self) -> tuple[bool, bool]:
        has_room = self._slots.has_room and not self._lifetime.is_over
        return self._slots.may_regain or (has_room and bool(self._waiting)), has_room

    def _settle(self, seat: Seat) -> list[Wake]:
        wakes = seat.settle()
        while regained := self._slots.hand_over(seat.take):
            wakes += regained + seat.settle()
        return wakes

    def _use_turn(self) -> None:
        # The seat must be settled even if the runner's event loop is blocked.
        with self._slots_changing():
            has_jobs = bool(self._waiting)
        if has_jobs:
            self.start_jobs()

    def end_turn(self, has_jobs: bool) -> None:
        assert self._seat is not None
        with self._slots_changing():
            self._seat.end_turn(has_jobs)
        self.start_jobs()

    def follow_slots(self, is_following: bool) -> None:
        """Begins or ceases to tell the supervisor the size of the shared slots."""
        if (seat := self._seat) is not None:
            with self._lock:
                if is_following:
                    seat.pool.members.add(seat)
                    seat.resize(seat.pool.size)
                else:
                    seat.pool.members.discard(seat)

    def supervise_seat(self) -> None:
        """Releases the jobs that have waited too long for a shared slot."""
        if (seat := self._seat) is None:
            return
        released: deque[Attempt] = deque()
        with self._slots_changing():
            if seat.must_release(bool(self._waiting), monotonic()):
                released, self._waiting = self._waiting, released
        for attempt in released:
            attempt.end("release", AT_ONCE, ended_error())

    def _release_expired(self) -> None:
        """Releases the next jobs if they have expired here, so that the cluster discards them."""
        expired = []
        with self._lock:
            while self._waiting and self._waiting[0].expires_at <= monotonic():
                expired.append(self._waiting.popleft())
        for attempt in expired:
            attempt.end("release", AT_ONCE, ended_error())

    def vacate_slot(self, attempt: Attempt) -> None:
        with self._slots_changing():
            if not self._slots.vacate(attempt.name):
                return
            if self._seat is not None:
                self._seat.free(attempt.name)
            self._send(("vacate", self._number, attempt.name))
        # The thread that supervises starts a prefetched job.
        self._lifetime.alarm.set()

    def regain_slot(self, attempt: Attempt, wake: Wake) -> None:
        with self._slots_changing():
            if self._slots.ask_again(attempt.name, wake):
                self._send(("regain", self._number, attempt.name))

    def lacks_slot(self, attempt: Attempt) -> bool:
        return self._slots.is_vacated(attempt.name)

    @contextlib.contextmanager
    def _slots_changing(self) -> Iterator[None]:
        with self._lock:
            yield
            wakes = self._settle(self._seat) if self._seat else self._slots.hand_over(None)
        for wake in wakes:
            wake()

    def _remove(self, attempt: Attempt) -> None:
        with self._slots_changing():
            self._running.pop(attempt.name, None)
            self._slots.free(attempt.name)
            if self._seat is not None:
                self._seat.free(attempt.name)

    def begin(self, attempt: Attempt) -> bool:
        """Returns whether the handler may be called. Nothing may block between this and the call.

        The supervisor releases a job whose start was not announced by its deadline, so the clock is
        read again after the announcement.
        """
        deadline, timeout = attempt.terms["start_deadline"], attempt.terms["timeout_seconds"]
        may_start = monotonic() <= deadline and self._lifetime.admit_job()
        if may_start:
            self._send(("start", self._number, attempt.name, self._hard_limit_of(attempt)))
        if (now := monotonic()) > deadline or not may_start:
            attempt.end("release", AT_ONCE, ended_error())
        if attempt.end_reason is not None:
            return False
        attempt.timed_from = attempt.started_at = now
        if timeout:
            self._lifetime.alarm.set(now + timeout)
        return True

    def _hard_limit_of(self, attempt: Attempt) -> HardLimit | None:
        if not self._has_hard_timeout or not attempt.terms["timeout_seconds"]:
            return None
        self._calls[attempt.name] = set()
        return _limit_of(attempt)

    def follow_call(self, attempt: Attempt, call: Future[Any]) -> None:
        """Applies the hard limit of an `async` handler also to a call that it runs in a thread."""
        if (calls := self._calls.get(attempt.name)) is not None:
            calls.add(call)
            call.add_done_callback(calls.discard)

    def finish(self, attempt: Attempt) -> None:
        """Frees the slot of an attempt whose handler has returned, or was never called."""
        attempt.on_abort = None
        if (reason := attempt.end_reason) is not None:
            # If the handler has raised it, it refers to the frames that refer to the attempt.
            reason.__traceback__ = reason.__context__ = reason.__cause__ = None
        if (calls := self._calls.pop(attempt.name, None)) is not None:
            is_aborted = attempt.aborted_at is not None
            self._announce_return(attempt.name, list(calls.copy()) if is_aborted else [])
        if attempt.started_at:
            self._lifetime.check_memory()
        self._remove(attempt)
        if self._lifetime.is_over:
            self._lifetime.alarm.set()

    def _announce_return(self, name: str, calls: list[Future[Any]]) -> None:
        if pending := [call for call in calls if not call.done()]:
            pending[0].add_done_callback(lambda _: self._announce_return(name, pending))
        else:
            self._send(("returned", self._number, name))

    def lose(self, names: set[str]) -> None:
        """Ends the attempts whose leases could not be renewed."""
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
            error = LostLeaseError("fenced", f"Cannot continue the job: {reason}")
            if attempt.abort(None, {}, error, monotonic()) and attempt.started_at:
                _log_interruption(attempt, reason)

    def cancel(self, names: set[str]) -> None:
        """Tells the handlers of cancelled jobs to stop, and releases the unstarted ones."""
        with self._lock:
            attempts = [*self._running.values(), *self._waiting]
        for attempt in attempts:
            if attempt.name not in names:
                continue
            if not attempt.started_at:
                attempt.abort("release", AT_ONCE, ended_error(), monotonic())
            elif attempt.cancel(monotonic()):
                _log_interruption(attempt, "it was cancelled")

    def supervise(self) -> None:
        """Applies the limits on time, and sets the alarm for the next."""
        now, unstarted = monotonic(), []
        with self._lock:
            while self._waiting and self._lifetime.is_over:
                unstarted.append(self._waiting.popleft())
            running = list(self._running.values())
        for attempt in unstarted:
            attempt.end("release", AT_ONCE, ended_error())
        for attempt in running:
            if now >= self._lifetime.stop.abort_at:
                self._give_back(attempt, now)
            self._apply_timeout(attempt, now)
            if attempt.end_reason is not None:
                self._free_slot_after_abort(attempt, now)

    def _free_slot_after_abort(self, attempt: Attempt, now: float) -> None:
        # Another thread may have ended the attempt, and be about to record the time of its abort.
        free_at = (attempt.aborted_at or now) + _ABORT_SECONDS
        if now < free_at:
            return self._lifetime.alarm.set(free_at)
        self._remove(attempt)

    def _apply_timeout(self, attempt: Attempt, now: float) -> None:
        timeout = attempt.terms["timeout_seconds"]
        if not timeout or not attempt.started_at:
            return
        if attempt.is_transferring and attempt.end_reason is None:
            self.restart_timeout(attempt)
        if now < attempt.timed_from + timeout:
            return self._lifetime.alarm.set(attempt.timed_from + timeout)
        if attempt.name in self._calls:
            self._send(("overrun", self._number, attempt.name))
        time_out(attempt, timeout_message(timeout), now)
        attempt.interrupt(now)

    def _give_back(self, attempt: Attempt, now: float) -> None:
        error = TrilogError("cancelled", "Cannot continue the job: its worker has stopped")
        if attempt.abort("release", AT_ONCE, error, now):
            _log_interruption(attempt, "its worker stops")
        attempt.interrupt(now)

    @property
    def is_idle(self) -> bool:
        return not self._running and not self._waiting


def _limit_of(attempt: Attempt) -> HardLimit:
    timeout = attempt.terms["timeout_seconds"]
    return {"timeout_seconds": timeout, "log_fields": log_fields_of(attempt)}


def _log_interruption(attempt: Attempt, reason: str) -> None:
    label = label_of(attempt)
    log.warning("Job %s was interrupted: %s", label, reason, extra=log_fields_of(attempt))
