"""The process that holds a worker's leases. It runs none of the application's code."""

import functools
import os
import threading
import time
import traceback
from collections.abc import Callable

from .._errors import TrilogError
from .channel import Channel
from .leases import START_SECONDS, Leases
from .turns import Turns

#: How long the process tries to report the last outcomes once its worker has ended or died.
FLUSH_SECONDS = 10


def main() -> None:
    channel = Channel.to_worker()
    messages = channel.receive()
    parent, plans = next(messages, (0, []))
    turns = Turns(START_SECONDS)
    queues = [
        Leases(**plan, tell=functools.partial(channel.send, number), turns=turns)
        for number, plan in enumerate(plans)
    ]
    ended = threading.Event()

    def start(run: Callable[[], None]) -> threading.Thread:
        thread = threading.Thread(target=_guarded, args=(channel, run), daemon=True)
        thread.start()
        return thread

    def listen() -> None:
        for number, method, *arguments in messages:
            if method == "exit":
                break
            getattr(queues[number], method)(*arguments)
        ended.set()

    start(listen)
    for queue in queues:
        for run in (queue.take, queue.renew, queue.release_overdue):
            start(run)
    reporters = [start(queue.report) for queue in queues]
    # A process that C code in a handler has forked keeps the pipe open after the worker has died.
    while not ended.wait(0.5) and (os.name == "nt" or os.getppid() == parent):
        pass
    for queue in queues:
        queue.finish()
    deadline = time.monotonic() + FLUSH_SECONDS
    for reporter in reporters:
        reporter.join(max(0, deadline - time.monotonic()))
    # An ordinary exit would wait for the lock of the thread that reads standard input.
    os._exit(1 if any(reporter.is_alive() for reporter in reporters) else 0)


def _guarded(channel: Channel, run: Callable[[], None]) -> None:
    try:
        run()
    except TrilogError as error:
        channel.send(0, "failed", error.code, str(error))
    except Exception:
        channel.send(0, "failed", "internal", f"Cannot hold the leases: {traceback.format_exc()}")
