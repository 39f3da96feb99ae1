"""Takes the jobs of one queue, renews their leases and reports their outcomes."""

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

#: A stop lets the running poll end, because jobs in an unread response would lose an attempt.
_POLL_SECONDS = 1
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
    ) -> None:
        self._name = name
        self._has_hooks = has_hooks
        self._queue = queue
        self._transport = Transport(queue.connection)
        self._concurrency = concurrency
        self._prefetch = prefetch
        self._tell = tell
        self._lock = threading.Lock()
        self._has_room = threading.Condition(self._lock)
        self._has_outcomes = threading.Condition(self._lock)
        self._must_renew = threading.Event()
        #: The jobs that the worker has not ended, and those whose leases must be renewed.
        self._open: set[str] = set()
        self._leased: set[str] = set()
        self._progress: dict[str, Any] = {}
        self._outcomes: list[tuple[str, Fields]] = []
        self._lease_seconds = 1.0
        self._mean_run_seconds = math.inf
        self._may_prefetch = True
        self._is_stopping = False
        self._is_taking = True
        self._is_ending = False

    def end(self, name: str, route: str | None, fields: Fields, run_seconds: float) -> None:
        with self._lock:
            self._open.discard(name)
            self._progress.pop(name, None)
            mean = self._mean_run_seconds
            self._mean_run_seconds = (
                run_seconds if mean == math.inf else mean + (run_seconds - mean) / 10
            )
            if route is None:
                self._leased.discard(name)
            else:
                self._outcomes.append((route, {"job": name, **fields}))
                self._has_outcomes.notify()
            self._has_room.notify()

    def set_progress(self, name: str, value: object) -> None:
        with self._lock:
            if name in self._open:
                self._progress[name] = value
                self._must_renew.set()

    def stop_taking(self) -> None:
        with self._lock:
            self._is_stopping = True
            self._has_room.notify()

    def finish(self) -> None:
        """Makes `report` return once it has sent all outcomes."""
        with self._lock:
            self._is_ending = True
            self._has_outcomes.notify()

    def take(self) -> None:
        try:
            self._prepare()
            while (demand := self._await_demand()) is not None:
                self._take(demand)
        finally:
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
            while not self._is_stopping:
                immediate = max(0, self._concurrency - len(self._open))
                ahead = self._concurrency * _PREFETCH_SECONDS / max(self._mean_run_seconds, 1e-6)
                ahead = min(self._prefetch, int(ahead)) if self._may_prefetch else 0
                room = min(MAX_BATCH, self._concurrency + ahead - len(self._open))
                is_worthwhile = immediate > 0 or room >= max(1, min(MAX_BATCH, ahead // 2))
                if is_worthwhile and len(self._leased) - len(self._open) < _MAX_UNREPORTED:
                    return {"max": room, "immediate": min(room, immediate)}
                self._has_room.wait()
        return None

    def _take(self, demand: Fields) -> None:
        fields = {**demand, "wait_seconds": _POLL_SECONDS, "worker_name": self._name}
        limit = RESPONSE_TIMEOUT + _POLL_SECONDS
        path = self._queue.work_path("take")
        request = Request("POST", path, fields, limit, _OUTAGE_SECONDS, lambda: self._is_stopping)
        try:
            response = self._transport.send(request)
        except TrilogError as error:
            if not is_outage(error):
                raise
            if self._is_taking and not self._is_stopping:
                self._warn(f"The worker of queue {self._queue.name} waits for the cluster. {error}")
            self._is_taking = False
            return
        jobs = response.pop("jobs")
        names = [job["job"] for job in jobs]
        with self._lock:
            self._is_taking = True
            self._may_prefetch = response["may_prefetch"]
            self._open.update(names)
            self._leased.update(names)
            if response["lease_seconds"] < self._lease_seconds:
                self._must_renew.set()
            self._lease_seconds = response["lease_seconds"]
        if jobs:
            self._tell("jobs", jobs, response)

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
                self._has_outcomes.wait_for(lambda: self._outcomes or self._is_ending)
                outcomes, self._outcomes = self._outcomes, []
            if not outcomes:
                return
            by_route = defaultdict(list)
            for route, item in outcomes:
                by_route[route].append(item)
            for route, items in by_route.items():
                for batch in batches(items, _size_of, _BATCH_CHARACTERS):
                    self._report(route, batch)
                    with self._lock:
                        self._leased.difference_update(item["job"] for item in batch)
                        self._has_room.notify()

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
                self._drop(items[0]["job"], error)
            elif route == "reject":
                raise
            else:
                self._warn(f"A job of queue {self._queue.name} is dead: {error}")
                self._reject(items[0]["job"], error)
        if self._has_hooks and "results" in response:
            results = zip(items, response["results"], strict=True)
            if failures := [result for item, result in results if may_fail(route, item)]:
                self._tell("reported", failures)

    def _reject(self, name: str, error: TrilogError) -> None:
        try:
            response = self._send_outcomes("reject", {"job": name, "error": str(error)})
        except TrilogError as failure:
            if failure.code != "internal":
                raise
            return self._drop(name, failure)
        self._tell_refusal(name, error, response)

    def _send_outcomes(self, route: str, fields: Fields) -> Fields:
        path, limit = self._queue.work_path(route), _MAX_INTERNAL_ERRORS
        request = Request("POST", path, fields, timeout=math.inf, max_internal_errors=limit)
        return self._transport.send(request)

    def _drop(self, name: str, error: TrilogError) -> None:
        action = f"Cannot report the outcome of a job of queue {self._queue.name}"
        self._warn(f"{action}: {error}. Its attempt fails when its lease expires")
        self._tell_refusal(name, error, {})

    def _tell_refusal(self, name: str, error: TrilogError, response: Fields) -> None:
        refusal = {"job": name, "status": "failure", "code": error.code, "message": str(error)}
        self._tell("reported", [{**response, **refusal}])

    def _warn(self, text: str) -> None:
        self._tell("log", logging.WARNING, text)


def _size_of(item: Fields) -> int:
    return len(dumps(item, "report the job"))
