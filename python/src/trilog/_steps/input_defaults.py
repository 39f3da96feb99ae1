"""Keeps the values that a type adds to a job's input, such as a UUID, equal in all runs."""

import contextlib
import copy
import json
from collections.abc import Iterator
from typing import Any

from .._attempt import Attempt
from .._errors import TrilogError
from .._json import convert, dumps

#: The TypeScript library stores the same list of `[path, value]` in this cursor.
CURSOR = "trilog-defaults"

_Path = tuple[str, ...]


class InputDefaults:
    """Finding the defaults costs more than a simple job, so it waits until they must be stored."""

    def __init__(self, attempt: Attempt, data: Any) -> None:
        self._kind, self._text = attempt.queue.input, attempt.job["message"]
        self.data = data
        #: The handler may change `data`, but not this second conversion.
        self._copy = self._converted(self._input())
        self._added: dict[_Path, object] | None = None
        #: Whether a new run would get the same input, even if nothing is stored.
        self.are_repeatable = self._equals_copy()

    def _equals_copy(self) -> bool:
        try:
            return bool(self.data == self._copy)
        except Exception:  # A field such as an array of NumPy cannot be compared.
            return False

    def restore(self, cursor: object) -> None:
        """Precedes the handler, and puts the values of earlier runs into `data`."""
        written = _written(self.data)
        self._added = dict(_added_values(self._input(), written))
        if written != _written(self.data):
            # Pydantic makes an `Iterable` an iterator, which writing has used up.
            self.data, self._added = self._copy, {}
        earlier = _values_in(cursor)
        changed = {
            path: earlier[path]
            for path, value in self._added.items()
            if type(earlier.get(path)) is type(value) and earlier[path] != value
        }
        if changed:
            merged = self._input()
            for path, value in changed.items():
                merged = _with_value(merged, written, path, value)
            # The type of a later release may refuse a default of an earlier one.
            with contextlib.suppress(TrilogError):
                self.data = self._converted(merged)
                self._added = dict(_added_values(self._input(), _written(self.data)))

    def cursor_after(self, cursor: object) -> list[list[object]] | None:
        """Returns the new value of the stored cursor, if that must grow."""
        added, earlier = self._added, _values_in(cursor)
        if added is None:
            added = dict(_added_values(self._input(), _written(self._copy)))
        fresh = {path: value for path, value in added.items() if path not in earlier}
        return [[list(path), value] for path, value in (earlier | fresh).items()] if fresh else None

    def _input(self) -> Any:
        return json.loads(self._text.removeprefix("\ufeff")) if self._text else None

    def _converted(self, value: object) -> Any:
        return convert(self._kind, value, "use the input of the job")


def _values_in(cursor: object) -> dict[_Path, object]:
    return {tuple(path): value for path, value in cursor} if isinstance(cursor, list) else {}


def _written(data: object) -> Any:
    try:
        return json.loads(dumps(data, "write the input"))
    except TrilogError:  # A validator may return any object.
        return None


def _items(value: Any) -> dict[str, Any]:
    if isinstance(value, list):
        return {str(at): item for at, item in enumerate(value)}
    return value if isinstance(value, dict) else {}


def _added_values(given: Any, written: Any, path: _Path = ()) -> Iterator[tuple[_Path, object]]:
    """Yields the scalars of `written` in whose place the input has no value."""
    if not isinstance(written, dict | list):
        if given is None and written is not None:
            yield path, written
    elif given != written and (given is None or type(given) is type(written)):
        own = _items(given)
        for key, value in _items(written).items():
            yield from _added_values(own.get(key), value, (*path, key))


def _with_value(given: Any, written: Any, path: _Path, value: object) -> Any:
    if not path:
        return value
    merged = copy.copy(written) if given is None else given
    key: Any = int(path[0]) if isinstance(written, list) else path[0]
    if isinstance(merged, list):
        merged += written[len(merged) :]
    own = copy.deepcopy(_items(merged).get(path[0]))
    merged[key] = _with_value(own, written[key], path[1:], value)
    return merged
