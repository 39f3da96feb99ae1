"""Keeps the handler processes of the worker command running, until it stops."""

import asyncio
import contextlib
import logging
import os
import signal

from .. import _clock
from .._errors import TrilogError
from .._worker.options import WorkerOptions, grace_seconds_of
from .._worker.stop import Stop
from .._worker.trilog_launcher import Setup
from .child import Child
from .supervisor import Supervisor
from .wakeup import Wakeup

#: The first restart follows at once. The delay of the later ones doubles from the first of these.
_SHORTEST_BACKOFF_SECONDS = 0.1
_LONGEST_BACKOFF_SECONDS = 5
#: The death of a process that has worked for this long starts a new series.
_STABLE_SECONDS = 10


class LoadError(TrilogError):
    """The application has refused the arguments of the command, or declares its queues wrongly."""


class Pool:
    """It handles the signals of this process, and reaps all its children."""

    def __init__(self, options: WorkerOptions, setup: Setup) -> None:
        self._options = options
        self._setup = setup
        self._supervisor = Supervisor(options, lambda _: self._stop_within(0))
        self._log = self._supervisor.log
        self._children: dict[int, Child] = {}
        self._stop = Stop()
        self._wakeup = Wakeup()
        self._has_loaded = False
        self._deaths = 0
        self._may_start_at = 0.0
        self._awaits_change = False
        self._forwarded: set[int] = set()

    async def run(self) -> TrilogError | None:
        """Returns after a stop, with the error that has caused it."""
        loop = asyncio.get_running_loop()
        loop.add_signal_handler(signal.SIGCHLD, self._wakeup.set)
        for number in (signal.SIGINT, signal.SIGTERM):
            loop.add_signal_handler(number, self._on_signal)
        # The loop learns of a signal through its wakeup descriptor, whichever handler is installed.
        self._supervisor.record_signals()
        while True:
            self._reap()
            self._start_missing()
            self._forward_signals()
            if self._stop.is_requested and not self._children:
                break
            await self._wakeup.wait()
        await self._supervisor.finish()
        self._log.write_locally()
        return self._supervisor.failure

    def reload(self, path: str) -> None:
        if self._stop.is_requested:
            return
        for child in self._children.values():
            child.stop(0)
        self._log.write(logging.INFO, f"The worker reloads, because {path} has changed")
        self._deaths, self._may_start_at, self._awaits_change = 0, 0, False
        self._wakeup.set()

    def fail(self, error: BaseException) -> None:
        self._supervisor.fail(error)

    def _on_signal(self) -> None:
        self._stop_within(0 if self._stop.is_requested else grace_seconds_of(self._options.grace))

    def _forward_signals(self) -> None:
        """A signal such as SIGHUP keeps its default effect unless the application handles it."""
        handled = {number for one in self._children.values() for number in one.handled_signals}
        for number in handled - self._forwarded:
            asyncio.get_running_loop().add_signal_handler(number, self._forward, number)
        self._forwarded |= handled

    def _forward(self, number: int) -> None:
        for child in self._children.values():
            if number in child.handled_signals:
                os.kill(child.pid, number)

    def _stop_within(self, grace_seconds: float) -> None:
        self._stop.request(grace_seconds)
        # The record must reach a process before the request that lets it exit.
        self._supervisor.stop(self._stop.abandon_polls_at)
        for child in self._children.values():
            child.stop(grace_seconds)
        self._wakeup.set()

    def _start_missing(self) -> None:
        if self._stop.is_requested or self._awaits_change:
            return
        if (delay := self._may_start_at - _clock.monotonic()) > 0:
            return self._wakeup.set_within(delay)
        # An import that fails for a port that an old process holds would wait for another change.
        if self._options.reload and any(one.is_exiting for one in self._children.values()):
            return
        count = self._options.processes
        serving = {one.index for one in self._children.values() if not one.process.is_retired}
        missing = [index for index in range(count) if index not in serving]
        # Retired processes keep their memory until their jobs have ended.
        for index in missing[: 2 * count - len(self._children)]:
            try:
                child = Child(
                    self._supervisor, self._setup, index, self._wakeup.set, self._has_room
                )
            except (TrilogError, OSError) as error:
                return self._after_failed_load(TrilogError("unavailable", str(error)))
            self._children[child.pid] = child

    def _has_room(self) -> bool:
        """Whether the replacement of a serving process could start at once."""
        retired = sum(one.process.is_retired for one in self._children.values())
        return retired < self._options.processes

    def _reap(self) -> None:
        """As the first process of a container, the command also inherits handlers' orphans."""
        with contextlib.suppress(ChildProcessError):
            while (ended := os.waitpid(-1, os.WNOHANG))[0]:
                if child := self._children.pop(ended[0], None):
                    self._after_exit(child, child.after_exit(ended[1]))

    def _after_exit(self, child: Child, death: str | None) -> None:
        self._has_loaded |= child.loaded_at is not None
        if death is None:
            return
        if child.loaded_at is not None:
            self._log.write(logging.ERROR, f"Handler process {child.pid} has died {death}")
            if _clock.monotonic() - child.loaded_at >= _STABLE_SECONDS:
                self._deaths = 0
            self._back_off()
        elif child.refusal is not None:
            self._after_failed_load(LoadError(child.refusal.code, str(child.refusal)))
        else:
            reason = f"its process has ended {death}"
            self._after_failed_load(
                TrilogError("internal", f"Cannot load the application: {reason}")
            )

    def _after_failed_load(self, error: TrilogError) -> None:
        has_loaded = self._has_loaded or any(one.loaded_at for one in self._children.values())
        if self._options.reload:
            if not self._awaits_change:
                self._log.write(logging.ERROR, f"{error}. The worker waits for a change")
            self._awaits_change = True
        elif has_loaded:
            self._log.write(logging.ERROR, str(error))
            self._back_off()
        else:
            self.fail(error)
        self._log.write_locally()

    def _back_off(self) -> None:
        if self._deaths > 0:
            delay = _SHORTEST_BACKOFF_SECONDS * 2 ** min(self._deaths - 1, 10)
            self._may_start_at = _clock.monotonic() + min(delay, _LONGEST_BACKOFF_SECONDS)
        self._deaths += 1
        self._wakeup.set()
