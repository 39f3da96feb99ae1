"""Takes the jobs of one queue, renews their leases and reports their outcomes."""

import contextlib
import logging
import math
import threading
import time
from collections import defaultdict
from collections.abc import Callable
from typing import Any

from .._batches import MAX_BATCH, batches
from .._definition import Definition
from .._errors import TrilogError
from .._json import dumps
from .._options import Fields
from .._requests import RESPONSE_TIMEOUT, Request, is_outage
from .._transport import Transport
from .identity import MAX_HELD, REFUSALS, Identity
from .turns import Turns

#: The coordinator of an idle queue rests while all polls last this long.
_LONG_POLL_SECONDS = 10
#: A stop must wait for a poll without an identity, and one that only prefetches is soon outdated.
_SHORT_POLL_SECONDS = 1
#: A job that has not started after this time goes back, so that another worker can run it.
START_SECONDS = 1
#: The time in which this process reads what the worker has written to the pipe.
_PIPE_SECONDS = 0.25
_PROGRESS_INTERVAL = 0.25
#: The worker prefetches as many jobs as it runs in this time.
_PREFETCH_SECONDS = 0.1
#: Each JSON value takes two characters, and a request may have 50,000 values.
_BATCH_CHARACTERS = 90_000
#: An outage is logged once it has lasted this long.
_OUTAGE_SECONDS = 3
#: The worker takes no jobs while this many outcomes are waiting to be reported.
_MAX_UNREPORTED = 1_000
#: An outcome that causes this many internal errors is dropped, so that later ones can follow.
_MAX_INTERNAL_ERRORS = 6
#: The codes with which a server refuses a whole request because of one item.
_INVALID_ITEM = ("invalid_argument", "malformed", "message_too_large", "value_too_large")
_NO_JOBS = {"max": 0, "immediate": 0}
_CRASH = {"error": "The process of the worker has died", "abandoned": True}


def may_fail(route: str | None, fields: Fields) -> bool:
    """Whether an outcome is a failure, or becomes one if the cluster refuses its messages."""
    return route in ("retry", "reject") or "messages" in fields


class Leases:
    def __init__(
        self,
        queue: Definition,
        concurrency: int,
        prefetch: int,
        name: str,
        has_hooks: bool,
        tell: Callable[..., None],
        turns: Turns,
    ) -> None:
        self._name = name
        self._has_hooks = has_hooks
        self._queue = queue
        self._transport = Transport(queue.connection)
        self._concurrency = concurrency
        self._prefetch = prefetch
        self._tell = tell
        self._turns = turns
        self._paused_until = 0.0
        self._lock = threading.Lock()
        self._has_room = threading.Condition(self._lock)
        self._has_outcomes = threading.Condition(self._lock)
        self._has_unstarted = threading.Condition(self._lock)
        self._must_renew = threading.Event()
        self._is_drained = threading.Event()
        self._identity = Identity()
        #: The jobs that the worker has not ended, and those whose leases must be renewed.
        self._open: set[str] = set()
        self._leased: set[str] = set()
        #: The open jobs that have not started, with their deadlines in ascending order.
        self._unstarted: dict[str, float] = {}
        #: The jobs that were released at their deadlines, until the worker has dropped them too.
        self._overdue: set[str] = set()
        #: The jobs that the worker had room for when they arrived, until it has ended them.
        self._immediate: set[str] = set()
        self._progress: dict[str, Any] = {}
        self._outcomes: list[tuple[str, Fields]] = []
        self._lease_seconds = 1.0
        self._mean_run_seconds = math.inf
        self._may_prefetch = True
        self._is_stopping = False
        self._failed_polls = 0
        self._is_polling = False
        self._is_ending = False
        self._has_abandoned_poll = False

    def start(self, name: str) -> None:
        with self._lock:
            self._unstarted.pop(name, None)

    def end(self, name: str, route: str | None, fields: Fields, run_seconds: float) -> None:
        with self._lock:
            mean = self._mean_run_seconds
            self._mean_run_seconds = (
                run_seconds if mean == math.inf else mean + (run_seconds - mean) / 10
            )
            if name not in self._overdue or route not in (None, "release"):
                self._close(name, route, fields)
            self._overdue.discard(name)
            self._take_turns(name, run_seconds)
            self._has_room.notify()

    def _take_turns(self, name: str, run_seconds: float) -> None:
        now = time.monotonic()
        if run_seconds == math.inf:
            if name in self._immediate:
                self._turns.record_missed_start(self, now)
        elif now >= self._paused_until:
            self._paused_until = now + self._turns.pause_after(self, run_seconds, now)
        self._immediate.discard(name)

    def _close(self, name: str, route: str | None, fields: Fields) -> None:
        self._open.discard(name)
        self._unstarted.pop(name, None)
        self._progress.pop(name, None)
        if route is None:
            self._leased.discard(name)
        else:
            self._outcomes.append((route, {"job": name, **fields}))
            self._has_outcomes.notify()

    def release_overdue(self) -> None:
        """Returns the jobs that miss their deadline, which a blocked worker cannot do itself.

        The worker announces a start before it checks the deadline. A job without an announcement
        at its deadline therefore never starts.
        """
        while True:
            with self._lock:
                self._has_unstarted.wait_for(lambda: self._unstarted)
                earliest = next(iter(self._unstarted.values()))
            time.sleep(max(0, earliest - time.monotonic()))
            now = time.monotonic()
            time.sleep(_PIPE_SECONDS)
            with self._lock:
                for name in [name for name, deadline in self._unstarted.items() if deadline < now]:
                    self._overdue.add(name)
                    self._close(name, "release", {"pause_seconds": 0})

    def set_progress(self, name: str, value: object) -> None:
        with self._lock:
            if name in self._open:
                self._progress[name] = value
                self._must_renew.set()

    def stop_taking(self) -> None:
        with self._lock:
            if self._is_polling and not self._is_stopping:
                threading.Thread(target=self._end_poll, daemon=True).start()
            self._is_stopping = True
            self._has_room.notify()

    def _end_poll(self) -> None:
        """The request is repeated, because it may overtake the poll.

        If the poll's server hangs, the request must reach another one before the worker exits.
        """
        while not self._is_drained.is_set():
            self._list_jobs(response_timeout=_SHORT_POLL_SECONDS)
            self._is_drained.wait(_SHORT_POLL_SECONDS)

    def abandon_poll(self) -> None:
        """Lets `report` return although a server has not responded to the last poll."""
        with self._lock:
            self._has_abandoned_poll = not self._is_drained.is_set()
            self._is_drained.set()

    def finish(self) -> None:
        """Makes `report` return once it has sent all outcomes. The worker has ended or died."""
        self.stop_taking()
        with self._lock:
            self._is_ending = True
            self._close_all()
            self._has_outcomes.notify()

    def _close_all(self) -> None:
        for name in list(self._open):
            if name in self._unstarted:
                self._close(name, "release", {"pause_seconds": 0})
            elif self._identity.is_accepted:
                # In an older cluster, only the expiry of its lease makes the job a suspect.
                self._close(name, "retry", _CRASH)

    def take(self) -> None:
        try:
            self._prepare()
            while (demand := self._await_demand()) is not None:
                self._take(demand)
            if self._identity.must_list:
                self._list_jobs()
        finally:
            with self._lock:
                self._is_polling = False
                self._is_drained.set()
                self._has_outcomes.notify()
            self._tell("drained")

    def _prepare(self) -> None:
        """Creates the queue and applies its settings, and waits for what prevents that."""
        queue, has_warned = self._queue, False
        while not self._is_stopping:
            has_topics = False
            try:
                self._transport.run(queue.has_own_group())
                self._transport.run(queue.create_topics())
                has_topics = True
                self._transport.send(queue.configuration(if_missing=False))
                return self._tell("ready")
            except TrilogError as error:
                may_not_create = error.code == "not_authorized" and not has_topics
                if not may_not_create and not is_outage(error):
                    raise
                if not has_warned:
                    awaited = "a topic that it may not create" if may_not_create else "the cluster"
                    self._warn(f"The worker of queue {queue.name} waits for {awaited}. {error}")
                has_warned = True
                time.sleep(1)

    def _await_demand(self) -> Fields | None:
        with self._lock:
            self._is_polling = False
            while not self._is_stopping:
                if (pause := self._paused_until - time.monotonic()) > 0:
                    self._has_room.wait(pause)
                elif demand := self._demand() or (_NO_JOBS if self._identity.must_list else None):
                    self._is_polling = True
                    return demand
                else:
                    self._has_room.wait()
        return None

    def _demand(self) -> Fields | None:
        if self._overdue or len(self._leased) - len(self._open) >= _MAX_UNREPORTED:
            return None
        immediate = max(0, self._concurrency - len(self._open))
        ahead = self._concurrency * _PREFETCH_SECONDS / max(self._mean_run_seconds, 1e-6)
        ahead = min(self._prefetch, int(ahead)) if self._may_prefetch else 0
        room = self._concurrency + ahead - len(self._open)
        room = min(room, MAX_BATCH, MAX_HELD - len(self._leased))
        if room < (1 if immediate > 0 else max(1, min(MAX_BATCH, ahead // 2))):
            return None
        return {"max": room, "immediate": min(room, immediate)}

    def _take(self, demand: Fields) -> None:
        try:
            response = self._send_take(demand, lambda: self._is_stopping)
        except TrilogError as error:
            if not is_outage(error):
                raise
            self._failed_polls += 1
            if self._failed_polls == 2 and not self._is_stopping:
                self._warn(f"The worker of queue {self._queue.name} waits for the cluster. {error}")
            return
        self._failed_polls = 0
        if response is None:
            return
        jobs, deadline = response.pop("jobs"), time.monotonic() + START_SECONDS
        names = [job["job"] for job in jobs]
        with self._lock:
            self._may_prefetch = response["may_prefetch"]
            self._open.update(names)
            self._leased.update(names)
            self._immediate.update(names[: demand["immediate"]])
            self._unstarted.update(dict.fromkeys(names, deadline))
            self._has_unstarted.notify()
            if response["lease_seconds"] < self._lease_seconds:
                self._must_renew.set()
            self._lease_seconds = response["lease_seconds"]
            if self._is_ending:
                return self._close_all()
        if jobs:
            self._tell("jobs", jobs, {**response, "start_deadline": deadline})

    def _list_jobs(self, response_timeout: float | None = None) -> None:
        """Ends a waiting poll, and releases the jobs that this process does not know of."""
        with contextlib.suppress(TrilogError):
            if self._identity.is_offered:
                self._send_take(_NO_JOBS, None, response_timeout)

    def _send_take(
        self,
        demand: Fields,
        is_obsolete: Callable[[], bool] | None,
        response_timeout: float | None = None,
    ) -> Fields | None:
        """Returns None if the identity is refused, or a later request has overtaken this one."""
        wait_seconds = self._poll_seconds(demand)
        demand = {**demand, "wait_seconds": wait_seconds, "worker_name": self._name}
        with self._lock:
            fields = self._identity.next_request(demand, self._leased)

        def after_failure() -> Fields:
            nonlocal fields
            with self._lock:
                self._identity.record_forgotten_jobs()
                fields = self._identity.next_request(demand, self._leased)
            return fields

        path = self._queue.work_path("take")
        limit = response_timeout or RESPONSE_TIMEOUT + wait_seconds
        request = Request(
            "POST", path, fields, limit, _OUTAGE_SECONDS / 2, is_obsolete, next_fields=after_failure
        )
        try:
            response = self._transport.send(request)
        except TrilogError as error:
            with self._lock:
                if error.code in REFUSALS and "worker" in fields:
                    self._identity.record_refusal()
                    return None
                self._identity.record_forgotten_jobs()
            if error.code == "fenced":
                return None
            raise
        with self._lock:
            self._identity.record_success(fields)
        return response

    def _poll_seconds(self, demand: Fields) -> int:
        if demand["immediate"] == 0 or not self._identity.is_offered:
            return _SHORT_POLL_SECONDS
        # A poll that a server never answers must be repeated before the lease of its jobs expires.
        return max(_SHORT_POLL_SECONDS, min(_LONG_POLL_SECONDS, int(self._lease_seconds / 3)))

    def renew(self) -> None:
        while True:
            has_progress = self._must_renew.wait(self._lease_seconds / 4)
            self._must_renew.clear()
            with self._lock:
                # Progress is repeated in each renewal, because a failover loses it.
                items = [
                    {"job": name, "progress": self._progress[name]}
                    if name in self._progress
                    else {"job": name}
                    for name in self._leased
                ]
            for batch in batches(items, _size_of, _BATCH_CHARACTERS):
                self._renew(batch)
            if has_progress:
                time.sleep(_PROGRESS_INTERVAL)

    def _renew(self, items: list[Fields]) -> None:
        # A server that hangs must leave time to renew the lease through another one.
        limit = min(RESPONSE_TIMEOUT, max(1, self._lease_seconds / 4))
        request = Request("POST", self._queue.work_path("renew"), {"jobs": items}, limit, limit * 4)
        try:
            response = self._transport.send(request)
        except TrilogError as error:
            if error.code in _INVALID_ITEM and any("progress" in item for item in items):
                return self._renew_without_invalid_progress(items, error)
            if not is_outage(error) and "results" not in error.response:
                raise
            response = error.response
        with self._lock:
            self._lease_seconds = response.get("lease_seconds", self._lease_seconds)
            results = response.get("results", [])
            fenced = {result["job"] for result in results if result.get("code") == "fenced"}
            self._leased -= fenced
            lost = fenced & self._open
        if lost:
            self._tell_later("lost", lost)

    def _renew_without_invalid_progress(self, items: list[Fields], error: TrilogError) -> None:
        if len(items) == 1:
            name, progress = items[0]["job"], items[0]["progress"]
            with self._lock:
                if name in self._progress and self._progress[name] is progress:
                    del self._progress[name]
            text = f"The progress of a job of queue {self._queue.name} is ignored: {error}"
            self._tell_later("log", logging.WARNING, text)
            items = [{"job": name}]
        for item in items:
            self._renew([item])

    def _tell_later(self, *message: object) -> None:
        """Renewals must continue while the pipe is full, because a busy worker does not read it."""
        threading.Thread(target=self._tell, args=message, daemon=True).start()

    def report(self) -> None:
        while True:
            with self._lock:
                self._has_outcomes.wait_for(
                    lambda: self._outcomes or (self._is_ending and self._is_drained.is_set())
                )
                outcomes, self._outcomes = self._outcomes, []
            if not outcomes:
                return self._leave()
            by_route = defaultdict(list)
            for route, item in outcomes:
                by_route[route].append(item)
            for route, items in by_route.items():
                for batch in batches(items, _size_of, _BATCH_CHARACTERS):
                    self._report(route, batch)
                    with self._lock:
                        self._leased.difference_update(item["job"] for item in batch)
                        self._has_room.notify()

    def _leave(self) -> None:
        """The group would otherwise list the worker until its lease expires."""
        is_listed = self._identity.is_accepted and not self._identity.has_left
        if is_listed and not self._has_abandoned_poll:
            # The worker must not fail because of a server that hangs.
            leaving = threading.Thread(target=self._list_jobs, daemon=True)
            leaving.start()
            leaving.join(_SHORT_POLL_SECONDS)

    def _report(self, route: str, items: list[Fields]) -> None:
        try:
            response = self._send_outcomes(route, {"jobs": items})
        except TrilogError as error:
            response = error.response
            if "results" in error.response:
                # The cluster has recorded these failures with their jobs.
                for result in error.response["results"]:
                    if result["status"] == "failure":
                        self._warn(f"A job of queue {self._queue.name} failed: {result['message']}")
            elif error.code not in (*_INVALID_ITEM, "internal"):
                raise
            elif len(items) > 1:
                for item in items:
                    self._report(route, [item])
            elif error.code == "internal":
                self._drop(route, items[0]["job"], error)
            elif route == "reject":
                raise
            else:
                self._warn(f"A job of queue {self._queue.name} is dead: {error}")
                self._report_instead("reject", items[0]["job"], error)
        if self._has_hooks and "results" in response:
            results = zip(items, response["results"], strict=True)
            if failures := [result for item, result in results if may_fail(route, item)]:
                self._tell("reported", failures)

    def _report_instead(self, route: str, name: str, error: TrilogError) -> None:
        """Reports the error with which the cluster has refused the outcome of a job."""
        try:
            response = self._send_outcomes(route, {"job": name, "error": str(error)})
        except TrilogError as failure:
            if failure.code != "internal":
                raise
            self._forget(name)
            response = {}
        self._tell_refusal(name, error, response)

    def _send_outcomes(self, route: str, fields: Fields) -> Fields:
        path, limit = self._queue.work_path(route), _MAX_INTERNAL_ERRORS
        request = Request("POST", path, fields, timeout=math.inf, max_internal_errors=limit)
        return self._transport.send(request)

    def _drop(self, route: str, name: str, error: TrilogError) -> None:
        """The attempt fails, or a job whose result breaks every report would run for ever."""
        self._warn(f"Cannot report the outcome of a job of queue {self._queue.name}: {error}")
        if route == "release":
            self._forget(name)
        else:
            self._report_instead("retry", name, error)

    def _forget(self, name: str) -> None:
        with self._lock:
            self._leased.discard(name)
            self._identity.record_forgotten_jobs()

    def _tell_refusal(self, name: str, error: TrilogError, response: Fields) -> None:
        refusal = {"job": name, "status": "failure", "code": error.code, "message": str(error)}
        self._tell("reported", [{**response, **refusal}])

    def _warn(self, text: str) -> None:
        self._tell("log", logging.WARNING, text)


def _size_of(item: Fields) -> int:
    return len(dumps(item, "report the job"))
