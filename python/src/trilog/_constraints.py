"""Finds the fields of dataclasses and TypedDicts whose `Annotated` metadata would have mattered.

Workers ignore that metadata. If they applied it, jobs that are already stored could become invalid.
"""

import copy
import functools
import types
from collections.abc import Iterator
from typing import (
    Annotated,
    Any,
    Literal,
    NotRequired,
    Required,
    Union,
    get_args,
    get_origin,
    get_type_hints,
)

from typing_extensions import is_typeddict

from ._interruptions import is_interruption
from ._json import adapter_of, has_pydantic, hints_of, is_record

_QUALIFIERS: tuple[Any, ...] = (Required, NotRequired)
_SCALARS = frozenset((str, int, float, bool, type(None)))


def violations(kind: Any, value: Any, path: str = "") -> Iterator[str]:
    """Yields the paths of the fields that Pydantic would refuse or convert in a decoded value."""
    origin, arguments = get_origin(kind) or kind, get_args(kind)
    # Outside a record, Pydantic has applied the metadata.
    if origin is Annotated or not has_pydantic():
        return
    if type(kind).__name__ == "TypeAliasType":
        yield from violations(kind.__value__, value, path)
    elif origin in (Union, types.UnionType):
        for member in arguments:
            # A union that names the value's own type has not decoded it as another member.
            if member is type(value) or type(value) not in arguments:
                yield from violations(member, value, path)
    elif is_record(kind):
        yield from _field_violations(kind, value, path)
    elif arguments and isinstance(value, dict):
        for key, item in value.items():
            if type(item) not in _SCALARS:
                yield from violations(arguments[-1], item, f"{path}[{key!r}]")
    elif arguments and isinstance(value, list | tuple | set | frozenset):
        is_positional = len(arguments) == len(value) and arguments[-1] is not ...
        for at, item in enumerate(value):
            if type(item) not in _SCALARS:
                yield from violations(arguments[at if is_positional else 0], item, f"{path}[{at}]")


def _field_violations(kind: Any, value: Any, path: str) -> Iterator[str]:
    origin = get_origin(kind) or kind
    is_dict, validates_itself = is_typeddict(origin), hasattr(origin, "__pydantic_validator__")
    if validates_itself or type(value) is not (dict if is_dict else origin):
        return
    if is_dict and not _can_be(hints_of(kind), value):
        return
    adapters = _adapters_of(origin)
    for name, hint in hints_of(kind).items():
        item = value.get(name) if is_dict else getattr(value, name, None)
        if item is None:
            continue
        if name in adapters and not _is_kept(adapters[name], item):
            yield f"{path}.{name}"
        if type(item) not in _SCALARS:
            yield from violations(hint, item, f"{path}.{name}")


def _can_be(hints: dict[str, Any], value: dict[str, Any]) -> bool:
    """Only its keys and its literals tell which TypedDict of a union a value is."""
    return value.keys() <= hints.keys() and all(
        get_origin(hints[name]) is not Literal or item in get_args(hints[name])
        for name, item in value.items()
    )


@functools.cache
def _adapters_of(record: Any) -> dict[str, Any]:
    adapters = {}
    for name, hint in get_type_hints(record, include_extras=True).items():
        bare = get_args(hint)[0] if get_origin(hint) in _QUALIFIERS else hint
        if _has_metadata(bare) and (adapter := adapter_of(bare)) is not None:
            adapters[name] = adapter
    return adapters


def _has_metadata(hint: Any) -> bool:
    return get_origin(hint) is Annotated or any(map(_has_metadata, get_args(hint)))


def _is_kept(adapter: Any, value: Any) -> bool:
    try:
        # A validator may change its argument, which can be a part of the value to be stored.
        return bool(adapter.validate_python(copied := copy.deepcopy(value)) == copied)
    except Exception as error:
        if is_interruption(error):
            raise
        # The application's validator can raise anything, and must not prevent the sending.
        return False
