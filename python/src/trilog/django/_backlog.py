"""Reports tasks that wait in the outbox table, which the cluster and its alerts cannot see."""

import logging
import math
from typing import Any

from django.db import Error

from .. import _clock
from ..outbox._table import Table

log = logging.getLogger("trilog")

#: A row of this age is overdue, and each process checks a queue once in this time.
_OVERDUE_SECONDS = 60


class OutboxBacklog:
    def __init__(self) -> None:
        self._checked_at: dict[str, float] = {}

    def check(self, connection: Any, queue: str) -> None:
        """Is called after a commit, so that its query neither delays nor fails a transaction."""
        now = _clock.monotonic()
        # A test may run the callbacks of a commit inside its own transaction, and count queries.
        if connection.in_atomic_block:
            return
        if now - self._checked_at.get(queue, -math.inf) < _OVERDUE_SECONDS:
            return
        self._checked_at[queue] = now
        try:
            rows = Table(connection).oldest(queue, 1)
        except Error as error:
            log.warning("Cannot check the outbox table for overdue tasks: %s", error)
            return
        if rows and rows[0].age_seconds >= _OVERDUE_SECONDS:
            log.error(
                "Cannot run the tasks of queue %s: the oldest has waited in the outbox table for "
                "%d seconds, and tasks leave that table only while a worker runs. Start manage.py "
                "trilog_worker, or read its log if it is running already",
                queue,
                rows[0].age_seconds,
            )
