"""The program of the supervisor that a `Worker` starts. Its parent is its only handler process."""

import asyncio
import os
import socket
import sys

from .. import _clock
from .._errors import TrilogError
from .._worker.interpreter import read_setup
from .._worker.options import WorkerOptions
from .._worker.protocol import FromHandlers
from .._worker.stop import LAST_POLL_SECONDS
from .supervisor import Supervisor
from .wakeup import Wakeup

_PARENT_CHECK_SECONDS = 1
_WRITE_SECONDS = 0.01
_CRASH = "The process of the worker has died"


def main(text: str) -> None:
    setup, descriptor = read_setup(text)
    options, connection = WorkerOptions(**setup["options"]), socket.socket(fileno=descriptor)
    # The default event loop of Windows has no `add_reader`.
    asyncio.SelectorEventLoop().run_until_complete(_serve(options, setup["parent"], connection))
    # The worker waits for this exit, and an ordinary one would wait for any lookup of a name.
    os._exit(0)


async def _serve(options: WorkerOptions, parent: int, connection: socket.socket) -> None:
    await _Embedded(options, parent, connection).run()


class _Embedded:
    def __init__(self, options: WorkerOptions, parent: int, connection: socket.socket) -> None:
        self._parent = parent
        self._supervisor = Supervisor(options, self._on_failure)
        self._process = self._supervisor.connect(connection, self._on_message)
        self._has_finished = False
        self._is_closed = False
        self._wakeup = Wakeup()

    async def run(self) -> None:
        self._supervisor.record_signals()
        while not self._has_finished and self._is_parent_alive():
            self._wakeup.set_within(_PARENT_CHECK_SECONDS)
            await self._wakeup.wait()
        self._process.link.read()
        # An application may exit without waiting for the worker that it has stopped.
        has_crashed = not self._has_finished and not self._process.is_retired
        self._stop(_clock.monotonic() + LAST_POLL_SECONDS)
        self._supervisor.detach(self._process, _CRASH if has_crashed else None)
        await self._supervisor.finish()
        while self._process.link.has_unsent and self._is_parent_alive():  # noqa: ASYNC110
            await asyncio.sleep(_WRITE_SECONDS)
        self._process.link.close()

    def _is_parent_alive(self) -> bool:
        """A process that C code in a handler has forked keeps the socket open after a crash.

        Windows cannot fork, and its virtual environments put a launcher between the processes.
        """
        return not self._is_closed and (sys.platform == "win32" or os.getppid() == self._parent)

    def _on_message(self, message: FromHandlers) -> None:
        match message:
            case "stop", abandon_polls_at:
                self._stop(abandon_polls_at)
            case ("finished",):
                self._has_finished = True
                self._wakeup.set()
            case ("closed",):
                self._is_closed = True
                self._wakeup.set()

    def _stop(self, abandon_polls_at: float) -> None:
        self._process.is_retired = True
        self._supervisor.stop(abandon_polls_at)

    def _on_failure(self, error: TrilogError) -> None:
        self._process.link.send(("failed", error.code, str(error)))
