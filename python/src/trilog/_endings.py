"""Tells a normal end from one that has interrupted the processing of a message."""

import asyncio
import os
import signal
import sys
import threading
import traceback
from collections.abc import Iterable
from types import CodeType, FrameType

#: The ids of `sys.monitoring` that are reserved for no kind of tool.
_TOOL_IDS = (3, 4)


def is_normal(error: BaseException | None) -> bool:
    """`sys.exit(0)` is normal, unless it reacts to a signal or to Ctrl-C."""
    if error is None:
        return True
    if not isinstance(error, SystemExit) or error.code not in (None, 0):
        return False
    if not isinstance(error.__context__, Exception | None):
        return False
    return not _has_signal_handler(traceback.walk_tb(error.__traceback__))


def _has_signal_handler(frames: Iterable[tuple[FrameType, int]]) -> bool:
    handlers = {getattr(signal.getsignal(one), "__code__", None) for one in signal.valid_signals()}
    return any(frame.f_code in handlers for frame, _ in frames)


def _current_task() -> asyncio.Task[object] | None:
    try:
        return asyncio.current_task()
    except RuntimeError:
        return None


class Taker:
    """The process, thread and task that have received a message."""

    def __init__(self) -> None:
        self._process, self._thread = os.getpid(), threading.current_thread()
        self._task = _current_task()

    def has_finished(self) -> bool:
        """Whether the caller is the taker, or the taker's task has returned in the same thread."""
        if (self._process, self._thread) != (os.getpid(), threading.current_thread()):
            return False
        if (task := self._task) is None or task is _current_task():
            return True
        # A failed task has a stack. `exception` would keep asyncio from logging its failure.
        return task.done() and not task.cancelled() and not task.get_stack()


class ProgramEnd:
    """Records how the main program ends, because `atexit` functions cannot see the exit status."""

    def __init__(self) -> None:
        self._is_watching = False
        self._error: BaseException | None = None

    def watch(self) -> None:
        if self._is_watching or threading.current_thread() is not threading.main_thread():
            return
        monitoring = sys.monitoring
        tool = next((one for one in _TOOL_IDS if monitoring.get_tool(one) is None), None)
        if tool is None:
            return
        *_, (outermost, _) = traceback.walk_stack(sys._getframe())
        monitoring.use_tool_id(tool, "trilog")
        monitoring.register_callback(tool, monitoring.events.PY_UNWIND, self._record)
        monitoring.set_local_events(tool, outermost.f_code, monitoring.events.PY_UNWIND)
        self._is_watching = True

    def was_normal(self) -> bool:
        return self._is_watching and is_normal(self._error)

    def is_interrupted(self) -> bool:
        """Whether the caller runs after a failure or a signal, also as an `atexit` function."""
        has_failed = not (is_normal(sys.exception()) and is_normal(self._error))
        return has_failed or _has_signal_handler(traceback.walk_stack(sys._getframe()))

    def _record(self, code: CodeType, offset: int, error: BaseException) -> None:
        self._error = error
