"""Uploads and reads the values that do not fit the record of their job, one piece at a time."""

import base64
import contextlib
import json
import os
from collections import deque
from collections.abc import Callable, Iterator

from .._attempt import Attempt
from .._clock import monotonic
from .._cluster import ClusterRestoredError
from .._errors import Release, TrilogError, awaiting_repair
from .._options import Fields
from .._requests import RESPONSE_TIMEOUT, Operation, Pause, Piece, Request, is_outage

#: A lease is renewed after a quarter of its time, so a piece that takes this share never ends it.
_PIECE_SHARE_OF_LEASE = 1 / 8
MAX_PIECE_SECONDS = 1.0
#: A request for a piece names at most this many values.
_MAX_NAMED_VALUES = 256
_RETRY_SECONDS = 0.1

#: Transfers one piece. It gets the fields of the request for each size, and the remaining bytes.
Transfer = Callable[[Callable[[int], Fields], int], Operation[Fields]]


def read_values(listed: list[Fields], transfer: Transfer) -> Operation[Fields]:
    """Returns the listed values by the names of their steps."""
    unread, received, values = deque(listed), bytearray(), {}

    def fields_of(size: int) -> Fields:
        named, room = [], size + len(received)
        for value in unread:
            named.append(value)
            if (room := room - value["bytes"]) <= 0 or len(named) == _MAX_NAMED_VALUES:
                break
        return {"large_values": named, "from": len(received), "max_bytes": size}

    remaining_bytes = sum(value["bytes"] for value in listed)
    while unread:
        piece = yield from transfer(fields_of, remaining_bytes - len(received))
        received += piece["text"].encode() if "text" in piece else base64.b64decode(piece["base64"])
        while unread and len(received) >= unread[0]["bytes"]:
            value = unread.popleft()
            values[value["name"]] = _parsed(value["name"], received[: value["bytes"]])
            del received[: value["bytes"]]
            remaining_bytes -= value["bytes"]
    return values


def _parsed(name: str, text: bytearray) -> object:
    """No server sees a large value whole, so only its reader can find that it is not JSON."""
    try:
        return json.loads(text.decode())
    except ValueError, RecursionError:
        reason = "its worker has stored a text that is not JSON, or is nested too deeply"
        message = f"Cannot read the value of step {name!r}: {reason}"
        raise TrilogError("value_lost", message) from None


def load_values(attempt: Attempt) -> Operation[None]:
    """Completes the steps of a delivery. Without a value, the handler would run its step again."""

    def transfer(fields_of: Callable[[int], Fields], remaining_bytes: int) -> Operation[Fields]:
        return _transfer(attempt, "download", fields_of, remaining_bytes)

    try:
        with _transferring(attempt):
            values = yield from read_values(attempt.job["large_values"], transfer)
    except TrilogError as error:
        if isinstance(error, ClusterRestoredError) or error.code == "fenced":
            attempt.abort(None, {}, error, monotonic())
        elif error.code == "value_lost":
            # No release of the handler could continue the job, so it is not held for one.
            attempt.match.uncalled, attempt.match.has_valid_input = {}, True
            raise awaiting_repair(str(error)) from None
        raise
    for step in attempt.job["steps"]:
        if step["name"] in values:
            step["value"] = values[step["name"]]


def store_uploaded(
    attempt: Attempt, name: str, text: bytes, store: Callable[[Fields], Operation[Fields]]
) -> Operation[Fields]:
    """Uploads the JSON of a step's value, and passes the field that names it to `store`."""
    upload = {"id": os.urandom(16).hex(), "bytes": len(text)}
    position: int | None

    def fields_of(size: int) -> Fields:
        assert position is not None
        piece = _piece_fields(text[position : position + size])
        return {"name": name, "upload": upload, "from": position, **piece}

    with _transferring(attempt):
        while True:
            position = 0
            while position is not None and position < len(text):
                response = yield from _transfer(attempt, "upload", fields_of, len(text) - position)
                position = response["next"]
            try:
                return (yield from store({"upload": upload}))
            except TrilogError as error:
                # The coordinator has changed since the last piece.
                if error.code != "upload_needed":
                    raise


def _piece_fields(piece: bytes) -> Fields:
    try:
        return {"text": piece.decode()}
    except UnicodeDecodeError:
        return {"base64": base64.b64encode(piece).decode()}


@contextlib.contextmanager
def _transferring(attempt: Attempt) -> Iterator[None]:
    """The writes of a job take turns, so it has one transfer at a time."""
    attempt.is_transferring = True
    try:
        yield
    finally:
        attempt.reporter.restart_timeout(attempt)
        attempt.is_transferring = False


def _transfer(
    attempt: Attempt, route: str, fields_of: Callable[[int], Fields], remaining_bytes: int
) -> Operation[Fields]:
    """Repeats a piece for as long as an outage lasts, but lets other jobs have turns meanwhile."""

    def request(route: str, fields: Fields) -> Request:
        return Request(
            "POST",
            attempt.queue.work_path(route),
            {"job": attempt.name, **fields},
            timeout=RESPONSE_TIMEOUT,
            is_obsolete=lambda: attempt.end_reason is not None,
            cluster=attempt.terms.get("cluster"),
        )

    seconds = min(MAX_PIECE_SECONDS, _PIECE_SHARE_OF_LEASE * attempt.terms["lease_seconds"])
    patience = min(RESPONSE_TIMEOUT, attempt.terms["timeout_seconds"] / 4 or RESPONSE_TIMEOUT)
    piece = Piece(lambda size: request(route, fields_of(size)), remaining_bytes, seconds, patience)
    while True:
        attempt.require_running()
        if route == "download" and attempt.reporter.is_stopping():
            # The handler has not begun, so another worker loses nothing but these bytes.
            raise Release(delay=0)
        try:
            if response := (yield piece):
                return response
            # The cluster begins the job's timeout again at each piece, and at this request.
            yield request("values", {})
        except TrilogError as error:
            if not is_outage(error):
                raise
            yield Pause(_RETRY_SECONDS)
