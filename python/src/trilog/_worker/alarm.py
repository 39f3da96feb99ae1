"""Lets one thread sleep until the earliest time that any thread has asked for."""

import contextlib
import math
import queue
import sys
import threading

from .._clock import monotonic

#: On Windows, a thread that waits for a lock does not call signal handlers.
_LONGEST_WAIT_SECONDS = 0.1 if sys.platform == "win32" else threading.TIMEOUT_MAX / 2


class Alarm:
    """Signal handlers may call `set`, because `SimpleQueue.put` is reentrant."""

    def __init__(self) -> None:
        self._requests: queue.SimpleQueue[float] = queue.SimpleQueue()
        self._at = math.inf

    def set(self, at: float = 0) -> None:
        """An earlier time replaces this one, so whatever wakes must set its later times again."""
        if at < self._at:
            self._requests.put(at)

    def wait(self) -> None:
        while (remaining := self._at - monotonic()) > 0:
            with contextlib.suppress(queue.Empty):
                requested = self._requests.get(timeout=min(remaining, _LONGEST_WAIT_SECONDS))
                self._at = min(self._at, requested)
        # The caller is about to look at everything that these requests were made for.
        while not self._requests.empty():
            self._requests.get()
        self._at = math.inf
