"""Reads the store's stream of changes as a series of long polls.

An exchange ends as soon as it has whole changes, and the next one resumes at their revision. A
watch therefore fails over, logs in and leaves a silent server like any other request. A
server that knows the header `Trilog-Long-Poll` ends the response itself, so the connection is kept.
"""

import json
import math

from .. import _clock
from .._deadline import abandoned_if
from .._errors import TrilogError
from .._feeds import RETRY_SECONDS, Check, Source, is_passing
from .._http import HttpResponse, ResponseReader
from .._options import Fields
from .._requests import RESPONSE_TIMEOUT, Operation, Pause, Request
from . import operations
from .values import KvChange, change_of, key_bytes, prefix_bytes, text_start, whole_option

#: An idle stream sends a comment at this interval, give or take a second.
_KEEP_ALIVE_SECONDS = 10
#: An exchange that has received this much ends even in the middle of an event.
_BATCH_BYTES = 4 * 1024 * 1024
_FINAL_CODES = ("changes_forgotten", "not_authorized", "unauthorized")


class ChangeReader(ResponseReader):
    """Turns the start of a stream into a response with the fields `changes` and `revision`."""

    def __init__(self, after: int, until: float) -> None:
        super().__init__()
        self._revision, self._until = after, until
        self._idle_at = _clock.monotonic() + _KEEP_ALIVE_SECONDS / 2
        self._changes: list[Fields] = []
        self._failure: Fields | None = None
        self._rest, self._received = b"", 0

    def feed(self, data: bytes) -> HttpResponse | None:
        response = super().feed(data)
        is_stream = self._headers.get(b"content-type", b"").startswith(b"text/event-stream")
        if self._status != 200 or not is_stream:
            return response
        if is_whole := b"content-length" in self._headers:
            if response is None:
                return None
            self._parts = [response.body]
        else:
            self.is_reusable = False
        *events, self._rest = b"".join([self._rest, *self._parts]).split(b"\n\n")
        self._parts, self._received = [], self._received + len(data)
        try:
            for event in events:
                self._read(event)
        except (ValueError, LookupError) as error:
            raise OSError("an event of the response is not valid") from error
        has_ended = response is not None or self._failure is not None
        if self._changes:
            is_due = has_ended or not self._rest or self._received >= _BATCH_BYTES
        elif self._failure is not None:
            status = 400 if self._failure["code"] in _FINAL_CODES else 503
            return self._response(status, {"status": "failure", **self._failure})
        elif is_whole:
            is_due = True
        elif has_ended:
            raise ConnectionError("the server has ended the stream")
        else:
            is_idle = _clock.monotonic() >= self._idle_at
            is_due = bool(events) and (is_idle or self._revision >= self._until)
        fields = {"status": "success", "changes": self._changes, "revision": self._revision}
        return self._response(200, fields) if is_due else None

    def _read(self, event: bytes) -> None:
        fields = dict(line.partition(b": ")[::2] for line in event.split(b"\n"))
        if fields.get(b"event") == b"failure":
            self._failure = json.loads(fields[b"data"])
        elif b"data" in fields:
            self._changes.append(json.loads(fields[b"data"]))
        if b"id" in fields:
            self._revision = int(fields[b"id"])

    def _response(self, status: int, fields: Fields) -> HttpResponse:
        return self.finish(status, json.dumps(fields).encode())


def next_changes(
    prefix: bytes, after: int, is_abandoned: Check, until: float = math.inf
) -> Operation[tuple[list[KvChange], int]]:
    """Waits for changes or for the revision `until`, and returns how far they are complete."""
    response = yield Request(
        "GET",
        "/watch",
        {"prefix": text_start(prefix), "after": after},
        RESPONSE_TIMEOUT + _KEEP_ALIVE_SECONDS,
        is_abandoned=is_abandoned,
        # A server would not end its response at the revision `until`.
        headers={"trilog-long-poll": "true"} if until == math.inf else {},
        new_reader=lambda: ChangeReader(after, until),
    )
    changes = map(change_of, response["changes"])
    return [one for one in changes if one.key_bytes.startswith(prefix)], response["revision"]


class Changes(Source[KvChange]):
    def __init__(self, prefix: str | bytes, after: int | None, exact: bool) -> None:
        super().__init__()
        self._prefix, self._exact = key_bytes(prefix) if exact else prefix_bytes(prefix), exact
        self._after = None if after is None else whole_option("after", after)

    def fetch(self) -> Operation[None]:
        prefix = self._prefix
        try:
            if self._after is None:
                self._after = yield from abandoned_if(self.has_ended, operations.revision(prefix))
            changes, revision = yield from next_changes(prefix, self._after, self.has_ended)
        except TrilogError as error:
            if not is_passing(error):
                raise
            yield Pause(RETRY_SECONDS)
        else:
            wanted = [one for one in changes if not self._exact or one.key_bytes == prefix]
            self.items.extend(wanted)
            self._after = revision
