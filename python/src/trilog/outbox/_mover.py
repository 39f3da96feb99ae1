"""Turns the outbox table's rows for one queue into jobs, and deletes the rows."""

import dataclasses
import json
import logging
import math
from collections.abc import Callable

from .. import _clock
from .._batches import MAX_BATCH, batches
from .._definition import Definition
from .._errors import TrilogError, invalid
from .._event import EventDefinition
from .._json import UnresolvedTypeError, convert
from .._logs import escaped
from .._options import Fields
from .._requests import Request
from .._transport import Transport
from ._database import Database
from ._rows import Row, job_id_of, message_of_row

log = logging.getLogger("trilog")

#: A row that was read longer ago may have been sent by another relay, and forgotten by the queue.
MAX_READ_AGE_SECONDS = 30
#: The other queues of the relay wait while a request is repeated.
_REQUEST_SECONDS = 5
_BATCH_CHARACTERS = 1_000_000
_CAUSED_BY_ROW = ("invalid_argument", "malformed", "message_too_large")
#: With these codes, a job is unknown or can never be looked up by this relay.
_FINAL_LOOKUP_CODES = ("no_such_job", "no_such_group", "not_authorized")

_Job = tuple[Row, Fields]
_Stopwatch = Callable[[], float]


class Mover:
    def __init__(self, database: Database, queue: Definition, unique_for_seconds: float) -> None:
        self._database = database
        self._queue = queue
        self._unique_for_seconds = unique_for_seconds
        connection = dataclasses.replace(
            queue.connection, timeout=_REQUEST_SECONDS, is_patient=True
        )
        self._transport = Transport(connection)
        #: The rows that have become jobs and have not been seen to disappear. They are never sent
        #: again, since their deletion may fail for longer than the queue remembers their ids.
        self._sent: set[str] = set()
        self._needs_deletion = False
        #: The number of rows that have become jobs and have been deleted.
        self.moved_rows = 0
        #: The age of the last batch, if that was complete and none of its rows had a job already.
        self._age_of_new_batch: _Stopwatch = lambda: math.inf

    def move_batch(self) -> bool:
        """Moves the oldest rows, and returns whether more may be waiting."""
        self._delete_sent()
        age_of_read = _stopwatch()
        rows = self._database.run("read", lambda table: table.oldest(self._queue.name, MAX_BATCH))
        if any(row.id in self._sent for row in rows):
            self._needs_deletion = True
            reason = (
                "they are still there after their deletion. Check the permissions of the "
                "relay's database user"
            )
            raise invalid(f"delete rows of table {self._database.table}", reason)
        self._sent.clear()
        if not rows:
            return False
        try:
            self._find_earlier_jobs(rows)
            unsent = [row for row in rows if row.id not in self._sent]
            jobs = self._valid_jobs(unsent)
            for batch in batches(jobs, lambda job: len(str(job[1])), _BATCH_CHARACTERS):
                self._send(batch, age_of_read)
            if len(unsent) == len(rows):
                self._age_of_new_batch = age_of_read
        finally:
            self._needs_deletion = bool(self._sent)
            self._delete_sent()
        return len(rows) == MAX_BATCH

    def close(self) -> None:
        self._transport.close()

    def _delete_sent(self) -> None:
        if self._needs_deletion:
            ids = list(self._sent)
            self._database.run("delete rows of", lambda table: table.delete(ids))
            self.moved_rows += len(ids)
        self._needs_deletion = False

    def _find_earlier_jobs(self, rows: list[Row]) -> None:
        """Counts the old rows as sent whose jobs the queue still knows.

        It knows them for longer than it drops their repetitions. Such rows are the oldest, so the
        rest of a backlog needs no lookups.
        """
        follows_new_rows = self._age_of_new_batch() < MAX_READ_AGE_SECONDS
        self._age_of_new_batch = lambda: math.inf
        # An event has no work group that could know its jobs.
        is_event = isinstance(self._queue, EventDefinition)
        for row in [] if follows_new_rows or is_event else rows:
            if row.age_seconds <= MAX_READ_AGE_SECONDS:
                continue
            try:
                self._read("job", id=job_id_of(row.id))
            except TrilogError as error:
                if error.code in _FINAL_LOOKUP_CODES:
                    continue
                # A queue with a very long backlog cannot tell, and its rows must not wait for that.
                if self._read()["counts"]["unscanned"] == 0:
                    raise
                return
            self._sent.add(row.id)

    def _read(self, *path: str, **fields: str) -> Fields:
        return self._transport.send(Request("GET", self._queue.group_path(*path), fields or None))

    def _valid_jobs(self, rows: list[Row]) -> list[_Job]:
        jobs = []
        for row in rows:
            try:
                message = message_of_row(row, self._unique_for_seconds)
                self._queue.require_effective(message)
                self._validate(row)
            except TrilogError as error:
                self._mark_invalid(row, error)
            else:
                jobs.append((row, message))
        return jobs

    def _validate(self, row: Row) -> None:
        """A validator that fails may depend on a service, which says nothing about the row."""
        if self._queue.input is None:
            return
        try:
            convert(self._queue.input, json.loads(row.data or "null"), "add the row")
        except Exception as error:
            if isinstance(error, TrilogError) and not isinstance(error, UnresolvedTypeError):
                raise
            text = "Cannot validate row %s for queue %s: %s. The worker validates its job again"
            log.warning(text, row.id, self._queue.name, escaped(str(error)))

    def _send(self, jobs: list[_Job], age_of_read: _Stopwatch) -> None:
        # This is a separate call, so that invalid settings of the queue are not blamed on a row.
        self._transport.run(self._queue.create())
        try:
            self._post([message for _, message in jobs], age_of_read)
        except TrilogError as error:
            for (row, _), result in zip(jobs, error.response.get("results", []), strict=False):
                if result["status"] == "success":
                    self._sent.add(row.id)
            if error.code == "no_such_topic":
                self._queue.reset()
            if error.code not in _CAUSED_BY_ROW:
                raise
            # Bisection finds the invalid rows, and sends the others in order.
            unsent = [job for job in jobs if job[0].id not in self._sent]
            if len(jobs) == 1:
                return self._mark_invalid(jobs[0][0], error)
            for half in filter(None, (unsent[: len(unsent) // 2], unsent[len(unsent) // 2 :])):
                self._send(half, age_of_read)
        else:
            self._sent.update(row.id for row, _ in jobs)

    def _post(self, messages: list[Fields], age_of_read: _Stopwatch) -> None:
        def is_obsolete() -> bool:
            return age_of_read() > MAX_READ_AGE_SECONDS

        if is_obsolete():
            reason = (
                f"they were read more than {MAX_READ_AGE_SECONDS} seconds ago, so another "
                "relay may have sent them meanwhile. This relay reads the table again, and "
                "loses no row"
            )
            raise TrilogError("unavailable", f"Cannot send the rows: {reason}")
        path, fields = self._queue.topic_path("messages"), {"messages": messages}
        # Another relay may have sent the same rows.
        request = Request(
            "POST", path, fields, is_obsolete=is_obsolete, kind="addition", is_retry=True
        )
        self._transport.send(request)

    def _mark_invalid(self, row: Row, error: TrilogError) -> None:
        reason = "".join(one if one.isprintable() else repr(one)[1:-1] for one in str(error))
        action = "mark an invalid row of"
        if self._database.run(action, lambda table: table.mark_invalid(row.id, reason)):
            text = (
                "Cannot relay row %s of table %s to queue %s: %s. "
                "Correct the row and set its column error to NULL, or delete the row"
            )
            log.error(text, row.id, self._database.table, self._queue.name, reason)


def _stopwatch() -> _Stopwatch:
    """Both clocks are read, because the monotonic one stops while the machine is suspended."""
    monotonic, wall = _clock.monotonic(), _clock.wall()
    return lambda: max(_clock.monotonic() - monotonic, _clock.wall() - wall)
