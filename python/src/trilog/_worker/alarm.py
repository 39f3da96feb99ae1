"""Lets one thread sleep until the earliest time that any thread has asked for."""

import contextlib
import math
import queue
import threading
import time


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
        while (remaining := self._at - time.monotonic()) > 0:
            with contextlib.suppress(queue.Empty):
                requested = self._requests.get(timeout=min(remaining, threading.TIMEOUT_MAX / 2))
                self._at = min(self._at, requested)
        # The caller is about to look at everything that these requests were made for.
        while not self._requests.empty():
            self._requests.get()
        self._at = math.inf
