"""Estimates how long a request travels after its last visible movement. It does no I/O.

A proxy or a tunnel near the client acknowledges a request at once, and Windows reports no
acknowledgements. A slow link then looks like a silent server, until a repetition gets more time.
"""

#: A smaller request says nothing about the link, because the server's own time dominates.
_MIN_BYTES = 65_536
#: A first repetition allows for this rate, which is 0.4 Mbit/s, and each further one for half.
_SLOW_BYTES_PER_SECOND = 50_000
_MAX_HALVINGS = 3
#: A response that comes sooner than this shows a link that needs no allowance.
_PROMPT_SECONDS = 2


class Transit:
    """What the last large request of a client has shown about its link."""

    def __init__(self) -> None:
        self._seconds_per_byte = 0.0

    def allowance(self, size: int, timeouts: int) -> float:
        """Returns the seconds for the attempt of a request that has timed out so many times."""
        if size < _MIN_BYTES:
            return 0
        slowest = size / _SLOW_BYTES_PER_SECOND * 2.0 ** min(_MAX_HALVINGS, timeouts - 1)
        return max(1.5 * size * self._seconds_per_byte, slowest if timeouts else 0)

    def record(self, size: int, seconds: float) -> None:
        """Records how long a request has waited for its response without any movement."""
        if size >= _MIN_BYTES:
            rate = min(seconds / size, 1 / _SLOW_BYTES_PER_SECOND)
            self._seconds_per_byte = rate if seconds >= _PROMPT_SECONDS else 0
