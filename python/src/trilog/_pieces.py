"""Chooses the size of the pieces in which large values travel. It does no I/O.

A piece is as large as the link carries in a short time, so no renewal waits long behind one, even
in a router with large buffers.
"""

import contextlib
from collections.abc import Iterator

from . import _clock

#: Every piece but the last of a value has a multiple of this size.
MIN_PIECE_BYTES = 32 * 1024
#: With its escapes, such a piece still fits the 1 MiB that proxies often allow for a body.
MAX_PIECE_BYTES = 256 * 1024
#: The pieces that a client transfers at a time. They leave its other permits to other requests.
MAX_TRANSFERS = 2


class PieceSize:
    def __init__(self) -> None:
        self._bytes = MIN_PIECE_BYTES

    @contextlib.contextmanager
    def measuring(self, remaining_bytes: int, seconds: float) -> Iterator[int]:
        """Encloses the transfer of a piece that should take `seconds`, and gives its size."""
        size, began, elapsed = self._bytes, _clock.monotonic(), None
        try:
            yield size
            elapsed = _clock.monotonic() - began
        finally:
            if elapsed is None or elapsed > seconds:
                self._bytes = max(MIN_PIECE_BYTES, size // 2)
            # The short piece at the end of a value says nothing about a larger one.
            elif 2 * elapsed <= seconds and 2 * remaining_bytes > size:
                self._bytes = min(MAX_PIECE_BYTES, 2 * size)
