"""Converts values to JSON, and JSON to dataclasses, Pydantic models and other declared types."""

import dataclasses
import functools
import json
import math
import re
import sys
import types
from collections import abc
from datetime import date, datetime, time
from decimal import Decimal
from enum import Enum
from typing import Any, Literal, TypeVar, Union, get_args, get_origin
from uuid import UUID

from typing_extensions import NotRequired, Required, get_type_hints, is_typeddict

from ._errors import TrilogError, invalid

MAX_VALUE_BYTES = 65_536
#: A server refuses deeper values, and pickle cannot pass much deeper ones to the lease process.
_MAX_DEPTH = 100
#: An integer with fewer digits is within the range of a float.
_LONG_INTEGER = re.compile(r"(?<!\d)\d{309}")

_COLLECTIONS: dict[Any, Any] = {list: list, abc.Sequence: list, set: set, frozenset: frozenset}
_FROM_TEXT = (datetime, date, time, UUID, Decimal)


def _plain(value: Any) -> Any:
    # Pydantic is recognised by its methods, so that it is never imported.
    if hasattr(value, "model_dump"):
        return value.model_dump(mode="json", by_alias=True, round_trip=True)
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if isinstance(value, Enum):
        return value.value
    if isinstance(value, date | time):
        return value.isoformat()
    if isinstance(value, UUID | Decimal):
        return str(value)
    if isinstance(value, set | frozenset):
        return list(value)
    raise TypeError(f"a value of type {type(value).__name__} is not JSON")


_ENCODER = json.JSONEncoder(
    ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=_plain
)


def dumps(value: object, action: str, max_bytes: int | None = None) -> str:
    """Returns compact JSON, or raises an error that says which `action` has failed."""
    try:
        text = _ENCODER.encode(value)
        size = len(text.encode())
    except (TypeError, ValueError, RecursionError) as error:
        raise invalid(action, str(error)) from error
    if max_bytes is not None and size > max_bytes:
        reason = f"it has {size:,} bytes as JSON, and the limit is {max_bytes:,}"
        raise TrilogError("value_too_large", f"Cannot {action}: {reason}")
    return text


def as_json(value: object, action: str, max_bytes: int = MAX_VALUE_BYTES) -> Any:
    """Returns a copy of a value that consists only of JSON's types."""
    text = dumps(value, action, max_bytes)
    copy = json.loads(text)
    if _LONG_INTEGER.search(text) and _has_huge_integer(text):
        raise invalid(action, "it has an integer beyond 1.8e308. Convert that to a string")
    if text.count("[") + text.count("{") > _MAX_DEPTH and _depth_of(copy) > _MAX_DEPTH:
        raise invalid(action, f"it is nested more than {_MAX_DEPTH} levels deep")
    return copy


def _has_huge_integer(text: str) -> bool:
    integers: list[str] = []
    json.loads(text, parse_int=integers.append)
    return any(math.isinf(float(digits)) for digits in integers)


def _depth_of(value: Any) -> int:
    depth, level = 0, [value]
    while level := [one for one in level if isinstance(one, list | dict)]:
        depth += 1
        level = [item for one in level for item in (one.values() if type(one) is dict else one)]
    return depth


def convert(kind: Any, value: Any, action: str) -> Any:
    """Converts parsed JSON to `kind` unless that is None, or raises `invalid_argument`."""
    if kind is None:
        return value
    try:
        return _convert(kind, value, "the value")
    except ValueError as error:
        raise invalid(action, str(error)) from error


def _is_record(kind: Any) -> bool:
    origin = get_origin(kind) or kind
    return dataclasses.is_dataclass(origin) or is_typeddict(origin)


@functools.cache
def _hints_of(kind: Any) -> dict[str, Any]:
    """Returns the types of a record's fields, with the arguments of it and its bases filled in."""
    origin = get_origin(kind) or kind
    declared = get_type_hints(origin)
    hints = dict(declared)
    for base in filter(_is_record, reversed(vars(origin).get("__orig_bases__", origin.__bases__))):
        for name, hint in get_type_hints(get_origin(base) or base).items():
            if declared[name] == hint:
                hints[name] = _hints_of(base)[name]
    arguments = dict(zip(getattr(origin, "__parameters__", ()), get_args(kind), strict=False))
    return {name: _filled_in(hint, arguments) for name, hint in hints.items()}


def _filled_in(hint: Any, arguments: dict[Any, Any]) -> Any:
    if isinstance(hint, TypeVar):
        return arguments.get(hint, hint)
    if arguments and get_origin(hint) and (parameters := getattr(hint, "__parameters__", ())):
        return hint[tuple(arguments.get(one, one) for one in parameters)]
    return hint


def _convert(kind: Any, value: Any, path: str) -> Any:
    origin = get_origin(kind) or kind
    if kind is Any or kind is object or isinstance(kind, TypeVar):
        return value
    if hasattr(kind, "__supertype__"):
        return _convert(kind.__supertype__, value, path)
    if hasattr(origin, "model_validate_json"):
        # A strict model accepts a date as text only if it parses the JSON itself.
        return origin.model_validate_json(json.dumps(value))
    if origin in (Union, types.UnionType):
        return _first_match(get_args(kind), value, path)
    if origin is Literal:
        if any(type(one) is type(value) and one == value for one in get_args(kind)):
            return value
        raise ValueError(f"{path} is not one of {', '.join(map(repr, get_args(kind)))}")
    if _is_record(kind):
        return _record(kind, _typed(dict, value, path), path)
    if origin in (dict, abc.Mapping):
        keys, values = get_args(kind) or (Any, Any)
        return {
            int(key) if keys is int else _convert(keys, key, f"a key of {path}"): _convert(
                values, item, f"{path}.{key}"
            )
            for key, item in _typed(dict, value, path).items()
        }
    if origin is tuple or origin in _COLLECTIONS:
        return _collection(origin, get_args(kind), _typed(list, value, path), path)
    return _scalar(kind, value, path)


def _typed(kind: type, value: Any, path: str) -> Any:
    if type(value) is not kind:
        raise ValueError(f"{path} is of type {type(value).__name__}, not {kind.__name__}")
    return value


def _first_match(kinds: tuple[Any, ...], value: Any, path: str) -> Any:
    if type(value) in kinds:
        return value
    reasons = []
    # A record with fewer fields would match too, and silently drop the others.
    for kind in sorted(kinds, key=lambda kind: _count_unknown_fields(kind, value)):
        try:
            return _convert(kind, value, path)
        except ValueError as error:
            reasons.append(str(error))
    raise ValueError("; ".join(reasons))


def _count_unknown_fields(kind: Any, value: Any) -> int:
    origin = get_origin(kind) or kind
    if type(value) is not dict:
        return 0
    if _is_record(kind):
        return len(value.keys() - _hints_of(kind).keys())
    if fields := getattr(origin, "model_fields", None):
        return len(value.keys() - {*fields, *(field.alias for field in fields.values())})
    return 0


@functools.cache
def _required_keys_of(kind: Any) -> list[str]:
    """`__required_keys__` overlooks the qualifiers of annotations that are stored as text."""
    is_required: dict[Any, bool] = {Required: True, NotRequired: False}
    return [
        name
        for name, hint in get_type_hints(kind, include_extras=True).items()
        if is_required.get(get_origin(hint), name in kind.__required_keys__)
    ]


def _record(kind: Any, value: dict[str, Any], path: str) -> Any:
    """Ignores unknown fields, because a newer deployment may have added them."""
    hints, kind = _hints_of(kind), get_origin(kind) or kind
    if is_typeddict(kind):
        names, required = list(hints), _required_keys_of(kind)
    else:
        fields = [field for field in dataclasses.fields(kind) if field.init]
        names = [field.name for field in fields]
        required = [one.name for one in fields if one.default is one.default_factory]
    for name in required:
        if name not in value:
            raise ValueError(f"{path} has no field {name}")
    given = [name for name in names if name in value]
    return kind(**{name: _convert(hints[name], value[name], f"{path}.{name}") for name in given})


def _collection(origin: Any, kinds: tuple[Any, ...], items: list[Any], path: str) -> Any:
    if origin is not tuple or not kinds or kinds[-1] is ...:
        kinds = (kinds[0] if kinds else Any,) * len(items)
    if len(kinds) != len(items):
        raise ValueError(f"{path} has {len(items)} items, not {len(kinds)}")
    converted = (_convert(kinds[at], item, f"{path}[{at}]") for at, item in enumerate(items))
    return _COLLECTIONS.get(origin, tuple)(converted)


def _scalar(kind: Any, value: Any, path: str) -> Any:
    # JSON has one type of number, so 1.0 may arrive as 1.
    if kind is float and type(value) is int:
        if abs(value) > sys.float_info.max:
            raise ValueError(f"{path} is too large for a float")
        return float(value)
    if kind in (str, int, float, bool, type(None)):
        return _typed(kind, value, path)
    is_enum = isinstance(kind, type) and issubclass(kind, Enum)
    if not is_enum and kind not in _FROM_TEXT:
        raise ValueError(f"{path} is declared as {kind}, which needs a Pydantic model")
    try:
        if is_enum:
            return kind(value)
        text = _typed(str, value, path)
        return kind(text) if kind in (UUID, Decimal) else kind.fromisoformat(_with_offset(text))
    except (ValueError, ArithmeticError):
        raise ValueError(f"{path} is not a valid {kind.__name__}") from None


def _with_offset(text: str) -> str:
    """Python 3.10 does not read the Z with which JavaScript ends a time."""
    return f"{text[:-1]}+00:00" if text.endswith("Z") else text


def time_of(text: str) -> datetime:
    return datetime.fromisoformat(_with_offset(text))
