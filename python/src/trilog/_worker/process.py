"""The program of a handler process that the worker command has started."""

import asyncio
import atexit
import contextlib
import os
import pkgutil
import signal
import socket
import sys
import threading

from .. import _clock
from .._errors import TrilogError
from .._logs import log_to_stderr
from .channel import Channel
from .host import Host
from .interpreter import read_setup
from .options import WorkerOptions
from .own_loop import run_in_own_loop
from .protocol import Plan
from .stop_signals import flush_streams, replaced_handlers
from .threads import HandlerExecutor, in_thread
from .trilog_launcher import Setup

#: The supervisor kills a process two seconds after its last job or after the grace period. The
#: application's threads get this part of that time, and the `atexit` functions get the rest.
_THREADS_SECONDS = 1.2


def main(text: str) -> None:
    fields, descriptor = read_setup(text)
    setup = Setup.of(fields)
    try:
        queues = pkgutil.resolve_name(setup.loader)(*setup.arguments)
        log_to_stderr()
        host = Host([queue._definition for queue in queues], WorkerOptions(**setup.options))
        plans = host.plans()
    except TrilogError as error:
        Channel(socket.socket(fileno=descriptor)).send(("refused", error.code, str(error)))
        sys.exit(2)
    # The application may have replaced sockets and locks with those of gevent.
    channel = Channel(socket.socket(fileno=descriptor))
    own_signals = signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2
    channel.send(("signals", [int(one) for one in own_signals if callable(signal.getsignal(one))]))
    _leave_signals_to_supervisor()
    if host.needs_event_loop:
        run_in_own_loop(_serve_beside_loop(host, channel, plans), (SystemExit, KeyboardInterrupt))
    else:
        _serve(host, channel, plans, None)


def _leave_signals_to_supervisor() -> None:
    """systemd may signal every process. The programs of a handler would inherit `SIG_IGN`."""
    for number in signal.SIGINT, signal.SIGTERM:
        replaced_handlers[number] = signal.signal(number, lambda *_: None)


async def _serve_beside_loop(host: Host, channel: Channel, plans: list[Plan]) -> None:
    loop = asyncio.get_running_loop()
    loop.set_default_executor(HandlerExecutor())
    await asyncio.wrap_future(
        in_thread("trilog-worker", lambda: _serve(host, channel, plans, loop))
    )


def _serve(
    host: Host, channel: Channel, plans: list[Plan], loop: asyncio.AbstractEventLoop | None
) -> None:
    host.connect(channel, plans, loop, on_disconnect=_kill_own_group)
    host.run_jobs()
    host.await_hooks()
    host.finish()
    host.close()
    _exit_despite_threads(min(_clock.monotonic(), host.abort_at) + _THREADS_SECONDS)


def _exit_despite_threads(at: float) -> None:
    """Python calls the `atexit` functions only once all threads but daemons have ended."""
    # The thread that gets this lock calls the functions, and the other must not.
    exiting = threading.Lock()

    def claim_exit() -> None:
        if threading.current_thread() is threading.main_thread():
            exiting.acquire()

    def exit_later() -> None:
        _clock.sleep(max(0, at - _clock.monotonic()))
        if exiting.acquire(blocking=False):
            atexit._run_exitfuncs()
            flush_streams()
            os._exit(0)

    # The last function to be registered is called first.
    atexit.register(claim_exit)
    in_thread("trilog-exit", exit_later)


def _kill_own_group() -> None:
    """Without a supervisor, the leases expire and other workers run the same jobs."""
    with contextlib.suppress(OSError):
        os.killpg(os.getpid(), signal.SIGKILL)
