"""The program of a handler process that the worker command has started."""

import asyncio
import contextlib
import os
import pkgutil
import signal
import sys

from .._errors import TrilogError
from .._logs import log_to_stderr
from .channel import Channel
from .host import Host
from .interpreter import read_setup
from .options import WorkerOptions
from .protocol import Plan
from .threads import HandlerExecutor, in_thread


def main(text: str) -> None:
    setup, incoming, outgoing = read_setup(text)
    channel = Channel(incoming, outgoing)
    sys.argv[:] = setup["argv"]
    try:
        queues = pkgutil.resolve_name(setup["loader"])(*setup["arguments"])
        log_to_stderr()
        host = Host([queue._definition for queue in queues], WorkerOptions(**setup["options"]))
        plans = host.plans()
    except TrilogError as error:
        channel.send("refused", error.code, str(error))
        sys.exit(2)
    _leave_signals_to_supervisor()
    if host.needs_event_loop:
        asyncio.run(_serve_beside_loop(host, channel, plans))
    else:
        _serve(host, channel, plans, None)


def _leave_signals_to_supervisor() -> None:
    """systemd may signal every process. The programs of a handler would inherit `SIG_IGN`."""
    numbers = signal.SIGINT, signal.SIGTERM
    originals = {number: signal.signal(number, lambda *_: None) for number in numbers}

    def restore() -> None:
        for number, handler in originals.items():
            signal.signal(number, handler)

    # multiprocessing ends the processes that a handler has forked with SIGTERM, and waits for them.
    os.register_at_fork(after_in_child=restore)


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


def _kill_own_group() -> None:
    """Without a supervisor, the leases expire and other workers run the same jobs."""
    with contextlib.suppress(OSError):
        os.killpg(os.getpid(), signal.SIGKILL)
