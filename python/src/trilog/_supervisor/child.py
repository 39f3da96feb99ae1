"""One handler process of the worker command, from its start until its process group has ended."""

import asyncio
import contextlib
import dataclasses
import fcntl
import logging
import math
import os
import signal
from collections.abc import Callable

from .. import _clock
from .._errors import TrilogError
from .._options import Fields
from .._worker import trilog_launcher
from .._worker.interpreter import start_interpreter
from .._worker.protocol import FromHandlers
from .._worker.trilog_launcher import Setup
from .hard_timeouts import HardTimeouts
from .supervisor import Supervisor

#: The time between the request to exit and the kill, in which `atexit` functions can flush.
_EXIT_SECONDS = 2

#: The code of a handler process, which imports the package only after the launcher has run.
_CODE = f"""sys.path.append({os.path.dirname(trilog_launcher.__file__)!r})
from trilog_launcher import launch
sys.path.pop()
if not launch(setup):
    from trilog._worker.process import main
    main(setup)"""


class Child:
    def __init__(
        self,
        supervisor: Supervisor,
        setup: Setup,
        index: int,
        on_change: Callable[[], None],
        has_room: Callable[[], bool],
    ) -> None:
        """`index` counts from 0, and a replacement has that of the process that it replaces."""
        self._supervisor = supervisor
        self._on_change, self._has_room = on_change, has_room
        self._loop = asyncio.get_running_loop()
        self._timers: dict[str, asyncio.TimerHandle] = {}
        self.is_exiting = False
        self.index = index
        #: The time at which it had imported the application.
        self.loaded_at: float | None = None
        #: The signals for which the application has installed handlers.
        self.handled_signals: list[int] = []
        #: The reason for which it could not load its queues.
        self.refusal: TrilogError | None = None
        lifeline, self._lifeline = os.pipe()
        try:
            self._popen, connection = start_interpreter(
                f"Handler process {index} of a trilog worker.",
                _CODE,
                dataclasses.asdict(setup),
                inherited=[lifeline],
                env={**os.environ, "TRILOG_WORKER_PROCESS": str(index)},
                # Ctrl-C must reach neither the process nor the programs that its handlers run.
                start_new_session=True,
            )
            _kill_group_at_close(lifeline, self._popen.pid)
        except BaseException:
            os.close(self._lifeline)
            raise
        finally:
            os.close(lifeline)
        self.pid = self._popen.pid
        self.process = supervisor.connect(connection, self._on_message)
        self._hard_timeouts = HardTimeouts(
            supervisor, self.process, replace=self._replace, stop=lambda: self.stop(0)
        )

    def stop(self, grace_seconds: float) -> None:
        """Gives the process no more jobs, and ends it when its jobs or the grace period end."""
        self.process.is_retired = True
        if self.loaded_at is None:
            self.is_exiting = True
            return self._kill()
        if grace_seconds > 0:
            self.process.link.send(("stop", math.inf))
            self._set_timer("drain", grace_seconds / 2, lambda: self.process.link.send(("drain",)))
            return self._set_timer("grace", grace_seconds, lambda: self.stop(0))
        self.process.is_being_killed = True
        self.process.link.send(("stop", 0))
        self._await_exit()

    def after_exit(self, wait_status: int) -> str | None:
        """Settles the jobs of the ended process, and returns how it has died unless it was to."""
        self._popen.returncode = status = os.waitstatus_to_exitcode(wait_status)
        # The programs that its handlers have started must not continue jobs that go back.
        self._kill()
        self.process.link.read()
        self.process.link.close()
        os.close(self._lifeline)
        self._hard_timeouts.close()
        for timer in self._timers.values():
            timer.cancel()
        death = None if self.is_exiting else _cause_of(status)
        self._supervisor.detach(
            self.process, death and f"The process of the worker has died {death}"
        )
        self._supervisor.log.remove(self.process)
        return death

    def _on_message(self, message: FromHandlers) -> None:
        self._hard_timeouts.on_message(message)
        match message:
            case "hello", _:
                self.loaded_at = _clock.monotonic()
            case "signals", numbers:
                self.handled_signals = numbers
                self._on_change()
            case "refused", code, text:
                self.refusal = TrilogError(code, text)
            case "retire", reason:
                self._retire(logging.INFO, reason)
            case ("finished",):
                self._await_exit()

    def _replace(self, reason: str, fields: Fields) -> bool:
        """Without room for a replacement, the worker would run no job until an old process ends."""
        if not self.process.is_retired and not self._has_room():
            return False
        if not self.is_exiting:
            self._retire(logging.ERROR, reason, fields)
        return True

    def _retire(self, level: int, reason: str, fields: Fields | None = None) -> None:
        self.process.is_retired = True
        self.process.link.send(("retire",))
        text = f"Handler process {self.pid} is replaced, because {reason}"
        self._supervisor.log.write(level, text, fields)
        self._on_change()

    def _await_exit(self) -> None:
        if not self.is_exiting:
            self.is_exiting = True
            self._set_timer("exit", _EXIT_SECONDS, self._kill)

    def _set_timer(self, name: str, seconds: float, callback: Callable[[], None]) -> None:
        if name in self._timers:
            self._timers[name].cancel()
        self._timers[name] = self._loop.call_later(seconds, callback)

    def _kill(self) -> None:
        # macOS refuses to signal a group that has only zombies.
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(self.pid, signal.SIGKILL)


def _kill_group_at_close(pipe: int, group: int) -> None:
    """Makes Linux kill a process group when the pipe's writer dies.

    A process also ends itself when its supervisor has died, but not while C code holds the lock.
    """
    if set_signal := getattr(fcntl, "F_SETSIG", None):
        with contextlib.suppress(OSError):
            fcntl.fcntl(pipe, set_signal, signal.SIGKILL)
            fcntl.fcntl(pipe, fcntl.F_SETOWN, -group)
            fcntl.fcntl(pipe, fcntl.F_SETFL, os.O_ASYNC)


def _cause_of(status: int) -> str:
    if status >= 0:
        return f"with exit status {status}"
    try:
        return f"of {signal.Signals(-status).name}"
    except ValueError:
        return f"of signal {-status}"
