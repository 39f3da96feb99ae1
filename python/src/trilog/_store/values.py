"""The keys and values that programs pass to the store, and the entries that they receive."""

import base64
import json
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Literal, Protocol

from .._errors import TrilogError, invalid
from .._json import dumps
from .._options import Duration, Fields, seconds_of

_MAX_KEY_BYTES = 4 * 1024
_MAX_VALUE_BYTES = 1024 * 1024
_MAX_TTL_SECONDS = 3652 * 24 * 3600


class Fence(Protocol):
    """The proof that the caller holds a lock. The result of `client.lock` is a fence."""

    @property
    def key(self) -> str:
        """The key of the lock."""

    @property
    def token(self) -> int:
        """The revision that the lock's key must have."""


@dataclass(frozen=True)
class KvEntry:
    """A key with its value."""

    #: The key as text.
    key: str
    #: The key as bytes, for keys that are not valid UTF-8.
    key_bytes: bytes
    #: The value.
    value: bytes
    #: The revision of the write that set the value.
    revision: int
    #: The time at which the key expires, if it does.
    expires_at: datetime | None

    def text(self) -> str:
        """Returns the value as text. Raises `malformed` if it is not valid UTF-8."""
        return text_of(repr(self.key), self.value)

    def json(self) -> Any:
        """Returns the value parsed as JSON. Raises `malformed` if it is not JSON."""
        return json_of(repr(self.key), self.value)


@dataclass(frozen=True)
class KvChange:
    """A change to a key."""

    #: Whether the key was set, was deleted or expired.
    type: Literal["set", "delete", "expire"]
    #: The key as text.
    key: str
    #: The key as bytes, for keys that are not valid UTF-8.
    key_bytes: bytes
    #: The new value, or None if the key was deleted or expired.
    value: bytes | None
    #: The revision of the change. Revisions grow, but are not consecutive.
    revision: int

    def text(self) -> str:
        """Returns the new value as text, or "" if there is none. Raises `malformed`."""
        return text_of(repr(self.key), self.value)

    def json(self) -> Any:
        """Returns the new value parsed as JSON, or None if there is none. Raises `malformed`."""
        return json_of(repr(self.key), self.value)


@dataclass(frozen=True)
class KvPage:
    """The result of `list`."""

    #: The entries, sorted by the bytes of their keys.
    entries: list[KvEntry]
    #: Whether `limit` may have left out further keys.
    more: bool
    #: The revision at which the store had exactly these keys and values. A watch after it
    #: continues with the next change.
    revision: int


def text_of(owner: str, value: bytes | None) -> str:
    try:
        return (value or b"").decode()
    except UnicodeError as error:
        reason = "its value is not valid UTF-8. The attribute value has its bytes"
        message = f"Cannot read {owner}: {reason}"
        raise TrilogError("malformed", message) from error


def json_of(owner: str, value: bytes | None) -> Any:
    try:
        return None if value is None else json.loads(text_of(owner, value))
    except ValueError as error:
        raise TrilogError("malformed", f"Cannot read {owner}: its value is not JSON") from error


def _bytes_in(fields: Fields, name: str) -> bytes:
    exact = fields.get(f"{name}_base64")
    return str(fields[name]).encode() if exact is None else base64.b64decode(exact)


def entry_of(fields: Fields) -> KvEntry:
    expiry = fields["expires_at"]
    expires_at = expiry and datetime.fromisoformat(expiry)
    key, value = _bytes_in(fields, "key"), _bytes_in(fields, "value")
    return KvEntry(fields["key"], key, value, fields["revision"], expires_at)


def change_of(fields: Fields) -> KvChange:
    key = _bytes_in(fields, "key")
    value = _bytes_in(fields, "value") if fields["type"] == "set" else None
    return KvChange(fields["type"], fields["key"], key, value, fields["revision"])


def prefix_bytes(prefix: object, noun: str = "prefix") -> bytes:
    try:
        encoded = prefix.encode() if isinstance(prefix, str) else prefix
    except UnicodeError:
        encoded = None
    if not isinstance(encoded, bytes | bytearray | memoryview):
        reason = "it must be bytes, or a str that is valid Unicode"
        raise TrilogError("invalid_key", f"Cannot use {noun}: {reason}")
    if len(result := bytes(encoded)) > _MAX_KEY_BYTES:
        reason = f"a key has at most 4 KiB, not {len(result)} bytes"
        raise TrilogError("key_too_large", f"Cannot use {noun}: {reason}")
    return result


def key_bytes(key: object, noun: str = "key") -> bytes:
    if not (encoded := prefix_bytes(key, noun)):
        raise TrilogError("invalid_key", f"Cannot use {noun}: it is empty")
    return encoded


def text_start(key: bytes) -> str:
    """Returns the longest start that is valid UTF-8, because parameters carry only text."""
    try:
        return key.decode()
    except UnicodeDecodeError as error:
        return key[: error.start].decode()


def value_bytes(key: bytes, value: object) -> bytes:
    action = f"set {key.decode(errors='replace')!r}"
    if not isinstance(value, str | bytes | bytearray | memoryview):
        value = dumps(value, action)
    try:
        encoded = value.encode() if isinstance(value, str) else bytes(value)
    except UnicodeError as error:
        raise invalid(action, str(error)) from error
    if len(encoded) > _MAX_VALUE_BYTES:
        reason = f"a value has at most 1 MiB, not {len(encoded)} bytes"
        raise TrilogError("value_too_large", f"Cannot {action}: {reason}")
    return encoded


def ttl_seconds(ttl: Duration, name: str = "ttl", minimum: float = 0.001) -> float:
    if not minimum <= (seconds := seconds_of(name, ttl)) <= _MAX_TTL_SECONDS:
        raise invalid(f"use option {name}", f"it is not between {minimum} seconds and ten years")
    return seconds


def whole_option(name: str, value: object, minimum: int = 0) -> int:
    if isinstance(value, bool) or not isinstance(value, int) or value < minimum:
        raise invalid(f"use option {name}", f"it is not an integer of at least {minimum}")
    return value
