"""A key-value store in memory answers the store's requests in a test that has no server."""

import base64
import contextlib
import math
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from urllib.parse import unquote_to_bytes

from .. import _redirection
from .._clock import monotonic, wall
from .._errors import TrilogError
from .._options import Fields
from .._requests import Operation, Pause, Request, T

_WATCH_SECONDS = 0.01


@contextlib.contextmanager
def memory_store() -> Iterator[None]:
    """Gives all clients an empty store in memory, for their `kv` and their locks.

    `run_job` and the fixture `trilog_run` use it. Enclose a call of `run_job` in it to prepare and
    check keys. Inside another such block, or while a test `Server` runs, it changes nothing.
    """
    outer = _redirection.local_store
    _redirection.local_store = outer or _MemoryStore().serve
    try:
        yield
    finally:
        _redirection.local_store = outer


@dataclass
class _Entry:
    value_base64: str
    revision: int
    expires: float = math.inf


class _MemoryStore:
    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._entries: dict[bytes, _Entry] = {}
        #: The revision of a change is its position, counted from 1.
        self._changes: list[tuple[bytes, Fields]] = []
        self._responses: dict[str, Fields] = {}

    def serve(self, operation: Operation[T]) -> Operation[T]:
        """Answers the requests of an operation that concern the store, and passes on the others."""
        with contextlib.closing(operation):
            try:
                step = next(operation)
                while True:
                    try:
                        if isinstance(step, Request) and _concerns_store(step.path):
                            response = yield from self._answer(step)
                        else:
                            response = yield step
                    except TrilogError as error:
                        step = operation.throw(error)
                    else:
                        step = operation.send(response)
            except StopIteration as end:
                result: T = end.value
                return result

    def _answer(self, request: Request) -> Operation[Fields]:
        with self._lock:
            response = self._apply(request, request.fields or {})
        if response.get("changes") == []:
            yield Pause(_WATCH_SECONDS)
        return {**response, "store_writes": 0}

    def _apply(self, request: Request, fields: Fields) -> Fields:
        now = monotonic()
        for key in [key for key, entry in self._entries.items() if entry.expires <= now]:
            self._remove(key, "expire")
        if request.path == "/store":
            return {}
        if request.path == "/kv":
            return self._page(fields)
        if request.path == "/watch":
            prefix, later = fields["prefix"].encode(), self._changes[fields["after"] :]
            changes = [change for key, change in later if key.startswith(prefix)]
            return {"changes": changes, "revision": len(self._changes)}
        key = unquote_to_bytes(request.path.removeprefix("/kv/")) or fields["key"].encode()
        if request.method == "GET":
            self._require(key, "get")
            return self._fields_of(key)
        identity = repr((request.method, key, fields))
        if identity not in self._responses:
            self._responses[identity] = self._write(request, key, fields)
        return self._responses[identity]

    def _write(self, request: Request, key: bytes, fields: Fields) -> Fields:
        verb = {"PUT": "set", "PATCH": "renew", "DELETE": "delete"}[request.method]
        if "fence_key" in fields:
            lock = self._entries.get(fields["fence_key"].encode())
            if lock is None or lock.revision != fields["fence_revision"]:
                raise _refusal("fenced", verb, key, "the lock is no longer held")
        entry, headers = self._entries.get(key), request.headers or {}
        expected = '"0"' if "if-none-match" in headers else headers.get("if-match")
        if expected not in (None, f'"{entry.revision if entry else 0}"'):
            reason = "the key does not have the expected revision"
            raise _refusal("revision_differs", verb, key, reason)
        if verb == "delete":
            if entry is not None:
                self._remove(key, "delete")
            return {"existed": entry is not None}
        if verb == "set":
            value = fields["value_base64"]
            self._entries[key] = _Entry(value, self._record(key, "set", value_base64=value))
        entry = self._require(key, verb)
        entry.expires = monotonic() + fields.get("ttl_seconds", math.inf)
        return {"revision": entry.revision}

    def _require(self, key: bytes, verb: str) -> _Entry:
        if key not in self._entries:
            raise _refusal("no_such_key", verb, key, "there is no such key")
        return self._entries[key]

    def _remove(self, key: bytes, kind: str) -> None:
        del self._entries[key]
        self._record(key, kind)

    def _record(self, key: bytes, kind: str, **more: str) -> int:
        revision = len(self._changes) + 1
        self._changes.append(
            (key, {"type": kind, **_key_fields(key), "revision": revision, **more})
        )
        return revision

    def _page(self, fields: Fields) -> Fields:
        prefix, cursor = fields["prefix"].encode(), fields.get("after")
        after = prefix + base64.urlsafe_b64decode(cursor[1:] + "==") if cursor else b""
        keys = sorted(key for key in self._entries if key.startswith(prefix) and key > after)
        entries = [self._fields_of(key) for key in keys[: fields["limit"]]]
        # The library builds its own cursors, and only asks whether there is one.
        more = len(keys) > len(entries)
        return {"entries": entries, "next": more or None, "revision": len(self._changes)}

    def _fields_of(self, key: bytes) -> Fields:
        entry, expires_at = self._entries[key], None
        if entry.expires < math.inf:
            left = timedelta(seconds=entry.expires - monotonic())
            expires_at = (datetime.fromtimestamp(wall(), UTC) + left).isoformat()
        value = {"value_base64": entry.value_base64, "revision": entry.revision}
        return {**_key_fields(key), **value, "expires_at": expires_at}


def _concerns_store(path: str) -> bool:
    return path in ("/store", "/kv", "/watch") or path.startswith("/kv/")


def _key_fields(key: bytes) -> Fields:
    return {"key": key.decode(errors="replace"), "key_base64": base64.b64encode(key).decode()}


def _refusal(code: str, verb: str, key: bytes, reason: str) -> TrilogError:
    return TrilogError(code, f"Cannot {verb} {key.decode(errors='replace')!r}: {reason}")
