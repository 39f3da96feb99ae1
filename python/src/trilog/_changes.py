"""Finds the part of a value that its receiver would get changed, and refuses the value."""

import dataclasses
import json
import logging
import re
from collections.abc import Iterable, Iterator, Mapping
from enum import Enum
from typing import Any

from ._constraints import violations
from ._errors import TrilogError
from ._json import MAX_VALUE_BYTES, convert, dumps, dumps_with_pydantic, parsed_value

log = logging.getLogger("trilog")

#: Pydantic writes this text for a secret.
_MASK = "**********"
_SCALARS = (str, int, float, bool, type(None))
_JSON_TYPES = (*_SCALARS, list, dict)
_MISSING = object()

_warned: set[tuple[str, str, str]] = set()


class ChangedValueError(TrilogError):
    """The value has its declared type, but its receiver would get another value."""


@dataclasses.dataclass(frozen=True)
class Values:
    """Writes the values of one queue. `kind` is the declared type of a value, or None."""

    queue: str
    #: With None, a value that would change is refused if it has a declared type, and with True also
    #: if it has none.
    strict_values: bool | None = None

    def input_text(self, value: object, kind: Any, action: str) -> str:
        """Returns the JSON of an input, which is checked in the form that a worker gets."""
        text, strict_values = self._written(value, kind, action)
        _refuse(_masked_secret(value, text), action)
        if kind is not None or strict_values:
            received = convert(kind, json.loads(text), action)
            self._compare(value, received, kind, action, strict_values)
        return text

    def stored(
        self, value: object, kind: Any, action: str, max_bytes: int = MAX_VALUE_BYTES
    ) -> Any:
        """Returns a result, a step, a cursor or a signal in JSON's types."""
        return self.stored_with_text(value, kind, action, max_bytes)[0]

    def stored_with_text(
        self, value: object, kind: Any, action: str, max_bytes: int
    ) -> tuple[Any, str]:
        """Like `stored`, but also returns the JSON text."""
        text, strict_values = self._written(value, kind, action)
        plain = parsed_value(text, action, max_bytes)
        if strict_values is not False:
            _refuse(_masked_secret(value, text), action)
        if kind is not None or strict_values:
            try:
                received = convert(kind, plain, action)
            except TrilogError:
                # The caller converts the value too, and decides what an invalid one means.
                if strict_values:
                    raise
            else:
                self._compare(value, received, kind, action, strict_values)
        return plain, text

    def _compare(
        self, value: object, received: object, kind: Any, action: str, strict_values: bool | None
    ) -> None:
        if strict_values is not False:
            _refuse(_change(value, received, bool(strict_values)), action)
        if (path := next(violations(kind, received), None)) is not None:
            _warn_about_constraints(self.queue, kind, path, action)

    def _written(self, value: object, kind: Any, action: str) -> tuple[str, bool | None]:
        """No released program can rely on a value that only Pydantic writes, so that is strict."""
        try:
            return dumps(value, action), self.strict_values
        except TrilogError:
            if kind is None or (text := dumps_with_pydantic(value)) is None:
                raise
            return text, True


@dataclasses.dataclass(frozen=True)
class _Change:
    #: Indices and keys are in brackets.
    path: str
    reason: str


def _refuse(change: _Change | None, action: str) -> None:
    """The message names the field but not its content, which may be confidential."""
    if change is not None:
        message = f"Cannot {action}: the value{change.path} {change.reason}"
        raise ChangedValueError("invalid_argument", message)


def _warn_about_constraints(queue: str, kind: Any, path: str, action: str) -> None:
    """It is only advice, because the value arrives as it was sent."""
    subject = (queue, repr(kind), re.sub(r"\[.*\]", "[]", path))
    if subject not in _warned:
        _warned.add(subject)
        text = (
            "Queue %s was asked to %s, but the value%s does not meet its Annotated constraints, "
            "which workers do not check for this kind of type. Declare a Pydantic model to "
            "enforce them"
        )
        log.warning(text, queue, action, path)


def _fields_of(value: Any) -> dict[str, Any] | None:
    """Returns the public fields of a model or a dataclass by their paths, or None for others."""
    if (declared := getattr(type(value), "model_fields", None)) is not None:
        extra = {f"[{name!r}]": item for name, item in (value.model_extra or {}).items()}
        return {**{f".{name}": vars(value).get(name) for name in declared}, **extra}
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        names = [field.name for field in dataclasses.fields(value) if field.compare]
        return {f".{name}": getattr(value, name) for name in names if not name.startswith("_")}
    return None


def _masked_secret(value: object, text: str) -> _Change | None:
    """A model whose serializer reveals its secrets leaves no mask in the text."""
    path = next(_secret_paths(value, ""), None) if _MASK in text else None
    if path is None:
        return None
    reason = "is a secret, which would arrive as asterisks. Send a reference to it, or a str"
    return _Change(path, reason)


def _secret_paths(value: Any, path: str) -> Iterator[str]:
    parts: Iterable[tuple[str, Any]] = ()
    if hasattr(value, "get_secret_value"):
        yield path
    elif (fields := _fields_of(value)) is not None:
        parts = fields.items()
    elif isinstance(value, Mapping):
        parts = ((f"[{key!r}]", item) for key, item in value.items())
    elif isinstance(value, list | tuple | set | frozenset):
        parts = ((f"[{at}]", item) for at, item in enumerate(value))
    for step, part in parts:
        yield from _secret_paths(part, path + step)


def _change(sent: Any, received: Any, is_strict: bool) -> _Change | None:
    """Returns a difference. Only a strict queue minds a record that arrives as a dict."""
    if received is _MISSING:
        return _Change("", "would not arrive")
    if type(sent) is type(received) and type(sent) in _SCALARS and sent == received:
        return None
    change = None
    parts = _paired_parts(sent, received, is_strict)
    if parts is None and not _is_same(sent, received, is_strict):
        change = _leaf_change(sent, received)
    for step, sent_part, received_part in parts or ():
        if (found := _change(sent_part, received_part, is_strict)) is not None:
            change = dataclasses.replace(found, path=step + found.path)
            break
    if type(sent) is type(received) or not _is_other_class(sent, received):
        return change
    types = f"{type(received).__name__} instead of {type(sent).__name__}"
    advice = "Declare that class, and give each class of a union a distinct Literal field"
    return _Change("", f"would arrive as {types}. {advice}")


def _is_other_class(sent: Any, received: Any) -> bool:
    """JSON names no class, so a union yields the first one that fits."""
    both = (sent, received)
    if all(isinstance(one, Enum) or hasattr(type(one), "_fields") for one in both):
        # Members of enums and named tuples can be equal across classes.
        return True
    # A generic model has a class for each argument, and their instances are equal.
    return all(_fields_of(one) is not None for one in both) and not _is_same(*both, True)


def _paired_parts(
    sent: Any, received: Any, is_strict: bool
) -> Iterable[tuple[str, Any, Any]] | None:
    """Returns None unless the values can be compared part by part."""
    if type(sent) in _SCALARS:
        return None
    if (fields := _fields_of(sent)) is not None:
        others = _fields_of(received)
        if others is None or (is_strict and type(received) is not type(sent)):
            return None
        return ((path, item, others.get(path, _MISSING)) for path, item in fields.items())
    if isinstance(sent, Mapping) and isinstance(received, Mapping):
        if len(sent) == len(received) and all(type(key) is str for key in sent):
            # The keys may have been given as text, for the declared type to convert.
            by_position = zip(sent.items(), received.values(), strict=True)
            return ((f"[{k!r}]", item, received.get(k, other)) for (k, item), other in by_position)
        if len(sent) == len(received) and any(key not in received for key in sent):
            return None
        return ((f"[{key!r}]", item, received.get(key, _MISSING)) for key, item in sent.items())
    are_sequences = isinstance(sent, list | tuple) and isinstance(received, list | tuple)
    if not are_sequences or len(sent) != len(received):
        return None
    if is_strict and isinstance(sent, tuple) and isinstance(received, list):
        return None
    return ((f"[{at}]", item, received[at]) for at, item in enumerate(sent))


def _is_same(sent: Any, received: Any, is_strict: bool) -> bool:
    is_sent_json, is_received_json = type(sent) in _JSON_TYPES, type(received) in _JSON_TYPES
    if is_sent_json and not is_received_json and sent is not None:
        # The sender has given the JSON form, for the declared type to convert.
        return True
    if not is_strict and type(received) is dict and _fields_of(sent) is not None:
        return True
    defines_equality = any("__eq__" in vars(base) for base in type(sent).__mro__[:-1])
    if type(sent) is type(received) and not defines_equality:
        return sent is received or not isinstance(sent, Enum)
    try:
        return bool(sent == received or (sent != sent and received != received))
    except TypeError, ValueError, ArithmeticError:
        # An array of NumPy, for example, has no truth value.
        return True


def _leaf_change(sent: Any, received: Any) -> _Change:
    if isinstance(sent, Mapping) and isinstance(received, Mapping):
        return _Change("", "would arrive with strings as its keys. Declare the type of the keys")
    if type(sent) is not type(received):
        types = f"{type(received).__name__} instead of {type(sent).__name__}"
        return _Change(
            "",
            (
                f"would arrive as {types}. Check its declared type, and whether the field is "
                "excluded from serialization"
            ),
        )
    reason = (
        "would arrive changed. Check whether a validator converts it a second time, and whether "
        "the field is excluded from serialization"
    )
    return _Change("", reason)
