"""A handler that outlives its timeout ends only with its process, which also runs healthy jobs."""

import asyncio
import math
from collections.abc import Callable

from .._options import Fields
from .._worker.protocol import FromHandlers, HardLimit, timeout_message
from .handler_process import HandlerProcess
from .supervisor import Supervisor

#: A handler has this long to notice its timeout.
_MARGIN_SECONDS = 5
_CHECK_SECONDS = 1
#: A healthy job may block its process for this long, as in one call of C code.
_BLOCK_SECONDS = 30
#: A blocked process is stopped this long before the timeout of another job, which is then released.
_RESCUE_SECONDS = 5


class HardTimeouts:
    def __init__(
        self,
        supervisor: Supervisor,
        process: HandlerProcess,
        *,
        replace: Callable[[str, Fields], bool],
        stop: Callable[[], None],
    ) -> None:
        """`replace` gets a reason and the fields of its log line, and may refuse for now."""
        self._supervisor, self._process = supervisor, process
        self._replace, self._stop = replace, stop
        self._loop = asyncio.get_running_loop()
        self._timers: dict[str, asyncio.TimerHandle] = {}
        #: The jobs whose handlers are still running after the margin.
        self._overdue: dict[str, HardLimit] = {}
        self._next_check: asyncio.TimerHandle | None = None
        self._answered_at = 0.0
        self._is_replaced = False

    def on_message(self, message: FromHandlers) -> None:
        match message:
            case "start" | "restart", number, name, limit if limit is not None:
                self._forget(name)
                seconds = limit["timeout_seconds"] + _MARGIN_SECONDS
                timer = self._loop.call_later(seconds, self._at_limit, number, name, limit)
                self._timers[name] = timer
            case ("end", _, name, "done", _, _) | ("returned", _, name):
                self._forget(name)
            case "overrun", _, name if name in self._timers:
                # A job that started now could keep the process, and thus that handler, for hours.
                self._process.overrunning.add(name)

    def close(self) -> None:
        for timer in filter(None, (*self._timers.values(), self._next_check)):
            timer.cancel()

    def _forget(self, name: str) -> None:
        if (timer := self._timers.pop(name, None)) is not None:
            timer.cancel()
        self._overdue.pop(name, None)
        self._end_pause(name)

    def _end_pause(self, name: str) -> None:
        if name in self._process.overrunning:
            self._process.overrunning.remove(name)
            self._supervisor.wake(self._process)

    def _at_limit(self, number: int, name: str, limit: HardLimit) -> None:
        expired = self._timers.get(name)
        self._process.link.read()
        if self._timers.get(name) is not expired:
            return
        del self._timers[name]
        self._overdue[name] = limit
        message = timeout_message(limit["timeout_seconds"])
        self._supervisor.fail_job(self._process, number, name, message)
        if self._next_check is None:
            self._answered_at = self._loop.time()
            self._check()
        self._end_pause(name)

    def _check(self) -> None:
        process, self._next_check = self._process, None
        process.link.read()
        if (limit := next(iter(self._overdue.values()), None)) is None:
            return
        if not self._is_replaced:
            reason = (
                f"the handler of job {limit['log_fields']['job_address']} is still running after "
                f"its timeout of {limit['timeout_seconds']:g} seconds"
            )
            self._is_replaced = self._replace(reason, limit["log_fields"])
        now = self._loop.time()
        if process.is_responsive:
            self._answered_at = now
        elif now >= self._end_of_patience():
            return self._stop()
        process.is_responsive = False
        process.link.send(("ping", True))
        self._next_check = self._loop.call_later(_CHECK_SECONDS, self._check)

    def _end_of_patience(self) -> float:
        """Nothing shows which handler blocks a process, so the others get all the time they can."""
        others = self._supervisor.started_jobs(self._process)
        limits = (self._timers[name].when() for name in others if name in self._timers)
        rescue_at = min(limits, default=math.inf) - _MARGIN_SECONDS - _RESCUE_SECONDS
        latest = min(self._answered_at + _BLOCK_SECONDS, rescue_at) if others else 0
        return max(latest, self._answered_at + _CHECK_SECONDS)
