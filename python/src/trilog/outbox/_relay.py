"""The relay, which polls the outbox table for each of its queues in turn."""

import contextlib
import logging
import threading
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import Any, Self

from .. import _clock
from .._errors import TrilogError, invalid
from .._event import BaseEvent
from .._logs import enable_worker_log
from .._options import Duration, seconds_of
from .._queue import AddableQueue
from ._database import Database
from ._drivers import require_blocking
from ._mover import MAX_READ_AGE_SECONDS, Mover
from ._schema import DEFAULT_TABLE, checked_table

log = logging.getLogger("trilog")

_FIRST_BACKOFF_SECONDS = 0.5
_LONGEST_BACKOFF_SECONDS = 15
_STANDBY_POLL_SECONDS = 5
#: A row for another queue is reported at this age, by which a deployment has probably ended.
_STRAY_SECONDS = 60
#: An id must outlast the oldest read that may be sent, and the request that sends it.
MIN_UNIQUE_FOR_SECONDS = 2 * MAX_READ_AGE_SECONDS


@dataclass
class _Task:
    """One repeated piece of work. `step` returns whether another step should follow at once."""

    subject: str
    step: Callable[[], bool]
    interval_seconds: float
    due_at: float = 0
    failures: int = 0


class Relay:
    """Moves the committed rows of the outbox table to their queues, in a thread of its own.

    `connect` must return a new blocking connection or session, which the relay commits and closes.
    It is called again after any failure. Any number of relays may share a table. Failures are
    written to the logger `trilog`, and retried.
    """

    def __init__(
        self,
        connect: Callable[[], Any],
        queues: Iterable[AddableQueue[Any, Any] | BaseEvent[Any]],
        *,
        table: str = DEFAULT_TABLE,
        poll: Duration = 0.5,
        unique_for: Duration = 3_600,
    ) -> None:
        given = list(queues) if isinstance(queues, Iterable) else []
        require_blocking(connect)
        if not callable(connect) or hasattr(connect, "cursor"):
            raise invalid("start a relay", "pass a function that opens a connection")
        if not given or not all(isinstance(queue, AddableQueue | BaseEvent) for queue in given):
            raise invalid("start a relay", "pass a list of queues or events of a client")
        if (interval := seconds_of("poll", poll)) == 0:
            raise invalid("use option poll", "it is 0, and must be longer")
        if (unique_for := seconds_of("unique_for", unique_for)) < MIN_UNIQUE_FOR_SECONDS:
            reason = f"it is less than {MIN_UNIQUE_FOR_SECONDS} seconds"
            raise invalid("use option unique_for", reason)
        self._database = Database(connect, checked_table(table))
        self._movers = {
            queue.name: Mover(self._database, queue._definition, unique_for) for queue in given
        }
        self._tasks = [
            _Task(f"queue {name}", mover.move_batch, interval)
            for name, mover in self._movers.items()
        ]
        self._tasks.append(_Task("other queues", self._report_stray_rows, _STRAY_SECONDS))
        self._lock = threading.Lock()
        self._woken = threading.Event()
        self._is_stopping = False
        self._thread: threading.Thread | None = None
        #: For each thread that is inside a method, whether it must stop the relay when it leaves.
        self._callers: dict[int, bool] = {}

    def start(self) -> None:
        """Starts polling. In a server that forks, call it after the fork.

        It waits up to a second for the first connection, and raises if that is of the wrong kind.
        """
        if self._thread is not None:
            raise invalid("start the relay", "it is running already. Start each relay only once")
        self._is_stopping = False
        with self._deferring_stop():
            with self._lock:
                self._database.check_driver()
            enable_worker_log()
            self._thread = threading.Thread(target=self._repeat, name="trilog-relay", daemon=True)
            self._thread.start()

    def wake(self) -> None:
        """Reads the table now instead of at the next poll. Call it after a commit."""
        with self._deferring_stop():
            self._woken.set()

    def flush(self) -> int:
        """Moves all committed rows and returns their number, or raises. It needs no `start`."""
        count = 0
        with self._deferring_stop():
            for mover in self._movers.values():
                has_more = True
                while has_more:
                    with self._lock:
                        before = mover.moved_rows
                        has_more = mover.move_batch()
                        count += mover.moved_rows - before
        return count

    def stop(self) -> None:
        """Waits for the current batch, and closes the connections. Other rows stay in the table.

        If `connect` or a log handler calls it from one of the relay's threads, it returns at once.
        A signal handler that interrupts `flush` also returns at once, and the stop follows `flush`.
        """
        self._is_stopping = True
        if (caller := threading.get_ident()) in self._callers:
            self._callers[caller] = True
            return
        with self._deferring_stop():
            self._stop()

    @contextlib.contextmanager
    def _deferring_stop(self) -> Iterator[None]:
        """A signal handler runs in the thread that it interrupts, which may be holding a lock."""
        if (caller := threading.get_ident()) in self._callers:
            yield
            return
        try:
            self._callers[caller] = False
            yield
        finally:
            if self._callers.pop(caller, False):
                self.stop()

    def _stop(self) -> None:
        self._woken.set()
        thread = self._thread
        if self._database.is_caller or thread is threading.current_thread():
            return
        if thread is not None:
            thread.join()
        self._close()

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *exception: object) -> None:
        self.stop()

    def _close(self) -> None:
        with self._lock:
            self._database.close()
            for mover in self._movers.values():
                mover.close()
        self._thread = None

    def _repeat(self) -> None:
        while not self._is_stopping:
            pause = min(task.due_at for task in self._tasks) - _clock.monotonic()
            if self._sleep(max(0, pause)):
                self._woken.clear()
                # A backoff is kept, or a busy application would flood a failing server.
                for task in self._tasks[: len(self._movers)]:
                    task.due_at = task.due_at if task.failures else 0
            for task in self._tasks:
                if task.due_at <= _clock.monotonic() and not self._is_stopping:
                    pause = self._run(task)
                    task.due_at = _clock.monotonic() + pause
        self._close()

    def _sleep(self, seconds: float) -> bool:
        """Returns whether the relay was woken."""
        return self._woken.wait(seconds)

    def _run(self, task: _Task) -> float:
        """Runs one step, and returns the pause before the next."""
        try:
            with self._lock:
                has_more = task.step()
        except Exception as error:
            pause = _FIRST_BACKOFF_SECONDS * 2.0 ** min(task.failures, 10)
            task.failures += 1
            text = "The relay has failed for %s, and will try again. No row is lost. The cause: %s"
            log.warning(text, task.subject, error, exc_info=not isinstance(error, TrilogError))
            return max(task.interval_seconds, min(pause, _LONGEST_BACKOFF_SECONDS))
        task.failures = 0
        return 0 if has_more else task.interval_seconds

    def _report_stray_rows(self) -> bool:
        database, known = self._database, list(self._movers)
        if names := database.run("read", lambda table: table.stray_queues(known, _STRAY_SECONDS)):
            text = (
                "Table %s has old rows for queues that this relay does not have: %r. Add those "
                "queues to the relay, or correct the rows"
            )
            log.warning(text, database.table, names)
        return False


class StandbyRelay(Relay):
    """Moves the rows that a blocked relay leaves, and holds no connection between its polls."""

    def __init__(
        self, connect: Callable[[], Any], queues: Iterable[AddableQueue[Any, Any] | BaseEvent[Any]]
    ) -> None:
        super().__init__(connect, queues, poll=_STANDBY_POLL_SECONDS)

    def _sleep(self, seconds: float) -> bool:
        # The queues of one poll become due moments apart, and share a connection.
        if seconds > _STANDBY_POLL_SECONDS / 10:
            with self._lock:
                self._database.close()
        return super()._sleep(seconds)

    def _report_stray_rows(self) -> bool:
        """The other relay reports them."""
        return False
