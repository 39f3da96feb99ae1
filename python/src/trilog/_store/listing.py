"""Lists keys as of one revision, although each page shows the store at a revision of its own.

The changes between two pages are applied to the entries that have been read before.
"""

import base64
import math

from .. import _clock
from .._errors import TrilogError
from .._options import Fields
from .._requests import Operation, Request
from . import operations
from .changes import next_changes
from .values import KvChange, KvEntry, KvPage, entry_of, prefix_bytes, text_start, whole_option

_MAX_PAGE = 1000


def list_keys(
    prefix: str | bytes, after: str | bytes | None, limit: int | None, seconds: float
) -> Operation[KvPage]:
    """A list begins again if the store has forgotten changes, but only for this many seconds."""
    start, end = prefix_bytes(prefix), _clock.monotonic() + seconds
    last = b"" if after is None else prefix_bytes(after, "option after")
    count = math.inf if limit is None else whole_option("limit", limit, 1)
    while True:
        try:
            return (yield from _Listing(start, last, count).read())
        except TrilogError as error:
            if error.code != "changes_forgotten":
                raise
            if _clock.monotonic() >= end:
                reason = "they change faster than they can be read. Use a longer prefix"
                raise TrilogError("unavailable", f"Cannot list the keys: {reason}") from error


class _Listing:
    def __init__(self, prefix: bytes, after: bytes, limit: float) -> None:
        self._prefix, self._after, self._limit = prefix, after, limit
        #: The keys in the range up to `_last`, as they were at `_revision`.
        self._known: dict[bytes, KvEntry | KvChange] = {}
        self._last = after
        self._revision: int | None = None

    def read(self) -> Operation[KvPage]:
        more = True
        while more and len(self._known) < self._limit:
            more = yield from self._read_page()
        keys, entries = sorted(self._known), []
        for key in keys[: int(min(self._limit, len(keys)))]:
            known = self._known[key]
            entries.append(known if isinstance(known, KvEntry) else (yield from _entry_of(known)))
        return KvPage(entries, more or len(keys) > self._limit, self._revision or 0)

    def _read_page(self) -> Operation[bool]:
        """Returns whether further keys follow."""
        text = text_start(self._prefix)
        limit = min(_MAX_PAGE, self._limit - len(self._known))
        fields: Fields = {"prefix": text, "limit": limit}
        if self._last.startswith(start := text.encode()) and self._last:
            cursor = base64.urlsafe_b64encode(self._last[len(start) :]).decode()
            fields["after"] = f"~{cursor.rstrip('=')}"
        elif self._last > start:
            self._revision = yield from operations.revision(self._prefix)
            return False
        page = yield Request("GET", "/kv", fields)
        yield from self._advance_to(page["revision"])
        for entry in map(entry_of, page["entries"]):
            self._last = entry.key_bytes
            if self._last.startswith(self._prefix):
                self._known[self._last] = entry
        return page["next"] is not None and self._last[: len(self._prefix)] <= self._prefix

    def _advance_to(self, target: int) -> Operation[None]:
        while self._revision is not None and self._revision < target:
            changes, self._revision = yield from next_changes(
                self._prefix, self._revision, lambda: False, target
            )
            for change in changes:
                if change.revision > target or not self._after < change.key_bytes <= self._last:
                    continue
                if change.type == "set":
                    self._known[change.key_bytes] = change
                else:
                    self._known.pop(change.key_bytes, None)
        self._revision = target


def _entry_of(change: KvChange) -> Operation[KvEntry]:
    """A change lacks the expiry time, so the entry gets the one that its key has now."""
    current = yield from operations.get(change.key_bytes)
    expires_at = current.expires_at if current else None
    return KvEntry(change.key, change.key_bytes, change.value or b"", change.revision, expires_at)
