"""Keeps the tasks of a queue from failing one after another while their database is down."""

import contextlib
import logging
import math
import threading
from collections.abc import Iterator
from concurrent.futures import Future, wait
from typing import Any

from django.db import Error, InterfaceError, OperationalError, connections

from .. import _clock
from .._attempt import Attempt
from .._causes import chain_of, members_of
from .._errors import Release
from .._job import Job
from .._logs import escaped
from ._connections import with_own_connection

log = logging.getLogger("trilog")

#: A task keeps its slot this long, or the worker would release its whole backlog again and again.
_PAUSE_SECONDS = 0.5
_WARNING_INTERVAL_SECONDS = 60


class DatabaseOutages:
    """The threads of one queue share this object."""

    def __init__(self) -> None:
        #: The aliases that have failed a task, and have not accepted a connection since.
        self._suspects: set[str] = set()
        #: Connecting can outlast a task's timeout, so the tasks share a probe in another thread.
        self._probes: dict[str, Future[str | None]] = {}
        self._lock = threading.Lock()
        self._warned_at = -math.inf

    @contextlib.contextmanager
    def guard(self, job: Job[Any]) -> Iterator[None]:
        """This middleware must enclose the application's, which may use the database too."""
        self._release_during_outage(job._attempt)
        try:
            yield
        except BaseException as error:
            self._record_failure(error)
            raise

    def _record_failure(self, error: BaseException) -> None:
        """It must run in the task's thread, because only its connections know which has failed."""
        causes = (cause for member in members_of(error) for cause in chain_of(member))
        if any(isinstance(cause, OperationalError | InterfaceError) for cause in causes):
            used = connections.all(initialized_only=True)
            self._suspects.update([one.alias for one in used if one.errors_occurred])

    def _release_during_outage(self, attempt: Attempt) -> None:
        pause = min(_PAUSE_SECONDS, (attempt.terms.get("timeout_seconds") or math.inf) / 4)
        for alias in self._suspects.copy():
            if (reason := self._why_unavailable(alias, pause)) is not None:
                self._warn(attempt.queue.label, alias, reason)
                attempt.aborted.wait(pause)
                raise Release(delay=_PAUSE_SECONDS)
            self._suspects.discard(alias)
            self._probes.pop(alias, None)
            attempt.require_running()

    def _why_unavailable(self, alias: str, seconds: float) -> str | None:
        own = connections[alias]
        # No wait would repair the transaction of a test, and a database that has reached its limit
        # of connections still serves the open ones.
        if own.in_atomic_block or (own.connection is not None and own.is_usable()):
            return None
        with self._lock:
            if (probe := self._probes.get(alias)) is None:
                probe = self._probes[alias] = with_own_connection(alias, _probe)
        if not wait([probe], seconds).done:
            return "an attempt to connect has no response yet"
        with self._lock:
            if self._probes.get(alias) is probe:
                self._probes.pop(alias, None)
        return probe.result()

    def _warn(self, queue: str, alias: str, reason: str) -> None:
        if _clock.monotonic() - self._warned_at >= _WARNING_INTERVAL_SECONDS:
            self._warned_at = _clock.monotonic()
            text = "The tasks of %s wait until database %s accepts connections: %s"
            log.warning(text, queue, alias, escaped(reason))


def _probe(connection: Any) -> str | None:
    """Returns why the database is unavailable, or None."""
    try:
        connection.cursor().close()
    except Error as error:
        return str(error).strip().partition("\n")[0]
    # A pool or a proxy may supply a connection although the database is down.
    return None if connection.is_usable() else "it does not answer queries"
