"""SIGINT and SIGTERM also end the programs that handlers have started, and thereby fail their jobs.

The supervisor receives such a signal no later than those programs, so a handler process asks it
before it judges a failure. No clock decides that.
"""

import contextlib
import os
import signal
import sys
import threading
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from types import FrameType
from typing import Any

from .._clock import monotonic
from .stop import Stop

#: Service managers on Windows stop a program with Ctrl-Break.
STOP_SIGNALS: list[signal.Signals] = [
    getattr(signal, name) for name in ("SIGINT", "SIGTERM", "SIGBREAK") if hasattr(signal, name)
]
#: A web server stops its worker only after its last request, and an application may not stop at
#: all. Without a stop, a signal therefore explains the failures of this many seconds.
_AFTERMATH_SECONDS = 5
#: The handlers that a worker has replaced. A process that a job's handler forks gets them back,
#: because multiprocessing ends such a process with SIGTERM, and waits for it.
replaced_handlers: dict[signal.Signals, Any] = {}
#: The signal masks to restore. Blocks can nest, because gevent starts a program by forking.
_masks = threading.local()


def block_stop_signals() -> None:
    """A process that this thread starts keeps them pending, until it has set its own handlers."""
    if sys.platform != "win32":
        before = signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)
        vars(_masks).setdefault("stack", []).append(before)


def unblock_stop_signals() -> None:
    if sys.platform != "win32":
        signal.pthread_sigmask(signal.SIG_SETMASK, _masks.stack.pop())


def _restore_handlers() -> None:
    while replaced_handlers:
        signal.signal(*replaced_handlers.popitem())


def _after_fork_in_child() -> None:
    _restore_handlers()
    unblock_stop_signals()


if sys.platform != "win32":
    os.register_at_fork(
        before=block_stop_signals,
        after_in_parent=unblock_stop_signals,
        after_in_child=_after_fork_in_child,
    )


@contextlib.contextmanager
def stopping_first(stop: Callable[[], None]) -> Iterator[None]:
    """Calls `stop` at a signal that would end the process, and postpones it to the block's end.

    A second signal takes effect at once. Only the main thread can do that.
    """
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    postponed: list[int] = []

    def postpone(number: int, _: FrameType | None) -> None:
        if not postponed:
            postponed.append(number)
            return stop()
        _restore_handlers()
        signal.raise_signal(number)

    for number in STOP_SIGNALS:
        if signal.getsignal(number) in (signal.SIG_DFL, signal.default_int_handler):
            replaced_handlers[number] = signal.signal(number, postpone)
    try:
        yield
    finally:
        _restore_handlers()
    for postponed_number in postponed:
        # SIGTERM would discard what the finished jobs have printed.
        flush_streams()
        signal.raise_signal(postponed_number)


def flush_streams() -> None:
    for stream in (sys.stdout, sys.stderr):
        # The application may have closed or replaced the stream.
        with contextlib.suppress(Exception):
            stream.flush()


class StopSignals:
    def __init__(self, stop: Stop, ask_supervisor: Callable[[], None]) -> None:
        self._stop, self._ask_supervisor = stop, ask_supervisor
        self._received_at: float | None = None
        self._lock = threading.Lock()
        self._questions: deque[Future[None]] = deque()
        self._is_disconnected = False

    @property
    def explain_failures(self) -> bool:
        at = self._received_at
        return at is not None and (self._stop.is_requested or monotonic() < at + _AFTERMATH_SECONDS)

    def record(self, at: float) -> None:
        self._received_at = at

    def ask(self) -> Future[None] | None:
        """The future ends once the supervisor has passed on every signal that it has by now."""
        with self._lock:
            if self.explain_failures or self._is_disconnected:
                return None
            answer: Future[None] = Future()
            answer.set_running_or_notify_cancel()
            self._questions.append(answer)
        self._ask_supervisor()
        return answer

    def record_answer(self) -> None:
        self._questions.popleft().set_result(None)

    def disconnect(self) -> None:
        with self._lock:
            self._is_disconnected = True
        while self._questions:
            self.record_answer()

    @contextlib.contextmanager
    def observing(self) -> Iterator[None]:
        """Records the signals that reach only this process, before the application handles them.

        Only the main thread can do that.
        """
        is_main = threading.current_thread() is threading.main_thread()
        with contextlib.ExitStack() as stack:
            for number in STOP_SIGNALS if is_main else ():
                if callable(handler := signal.getsignal(number)):
                    stack.enter_context(self._preceding(number, handler))
            yield

    @contextlib.contextmanager
    def _preceding(self, number: int, handler: Callable[..., Any]) -> Iterator[None]:
        def observe(received: int, frame: FrameType | None) -> None:
            self.record(monotonic())
            handler(received, frame)

        signal.signal(number, observe)
        try:
            yield
        finally:
            # The collector may end an abandoned `run_async` in another thread.
            with contextlib.suppress(ValueError):
                if signal.getsignal(number) is observe:
                    signal.signal(number, handler)
