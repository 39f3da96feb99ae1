"""The log lines of one attempt. `lib/client/logs` has the same rules for TypeScript."""

import contextlib
import os
import re
import sys
import threading
import traceback
from collections import deque
from collections.abc import Callable, Iterator
from typing import NamedTuple

from . import _clock

MAX_LINE_BYTES = 2 * 1024
_HEAD_BYTES = 48 * 1024
_TAIL_BYTES = 16 * 1024
#: What a line counts in addition to its text, so that empty lines are limited too.
_LINE_OVERHEAD_BYTES = 16
_HEAD_FULL_NOTICE = "[This attempt has logged 48 KiB. Its last 16 KiB follow when it ends.]"
_CONTROLS = re.compile("[\x00-\x08\x0a-\x1f\x7f-\x9f\u2028\u2029\u202a-\u202e\u2066-\u2069]")


class Line(NamedTuple):
    attempt: int
    time_ms: int
    text: str
    #: The cluster in which the job has its address.
    cluster: str | None = None

    @property
    def size(self) -> int:
        return len(self.text.encode()) + _LINE_OVERHEAD_BYTES


def text_of(value: object) -> str:
    try:
        if isinstance(value, BaseException):
            return "".join(traceback.format_exception(value)).rstrip("\n")
        return str(value)
    except Exception:
        return "[a value that cannot be converted to text]"


def without_controls(line: str) -> str:
    return _CONTROLS.sub(lambda match: f"\\u{{{ord(match[0]):x}}}", line)


def counted_lines(count: int) -> str:
    return f"{count:,} line{'' if count == 1 else 's'}"


def _lines_of(text: str) -> Iterator[str]:
    for line in text.removesuffix("\n").split("\n"):
        data = line.removesuffix("\r")[: MAX_LINE_BYTES + 1].encode(errors="backslashreplace")
        if len(data) <= MAX_LINE_BYTES:
            yield data.decode()
        else:
            yield data[: MAX_LINE_BYTES - len("…".encode())].decode(errors="ignore") + "…"


class AttemptLog:
    """It must not refer to its attempt, because a cycle would keep the handler's variables."""

    def __init__(
        self, address: str, store: Callable[[str, Line], None] | None, cluster: str | None = None
    ) -> None:
        """Without `store`, the lines are printed."""
        self._address = address
        self._store = store
        self._cluster = cluster
        self._owner = os.getpid()
        # A finalizer or a signal handler may log while its thread holds the lock.
        self._lock = threading.RLock()
        #: The number of steps and waits that earlier runs have reached, and this one has not.
        self._steps_to_replay = 0
        #: Whether the next wait that passes at once is the one from which the job has woken.
        self._expects_open_wait = False
        #: Whether a stored cursor may have led the handler to code that no earlier run has reached.
        self._is_after_cursor = False
        #: The lines since the last call of a stored step, each with whether it followed a cursor.
        #: Another such call shows the others to be repetitions.
        self._held: list[tuple[Line, bool]] = []
        self._held_bytes = self._head_bytes = self._tail_bytes = self._omitted = self._last_ms = 0
        self._tail: deque[Line] | None = None
        self._has_ended = False

    @property
    def is_stored(self) -> bool:
        """A forked process has no connection to the supervisor."""
        return self._store is not None and os.getpid() == self._owner

    def add(self, text: str, attempt: int) -> None:
        if os.getpid() != self._owner:
            # Another thread may have held the lock at the time of the fork.
            return self._print(_lines_of(text))
        with self._lock:
            # Readers sort lines by time, so a clock that is set back must not reorder them.
            self._last_ms = max(self._last_ms, int(_clock.wall() * 1000))
            for one in _lines_of(text):
                line = Line(attempt, self._last_ms, one, self._cluster)
                if not self._steps_to_replay:
                    self._write(line)
                    continue
                self._held.append((line, self._is_after_cursor))
                self._held_bytes += line.size
                if self._held_bytes > _HEAD_BYTES:
                    self.end_replay()

    def begin_replay(self, steps: int, is_in_wait: bool) -> None:
        self._steps_to_replay = steps + is_in_wait
        self._expects_open_wait = is_in_wait

    def record_stored_call(self) -> None:
        with self._lock:
            if self._steps_to_replay:
                self._steps_to_replay -= 1
                held, self._held, self._held_bytes = self._held, [], 0
                for line, may_be_new in held:
                    if may_be_new:
                        self._write(line)

    def record_stored_result(self) -> None:
        self._is_after_cursor = False

    def record_stored_cursor(self) -> None:
        """A loop that continues at its cursor may skip the open wait, and begin another."""
        self._is_after_cursor, self._expects_open_wait = True, False

    def record_passed_wait(self) -> None:
        """No earlier run has passed this wait, so a step that is left to replay was removed."""
        if self._expects_open_wait:
            self.record_stored_call()
        self.end_replay()

    def end_replay(self) -> None:
        """Is called when the handler does something new, even if it has skipped a stored step."""
        with self._lock:
            self._steps_to_replay, held, self._held = 0, self._held, []
            for line, _ in held:
                self._write(line)

    def end(self) -> None:
        """Writes the tail. Later lines, such as those of `on_error`, are written while they fit."""
        with self._lock:
            self.end_replay()
            self._has_ended = True
            if not self._tail or self._store is None:
                return
            if self._omitted:
                notice = f"[{counted_lines(self._omitted)} omitted.]"
                self._tail.appendleft(self._tail[0]._replace(text=notice))
            while self._tail:
                self._store(self._address, self._tail.popleft())

    def _write(self, line: Line) -> None:
        if self._store is None:
            return self._print(iter([line.text]))
        if self._tail is None:
            self._head_bytes += line.size
            if self._head_bytes <= _HEAD_BYTES:
                return self._store(self._address, line)
            self._tail = deque()
            if not self._has_ended:
                self._store(self._address, line._replace(text=_HEAD_FULL_NOTICE))
        self._tail_bytes += line.size
        if not self._has_ended:
            self._tail.append(line)
            while self._tail_bytes > _TAIL_BYTES:
                self._tail_bytes -= self._tail.popleft().size
                self._omitted += 1
        elif self._tail_bytes <= _TAIL_BYTES:
            self._store(self._address, line)

    def _print(self, texts: Iterator[str]) -> None:
        for text in texts:
            # The stream may be closed or missing, or have an encoding that lacks a character.
            with contextlib.suppress(Exception):
                sys.stderr.write(f"{self._address}: {without_controls(text)}\n")
