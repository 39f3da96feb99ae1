"""Calls the functions `on_error` and `on_dead` of one queue."""

import asyncio
import inspect
import logging
import threading
from collections import deque
from collections.abc import Awaitable, Callable
from typing import Any, NamedTuple

from .._attempt import Attempt
from .._definition import Definition
from .._errors import TrilogError
from .._job import BaseJob
from .._logs import running_attempt
from .._options import Fields
from .context import ApplicationContext
from .outcomes import input_of
from .protocol import may_fail
from .thread_end import start_application_thread

log = logging.getLogger("trilog")

#: Each waiting call keeps its job in memory.
_MAX_WAITING_CALLS = 10_000


class _Ending(NamedTuple):
    """The attempt forgets its failure and its job once it is reported."""

    attempt: Attempt
    job: BaseJob[Any]
    failure: BaseException | None


class Hooks:
    """The calls run in order in one thread, so that they delay neither jobs nor supervision."""

    def __init__(
        self,
        queue: Definition,
        context: ApplicationContext,
        loop: asyncio.AbstractEventLoop | None,
        on_idle: Callable[[], None],
    ) -> None:
        self._on_idle = on_idle
        self._functions = queue.hooks
        self._context = context
        self._loop = loop
        self._lock = threading.Lock()
        self._calls: deque[tuple[str, BaseException, _Ending]] = deque()
        #: The attempts that the cluster's response may declare dead or failed.
        self._unconfirmed: dict[str, _Ending] = {}
        self.is_idle = True

    @property
    def is_unconfirmed(self) -> bool:
        return bool(self._unconfirmed)

    def before_report(self, attempt: Attempt, route: str | None, fields: Fields) -> None:
        if self._functions and may_fail(route, fields):
            ending = _Ending(attempt, attempt.view or BaseJob(attempt, None), attempt.failure)
            self._unconfirmed[attempt.name] = ending
            if ending.failure is not None:
                self._add("on_error", ending.failure, ending)

    def after_report(self, result: Fields) -> None:
        if (ending := self._unconfirmed.get(result["job"])) is None:
            return
        error = ending.failure
        if error is None and result["status"] == "failure":
            error = TrilogError(result["code"], result["message"])
            self._add("on_error", error, ending)
        # A late report may find the job dead after a later attempt.
        if error is not None and result.get("dead_after_attempt") == ending.attempt.number:
            self._add("on_dead", error, ending)
        del self._unconfirmed[result["job"]]
        self._on_idle()

    def add_death(self, attempt: Attempt, message: str) -> None:
        """The attempt has ended in another process, which could not call `on_dead`."""
        try:
            data = input_of(attempt)
        except Exception:
            data = None
        ending = _Ending(attempt, BaseJob(attempt, data), None)
        self._add("on_dead", RuntimeError(message), ending)

    def _add(self, name: str, error: BaseException, ending: _Ending) -> None:
        if name not in self._functions:
            return
        with self._lock:
            is_full = len(self._calls) >= _MAX_WAITING_CALLS
            if not is_full:
                self._calls.append((name, error, ending))
            if self.is_idle:
                self.is_idle = False
                start_application_thread("trilog-hooks", self._serve)
        if is_full:
            reason = f"{_MAX_WAITING_CALLS:,} earlier calls are waiting. Make that function faster"
            log.error("Cannot run %s for job %s: %s", name, ending.job.address, reason)

    def _serve(self) -> None:
        while True:
            with self._lock:
                self.is_idle = not self._calls
                if self.is_idle:
                    return self._on_idle()
                call = self._calls.popleft()
            self._context.copy().run(self._call, *call)

    def _call(self, name: str, error: BaseException, ending: _Ending) -> None:
        running_attempt.set(ending.attempt)
        try:
            returned = self._functions[name](error, ending.job)
            if not inspect.isawaitable(returned):
                return
            if self._loop is None:
                asyncio.run(_awaited(returned))
            else:
                asyncio.run_coroutine_threadsafe(_awaited(returned), self._loop).result()
        except BaseException:
            log.exception("Cannot run %s for job %s", name, ending.job.address)


async def _awaited(awaitable: Awaitable[object]) -> None:
    await awaitable
