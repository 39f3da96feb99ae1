"""The relay's own connection to the database, which it replaces after any failure."""

import contextlib
import inspect
import queue
import threading
from collections.abc import Callable
from concurrent.futures import Future, wait
from typing import Any

from .._errors import TrilogError
from .._requests import T
from ._table import Table

_TIMEOUT_SECONDS = 30
_TIMEOUT_ADVICE = "Check the database, and whether another transaction has locked the table"
#: An asynchronous driver returns its object at once, without waiting for the database.
_CHECK_SECONDS = 1
#: While a lock blocks the table, each further attempt would occupy another connection.
_MAX_CONNECTIONS = 3

_Calls = queue.SimpleQueue[tuple[Callable[[Table], Any], Future[Any]] | None]


class Database:
    """Each connection has its own thread, because no blocking driver can be interrupted.

    SQLite and Django also tie a connection to the thread that has opened it.
    """

    def __init__(self, connect: Callable[[], Any], table: str) -> None:
        self._connect = connect
        self.table = table
        #: The timeout of a semaphore would read a clock that a test can freeze.
        self._permits: queue.SimpleQueue[None] = queue.SimpleQueue()
        for _ in range(_MAX_CONNECTIONS):
            self._permits.put(None)
        self._calls: _Calls | None = None
        self._own_threads = threading.local()

    @property
    def is_caller(self) -> bool:
        """Whether the caller runs in a connection's thread, as `connect` does."""
        return hasattr(self._own_threads, "is_marked")

    def run(self, action: str, statement: Callable[[Table], T]) -> T:
        """Runs a statement in a transaction of its own. One thread at a time may call it."""
        prefix = f"Cannot {action} table {self.table}"
        if (outcome := self._submit(statement)) is None:
            reason = "the database has still not responded to earlier statements"
            raise TrilogError("deadline_exceeded", f"{prefix}: {reason}. {_TIMEOUT_ADVICE}")
        if not wait([outcome], _TIMEOUT_SECONDS).done:
            self.close()
            reason = f"the database has not responded within {_TIMEOUT_SECONDS} seconds"
            raise TrilogError("deadline_exceeded", f"{prefix}: {reason}. {_TIMEOUT_ADVICE}")
        if (error := outcome.exception()) is None:
            return outcome.result()
        self.close()
        if isinstance(error, TrilogError):
            raise error
        reason = str(error).strip().partition("\n")[0] or type(error).__name__
        raise TrilogError("unavailable", f"{prefix}: {reason}") from error

    def check_driver(self) -> None:
        """Raises if the connection is of a kind that can never work, but not during an outage."""
        outcome = self._submit(lambda _: None)
        if outcome and wait([outcome], _CHECK_SECONDS).done and (error := outcome.exception()):
            self.close()
            if isinstance(error, TrilogError) and error.code == "invalid_argument":
                raise error

    def close(self) -> None:
        if self._calls is not None:
            self._calls.put(None)
        self._calls = None

    def _submit(self, statement: Callable[[Table], T]) -> Future[T] | None:
        """Returns None if no further connection may be opened."""
        if self._calls is None:
            try:
                self._permits.get(timeout=1)
            except queue.Empty:
                return None
            self._calls = calls = _Calls()
            name = "trilog-relay-database"
            threading.Thread(target=self._serve, args=(calls,), name=name, daemon=True).start()
        outcome: Future[T] = Future()
        self._calls.put((statement, outcome))
        return outcome

    def _serve(self, calls: _Calls) -> None:
        self._own_threads.is_marked = True
        connection = None
        while call := calls.get():
            statement, outcome = call
            try:
                if connection is None:
                    connection = self._connect()
                result = statement(Table(connection, self.table))
                # Even a read must end its transaction, or it could keep an old snapshot or a lock.
                connection.commit()
            except Exception as error:
                outcome.set_exception(error)
            else:
                outcome.set_result(result)
        if connection is not None:
            # The connection may be broken, which the operation has reported.
            with contextlib.suppress(Exception):
                # Python would warn of the coroutine of a connection that was refused.
                if inspect.iscoroutine(closing := connection.close()):
                    closing.close()
        self._permits.put(None)
