"""Converts values to JSON, and JSON to dataclasses, Pydantic models and other declared types."""

import contextlib
import dataclasses
import functools
import importlib
import importlib.util
import json
import math
import re
import sys
import types
from collections import abc
from collections.abc import Iterator
from datetime import date, datetime, time
from decimal import Decimal
from enum import Enum
from typing import (
    Annotated,
    Any,
    Literal,
    NotRequired,
    Required,
    TypeVar,
    Union,
    get_args,
    get_origin,
    get_type_hints,
)
from uuid import UUID

from typing_extensions import is_typeddict

from ._aliases import with_validation_names, written_names
from ._clock import real_type
from ._errors import TrilogError, invalid
from ._interruptions import is_interruption

MAX_VALUE_BYTES = 65_536
#: The limit of a cursor and a restart's state, and of a step's value within one request.
MAX_STEP_VALUE_BYTES = 256 * 1024
#: The limit of a step's value.
MAX_LARGE_VALUE_BYTES = 4 * 1024 * 1024
#: A server refuses deeper values, and pickle cannot pass much deeper ones to the supervisor.
_MAX_DEPTH = 100
#: An integer with fewer digits is within the range of a float.
_LONG_INTEGER = re.compile(r"(?<!\d)\d{309}")

_COLLECTIONS: dict[Any, Any] = {list: list, abc.Sequence: list, set: set, frozenset: frozenset}
_JSON_KEYS = (str, int, float, type(None))
_FROM_TEXT = (real_type(datetime), real_type(date), time, UUID, Decimal)


class UnresolvedTypeError(TrilogError):
    """The program is at fault, and not the value that was to be converted."""

    def __init__(self, record: type, cause: NameError) -> None:
        action = f"read the field types of {record.__module__}.{record.__qualname__}"
        advice = "Import or define that type at the top level of the module, outside TYPE_CHECKING"
        super().__init__("invalid_argument", f"Cannot {action}: {cause}. {advice}")


def _plain(value: Any) -> Any:
    # A model is recognised by its methods, so that Pydantic need not be installed.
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
    reason = f"a value of type {type(value).__name__} is not JSON"
    if isinstance(value, abc.Coroutine):
        reason += ". Await it, which needs a handler that is declared with async def"
    raise TypeError(reason)


def _plain_by_pydantic(value: Any) -> Any:
    try:
        return _plain(value)
    except TypeError:
        return importlib.import_module("pydantic_core").to_jsonable_python(value)


def _with_plain_keys(value: Any, plain: abc.Callable[[Any], Any]) -> Any:
    """Converts a whole value, because the encoder passes no keys to its `default` function."""
    if isinstance(value, _JSON_KEYS):
        return value
    if isinstance(value, list | tuple):
        return [_with_plain_keys(item, plain) for item in value]
    if not isinstance(value, dict):
        return _with_plain_keys(plain(value), plain)
    converted = {}
    for key, item in value.items():
        plain_key = _with_plain_keys(key, plain)
        if not isinstance(plain_key, _JSON_KEYS):
            raise TypeError(f"a key of type {type(key).__name__} is not JSON")
        converted[plain_key] = _with_plain_keys(item, plain)
    if len(converted) < len(value):
        raise ValueError("two keys of a dict are the same in JSON")
    return converted


_ENCODER = json.JSONEncoder(
    ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=_plain
)


def dumps(value: object, action: str) -> str:
    """Returns compact JSON, or raises an error that says which `action` has failed."""
    try:
        try:
            text = _ENCODER.encode(value)
        except TypeError:
            text = _ENCODER.encode(_with_plain_keys(value, _plain))
    except (TypeError, ValueError, RecursionError) as error:
        raise invalid(action, str(error)) from error
    try:
        text.encode()
    except UnicodeEncodeError:
        # UTF-8 lacks unpaired surrogates. Python's escapes for them are also those of JSON.
        return text.encode(errors="backslashreplace").decode()
    return text


@functools.cache
def has_pydantic() -> bool:
    return importlib.util.find_spec("pydantic_core") is not None


def dumps_with_pydantic(value: object) -> str | None:
    """Like `dumps`, but Pydantic writes the types that this module lacks. None if it cannot."""
    if not has_pydantic():
        return None
    try:
        return dumps(_with_plain_keys(value, _plain_by_pydantic), "write the value")
    except TrilogError, TypeError, ValueError, RuntimeError:
        return None


def as_json(value: object, action: str, max_bytes: int = MAX_VALUE_BYTES) -> Any:
    """Returns a copy of a value that consists only of JSON's types."""
    return parsed_value(dumps(value, action), action, max_bytes)


def parsed_value(text: str, action: str, max_bytes: int = MAX_VALUE_BYTES) -> Any:
    """Parses the JSON of a value, or raises if a server would not store it."""
    if (size := len(text.encode())) > max_bytes:
        reason = f"it has {size:,} bytes as JSON, and the limit is {max_bytes:,}"
        raise TrilogError("value_too_large", f"Cannot {action}: {reason}")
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


def is_record(kind: Any) -> bool:
    origin = get_origin(kind) or kind
    return dataclasses.is_dataclass(origin) or is_typeddict(origin)


@functools.cache
def hints_of(kind: Any) -> dict[str, Any]:
    """Returns the types of a record's fields, with the arguments of it and its bases filled in."""
    origin = get_origin(kind) or kind
    try:
        declared = get_type_hints(origin)
    except NameError as error:
        raise UnresolvedTypeError(origin, error) from None
    hints = dict(declared)
    for base in filter(is_record, reversed(vars(origin).get("__orig_bases__", origin.__bases__))):
        for name, hint in get_type_hints(get_origin(base) or base).items():
            if declared[name] == hint:
                hints[name] = hints_of(base)[name]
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
    if origin is Annotated:
        if has_pydantic():
            return _convert_by_pydantic(kind, value, path)
        return _convert(get_args(kind)[0], value, path)
    if type(kind).__name__ == "TypeAliasType":
        return _convert(kind.__value__, value, path)
    if kind is None:
        return _typed(type(None), value, path)
    if hasattr(kind, "__supertype__"):
        return _convert(kind.__supertype__, value, path)
    if hasattr(origin, "model_validate_json"):
        # A strict model accepts a date as text only if it parses the JSON itself.
        with _reasons_without_values(path):
            return origin.model_validate_json(json.dumps(with_validation_names(origin, value)))
    if origin in (Union, types.UnionType):
        return _first_match(get_args(kind), value, path)
    if origin is Literal:
        return _literal(get_args(kind), value, path)
    if is_record(kind):
        return _record(kind, _typed(dict, value, path), path)
    if origin in (dict, abc.Mapping):
        keys, values = get_args(kind) or (Any, Any)
        return {
            _key(keys, key, f"a key of {path}"): _convert(values, item, f"{path}.{key}")
            for key, item in _typed(dict, value, path).items()
        }
    if origin is tuple or origin in _COLLECTIONS:
        return _collection(origin, get_args(kind), _typed(list, value, path), path)
    return _scalar(kind, value, path)


def _literal(choices: tuple[Any, ...], value: Any, path: str) -> Any:
    for choice in choices:
        written = choice.value if isinstance(choice, Enum) else choice
        if type(written) is type(value) and written == value:
            return choice
    raise ValueError(f"{path} is not one of {', '.join(map(repr, choices))}")


def _key(kind: Any, key: str, path: str) -> Any:
    """JSON writes a number, a bool or None as text if it is a key."""
    if kind is int:
        return int(key)
    try:
        return _convert(kind, key, path)
    except ValueError as error:
        try:
            return _convert(kind, json.loads(key), path)
        except ValueError:
            raise error from None


def _convert_by_pydantic(kind: Any, value: Any, path: str) -> Any:
    if not has_pydantic():
        raise ValueError(f"{path} is declared as {kind}, which needs the package pydantic")
    if (adapter := adapter_of(kind)) is None:
        raise ValueError(f"{path} is declared as {kind}, which JSON cannot represent")
    # The argument would override the configuration of a model, as in a discriminated union.
    strict = None if _has_model(kind) else True
    with _reasons_without_values(path):
        return adapter.validate_json(json.dumps(with_validation_names(kind, value)), strict=strict)


@contextlib.contextmanager
def _reasons_without_values(path: str) -> Iterator[None]:
    """Pydantic's message quotes the input, which would reach logs and a history without inputs."""
    try:
        yield
    except ValueError as error:
        if not hasattr(error, "errors"):
            raise
        places = [(".".join(map(str, (path, *one["loc"]))), one["msg"]) for one in error.errors()]
        raise ValueError("; ".join(f"{place}: {text}" for place, text in places)) from None


def _has_model(kind: Any) -> bool:
    return hasattr(kind, "model_validate_json") or any(map(_has_model, get_args(kind)))


def adapter_of(kind: Any) -> Any:
    """Returns Pydantic's validator for a type, or None if it has none."""
    try:
        # The metadata of `Annotated` need not be hashable.
        return _cached_adapter(kind) if _is_hashable(kind) else _cached_adapter.__wrapped__(kind)
    except Exception as error:
        if is_interruption(error):
            raise
        # Pydantic's errors about schemas have no common class.
        return None


@functools.cache
def _cached_adapter(kind: Any) -> Any:
    return importlib.import_module("pydantic").TypeAdapter(kind)


def _is_hashable(kind: Any) -> bool:
    try:
        hash(kind)
    except TypeError:
        return False
    return True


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
    if is_record(kind):
        return len(value.keys() - hints_of(kind).keys())
    if fields := getattr(origin, "model_fields", None):
        aliases = (field.alias for field in fields.values())
        return len(value.keys() - {*fields, *aliases, *written_names(origin)})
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
    hints, kind = hints_of(kind), get_origin(kind) or kind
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
    # JSON has one type of number, so 1.0 may arrive as 1, and 1 as 1.0.
    if kind is float and type(value) is int:
        if abs(value) > sys.float_info.max:
            raise ValueError(f"{path} is too large for a float")
        return float(value)
    if kind is int and type(value) is float and value.is_integer() and abs(value) < 2**53:
        return int(value)
    if kind in (str, int, float, bool, type(None)):
        return _typed(kind, value, path)
    kind = real_type(kind)
    is_enum = isinstance(kind, type) and issubclass(kind, Enum)
    if not is_enum and kind not in _FROM_TEXT:
        return _convert_by_pydantic(kind, value, path)
    try:
        if is_enum:
            return kind(value)
        text = _typed(str, value, path)
        return kind(text) if kind in (UUID, Decimal) else kind.fromisoformat(text)
    except ValueError, ArithmeticError:
        raise ValueError(f"{path} is not a valid {kind.__name__}") from None


def time_of(text: str) -> datetime:
    return datetime.fromisoformat(text)
