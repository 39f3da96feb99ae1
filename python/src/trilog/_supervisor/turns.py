"""Shares a worker between a queue whose handlers block it and the other queues. It does no I/O.

The jobs that arrive during a block miss their deadlines. When it ends, all queues take jobs at the
same moment, and the blocking queue could be the first every time.
"""

#: How long a queue waits after a block, so that the other queues can take and start jobs.
_PAUSE_SECONDS = 0.25


class Turns:
    """All queues of a worker share one instance."""

    def __init__(self, start_seconds: float) -> None:
        self._start_seconds = start_seconds
        self._missed_at: dict[object, float] = {}

    def record_missed_start(self, queue: object, now: float) -> None:
        """A job of the queue has not started, although the queue had room for it."""
        self._missed_at[queue] = now

    def forget(self, queue: object) -> None:
        self._missed_at.pop(queue, None)

    def pause_after(self, queue: object, run_seconds: float, now: float) -> float:
        """Returns how long a queue must take no jobs after one that has just ended."""
        if run_seconds < self._start_seconds:
            return 0
        # A job that arrived just before the block has missed its deadline during it.
        since = now - run_seconds
        others = (at for other, at in self._missed_at.items() if other is not queue)
        return _PAUSE_SECONDS if any(at >= since for at in others) else 0
