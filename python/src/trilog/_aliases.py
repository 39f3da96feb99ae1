"""Lets a Pydantic model read the JSON that it has written.

A model is written with its serialization aliases, but validated by its validation aliases. Where
these differ, the field would silently get its default.
"""

import contextlib
import dataclasses
import functools
import types
from collections import abc
from typing import Annotated, Any, Union, get_args, get_origin, get_type_hints

from typing_extensions import is_typeddict

_Path = tuple[str | int, ...]


def with_validation_names(kind: Any, value: Any) -> Any:
    """Returns parsed JSON in which each field has a name that the models in `kind` read."""
    is_plain = get_origin(kind) is None and isinstance(kind, type) and not _has_moves(kind)
    return value if is_plain else _renamed(kind, value)


def written_names(model: Any) -> list[str]:
    return [_written_name(name, field) for name, field in model.model_fields.items()]


def _written_name(name: str, field: Any) -> str:
    return str(field.serialization_alias or name)


def _read_paths(model: Any, name: str, field: Any) -> list[_Path]:
    config = model.model_config
    alias = field.validation_alias if config.get("validate_by_alias", True) else None
    choices = [] if alias is None else getattr(alias, "choices", [alias])
    paths = [(one,) if isinstance(one, str) else tuple(one.path) for one in choices]
    if not paths or config.get("populate_by_name") or config.get("validate_by_name"):
        paths.append((name,))
    return paths


@functools.cache
def _moves_of(model: Any) -> dict[str, list[_Path]]:
    """Maps each name that a model writes but does not read to the places that it reads instead."""
    fields = getattr(model, "model_fields", {})
    paths = {name: _read_paths(model, name, field) for name, field in fields.items()}
    read = {path for own in paths.values() for path in own}
    written = {name: _written_name(name, field) for name, field in fields.items()}
    return {written[name]: paths[name] for name in fields if (written[name],) not in read}


@functools.cache
def _field_types(kind: type) -> dict[str, Any]:
    """Returns the types of a record's fields by their written names, or nothing for other types."""
    if (fields := getattr(kind, "model_fields", None)) is not None:
        return {_written_name(name, field): field.annotation for name, field in fields.items()}
    if dataclasses.is_dataclass(kind) or is_typeddict(kind):
        # Pydantic can resolve the names of local classes, which are out of reach here.
        with contextlib.suppress(NameError):
            return get_type_hints(kind)
    return {}


@functools.cache
def _has_moves(model: type) -> bool:
    pending: list[Any] = [model]
    seen = set()
    while pending:
        kind = pending.pop()
        origin = get_origin(kind) or kind
        pending += get_args(kind)
        if id(origin) in seen:
            continue
        seen.add(id(origin))
        if not isinstance(origin, type):
            pending += [origin.__value__] if hasattr(origin, "__value__") else []
        elif _moves_of(origin):
            return True
        else:
            pending += _field_types(origin).values()
    return False


def _renamed(kind: Any, value: Any) -> Any:
    if not isinstance(value, dict | list):
        return value
    origin, arguments = get_origin(kind) or kind, get_args(kind)
    if origin is Annotated:
        return _renamed(arguments[0], value)
    if origin in (Union, types.UnionType):
        return _renamed_for_union(arguments, value)
    if not isinstance(origin, type):
        return _renamed(origin.__value__, value) if hasattr(origin, "__value__") else value
    if getattr(origin, "__pydantic_root_model__", False):
        return _renamed(_field_types(origin)["root"], value)
    if isinstance(value, list):
        if origin is tuple and ... not in arguments and len(arguments) == len(value):
            return list(map(_renamed, arguments, value, strict=False))
        has_items = arguments and not issubclass(origin, abc.Mapping)
        return [_renamed(arguments[0], item) for item in value] if has_items else value
    if _field_types(origin):
        return _renamed_record(origin, value)
    if issubclass(origin, abc.Mapping) and arguments:
        return {key: _renamed(arguments[-1], item) for key, item in value.items()}
    return value


def _renamed_for_union(members: tuple[Any, ...], value: Any) -> Any:
    """Applies the members that have written the most of an object's fields."""

    def count_unknown(member: Any) -> int:
        while get_origin(member) is Annotated:
            member = get_args(member)[0]
        origin = get_origin(member) or member
        if not isinstance(value, dict) or not isinstance(origin, type):
            return 0
        return len(value.keys() - _field_types(origin).keys())

    counts = list(map(count_unknown, members))
    for member, count in zip(members, counts, strict=True):
        if count == min(counts):
            value = _renamed(member, value)
    return value


def _renamed_record(record: Any, value: dict[str, Any]) -> dict[str, Any]:
    kinds = _field_types(record)
    renamed = {name: _renamed(kinds.get(name), item) for name, item in value.items()}
    for name, paths in _moves_of(record).items():
        if name not in value or any(_has_path(value, path) for path in paths):
            continue
        # A validator of the whole model may look for the written name, so it stays if it can.
        is_kept = record.model_config.get("extra") in (None, "ignore")
        item = renamed[name] if is_kept else renamed.pop(name)
        renamed = _with_item(renamed, paths[0], item)
    return renamed


def _has_path(value: Any, path: _Path) -> bool:
    for key in path:
        if not isinstance(value, dict | list):
            return False
        try:
            value = value[key]  # type: ignore[index]
        except LookupError, TypeError:
            return False
    return True


def _with_item(container: Any, path: _Path, item: Any) -> Any:
    if not path:
        return item
    key, rest = path[0], path[1:]
    if isinstance(key, str):
        fields = container if isinstance(container, dict) else {}
        return {**fields, key: _with_item(fields.get(key), rest, item)}
    items = list(container) if isinstance(container, list) else []
    items += [None] * (max(key + 1, -key) - len(items))
    items[key] = _with_item(items[key], rest, item)
    return items
