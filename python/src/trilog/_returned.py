"""What becomes of the value that a handler or a step has returned."""

import dataclasses
import functools
import inspect
import itertools
from collections import abc
from concurrent.futures import Future
from typing import Any

from ._errors import TrilogError, invalid
from ._options import Fields

#: A job stores this field in place of a result that JSON would change. The TypeScript library uses
#: the same one.
_REFUSAL_FIELD = "trilog-refused-result"
_MAX_REASON_CHARACTERS = 2_000
_SCALARS = frozenset({str, int, float, bool, type(None)})
#: A file, a response and a database's cursor are iterators too, but their work has been done.
_LAZY_MODULES = ("builtins", itertools.__name__)


def require_finished_work(returned: object, action: str) -> None:
    """Raises if the value holds work that will never be awaited or run."""
    parts, seen = [returned], set()
    for part in parts:
        if type(part) in _SCALARS or id(part) in seen:
            continue
        seen.add(id(part))
        if isinstance(part, dict):
            parts.extend(part.values())
        elif isinstance(part, list | tuple | set | frozenset):
            parts.extend(part)
        elif (work := _description_of_work(part)) is not None:
            verb = "is" if part is returned else "holds"
            raise invalid(action, f"the returned value {verb} {work}")
        elif dataclasses.is_dataclass(part):
            parts.extend(getattr(part, field.name, None) for field in dataclasses.fields(part))


def _description_of_work(part: object) -> str | None:
    if inspect.isawaitable(part):
        return (
            "a coroutine or a task, whose work may not have run. Await it, which needs a handler "
            "that is declared with async def. For several, await asyncio.gather"
        )
    if isinstance(part, Future):
        return "a future, whose work may not have run. Call its method result"
    is_iterator = isinstance(part, abc.Iterator | abc.AsyncIterator)
    if is_iterator and type(part).__module__ in _LAZY_MODULES:
        return "a generator or an iterator, whose work may not have run. Make a list of it"
    if inspect.isroutine(part) or isinstance(part, functools.partial):
        return "a function, whose work may not have run. Call it"
    return None


def refused_result(error: TrilogError) -> Fields:
    return {_REFUSAL_FIELD: str(error)[:_MAX_REASON_CHARACTERS]}


def refusal_of_result(result: Any, address: str) -> TrilogError | None:
    """Returns the error for a job whose result was refused, or None if `result` is a result."""
    if type(result) is not dict or _REFUSAL_FIELD not in result:
        return None
    reason = f"the job is done, but its result was not stored. {result[_REFUSAL_FIELD]}"
    return invalid(f"get the result of job {address}", reason)
