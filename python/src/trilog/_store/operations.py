"""The operations that read and write single keys. All attempts of a write have one request id."""

import base64
import os
from typing import Any, TypedDict
from urllib.parse import quote

from .._errors import TrilogError, invalid
from .._options import Duration, Fields
from .._requests import Operation, Request
from .values import (
    Fence,
    KvEntry,
    entry_of,
    key_bytes,
    text_start,
    ttl_seconds,
    value_bytes,
    whole_option,
)
from .write_count import WriteCount


class KvWriteOptions(TypedDict, total=False):
    """The options of every write. A write whose conditions do not hold changes nothing."""

    #: The revision that the key must have, or 0 if the key must not exist. Otherwise the write
    #: raises `revision_differs`.
    if_revision: int | None
    #: A lock that must still be held. Otherwise the write raises `fenced`.
    fence: Fence | None
    #: A unique id. A repeat of the same write with this id gets the first result, until 65,536
    #: other writes have followed it. The library's own retries need no explicit id.
    request_id: str | None


def new_id() -> str:
    """An application's tests may make `uuid4` constant, which would turn writes into copies."""
    return os.urandom(16).hex()


def _place_of(key: bytes) -> tuple[str, Fields]:
    """Proxies normalize the slashes and dots of a path, so only a binary key is sent in one."""
    if (text := text_start(key)).encode() == key:
        return "/kv/", {"key": text}
    return f"/kv/{quote(key, safe='')}", {}


def _write(method: str, key: bytes, content: Fields, options: KvWriteOptions) -> Request:
    for name in options.keys() - KvWriteOptions.__annotations__.keys():
        raise invalid(f"use option {name}", "it is unknown")
    path, fields = _place_of(key)
    given_id, headers = options.get("request_id"), {}
    fields |= {**content, "request_id": new_id() if given_id is None else given_id}
    if (revision := options.get("if_revision")) is not None:
        is_absent = whole_option("if_revision", revision) == 0
        headers = {"if-none-match": "*"} if is_absent else {"if-match": f'"{revision:d}"'}
    fence: Any = options.get("fence")
    if fence is not None:
        if not isinstance(getattr(fence, "key", None), str) or not hasattr(fence, "token"):
            raise invalid(
                "use option fence",
                "it is not a lock. Pass the lock object that you hold, not its name or token",
            )
        token = whole_option("fence.token", fence.token, 1)
        fields |= {"fence_key": fence.key, "fence_revision": token}
    is_retry = given_id is not None
    return Request(method, path, fields, headers=headers, kind="addition", is_retry=is_retry)


def _send(write: Request, count: WriteCount | None) -> Operation[Fields]:
    """An id that the caller has given must mean the same in its next call, so it gets no count."""
    if count is None or write.is_retry:
        return (yield write)
    return (yield from count.send(write))


def get(key: str | bytes) -> Operation[KvEntry | None]:
    path, fields = _place_of(key_bytes(key))
    try:
        return entry_of((yield Request("GET", path, fields or None)))
    except TrilogError as error:
        if error.code != "no_such_key":
            raise
    return None


def put(
    key: str | bytes,
    value: object,
    ttl: Duration | None,
    options: KvWriteOptions,
    count: WriteCount | None = None,
) -> Operation[int]:
    encoded = key_bytes(key)
    content: Fields = {"value_base64": base64.b64encode(value_bytes(encoded, value)).decode()}
    if ttl is not None:
        content["ttl_seconds"] = ttl_seconds(ttl)
    return int((yield from _send(_write("PUT", encoded, content, options), count))["revision"])


def delete(
    key: str | bytes, options: KvWriteOptions, count: WriteCount | None = None
) -> Operation[bool]:
    return bool((yield from _send(_write("DELETE", key_bytes(key), {}, options), count))["existed"])


def renew(
    key: str | bytes, ttl: Duration, options: KvWriteOptions, count: WriteCount | None = None
) -> Operation[int]:
    try:
        request = _write("PATCH", key_bytes(key), {"ttl_seconds": ttl_seconds(ttl)}, options)
        return int((yield from _send(request, count))["revision"])
    except TrilogError as error:
        # HTTP reports a missing key before a failed condition, and the libraries do the reverse.
        if error.code != "no_such_key" or not options.get("if_revision"):
            raise
        reason = "the key does not have the expected revision, because it no longer exists"
        message = f"Cannot renew {key!r}: {reason}"
        raise TrilogError("revision_differs", message) from error


def revision(prefix: bytes) -> Operation[int]:
    page = yield Request("GET", "/kv", {"prefix": text_start(prefix), "limit": 1})
    return int(page["revision"])
