"""Keeps the tasks of a queue from failing one after another while their database is down."""

import logging
import math
import time

from django.db import Error, InterfaceError, OperationalError, connections

from .._attempt import Attempt
from .._errors import Release
from .._logs import escaped
from .._verdicts import members_of

log = logging.getLogger("trilog")

#: A task keeps its slot this long, or the worker would release its whole backlog again and again.
_PAUSE_SECONDS = 0.5
_WARNING_INTERVAL_SECONDS = 60


class DatabaseOutages:
    """The threads of one queue share this object."""

    def __init__(self) -> None:
        #: The aliases that have failed a task, and have not accepted a connection since.
        self._suspects: set[str] = set()
        self._warned_at = -math.inf

    def record_failure(self, error: BaseException) -> None:
        """It must run in the task's thread, because only its connections know which has failed."""
        if any(map(_may_be_connection_error, members_of(error))):
            used = connections.all(initialized_only=True)
            self._suspects.update([one.alias for one in used if one.errors_occurred])

    def release_during_outage(self, attempt: Attempt) -> None:
        for alias in self._suspects.copy():
            if (reason := _why_unavailable(alias)) is not None:
                self._warn(attempt.queue.label, alias, reason)
                timeout = attempt.terms.get("timeout_seconds") or math.inf
                attempt.aborted.wait(min(_PAUSE_SECONDS, timeout / 4))
                raise Release(delay=_PAUSE_SECONDS)
            self._suspects.discard(alias)
            # Connecting may have taken longer than the task's timeout.
            attempt.require_running()

    def _warn(self, queue: str, alias: str, reason: str) -> None:
        if time.monotonic() - self._warned_at >= _WARNING_INTERVAL_SECONDS:
            self._warned_at = time.monotonic()
            text = "The tasks of %s wait until database %s accepts connections: %s"
            log.warning(text, queue, alias, escaped(reason))


def _may_be_connection_error(error: BaseException | None) -> bool:
    """The task may have wrapped it in an exception of its own."""
    seen = set()
    while error is not None and id(error) not in seen:
        if isinstance(error, OperationalError | InterfaceError):
            return True
        seen.add(id(error))
        error = error.__cause__ or error.__context__
    return False


def _why_unavailable(alias: str) -> str | None:
    connection = connections[alias]
    # A test may run the task inside its own transaction, which no wait would repair.
    if connection.in_atomic_block:
        return None
    try:
        connection.cursor().close()
        # A pool or a proxy may supply a connection although the database is down.
        if connection.is_usable():
            return None
        connection.close()
    except Error as error:
        return str(error).strip().partition("\n")[0]
    return "it does not answer queries"
