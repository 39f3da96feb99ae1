"""A failed child counts like an unhandled exception until its parent has looked at it."""

from typing import Any

from .._errors import ChildError
from .._logs import escaped
from .._records import ChildOutcome

_MAX_NAMED_CHILDREN = 3


class _Unread(ChildOutcome[Any]):
    """It becomes a plain outcome when its failure is read. Printing it is no read."""

    def __getattribute__(self, name: str) -> Any:
        value = object.__getattribute__(self, name)
        # A child without an error, such as a cancelled one, would pass for one that is done.
        if name == "state" or (name == "error" and value is not None):
            object.__setattr__(self, "__class__", ChildOutcome)
        elif name == "result":
            object.__setattr__(self, "__class__", _Used)
        return value

    def __repr__(self) -> str:
        return repr(ChildOutcome(**vars(self)))

    def __eq__(self, other: object) -> bool:
        # The first comparison is a read, so the second is that of a plain outcome.
        return self.state == getattr(other, "state", None) and self == other

    __hash__ = ChildOutcome.__hash__


class _Used(_Unread):
    """Its missing result has been read, but not its failure."""


class FailedChildren:
    def __init__(self, wait: str, outcomes: list[ChildOutcome[Any]]) -> None:
        self._wait = wait
        self._failed = [one for one in outcomes if one.state != "done"]
        for one in self._failed:
            object.__setattr__(one, "__class__", _Unread)

    @property
    def is_result_used(self) -> bool:
        return any(type(one) is _Used for one in self._failed)

    def error(self) -> ChildError | None:
        """Returns the error of a handler that goes on now."""
        if not self._failed or not all(isinstance(one, _Unread) for one in self._failed):
            return None
        named = [
            f"{one['address'] or 'a child'} is {one['state']}"
            + ("" if one["error"] is None else f" ({escaped(one['error'])})")
            for one in map(vars, self._failed[:_MAX_NAMED_CHILDREN])
        ]
        if rest := len(self._failed) - len(named):
            named.append(f"{rest:,} more are not done")
        return ChildError(
            f"Cannot continue after the children of {self._wait!r}: the handler has not checked "
            "their outcomes. Read the state of each outcome before the next step, wait, message or "
            f"return, and then retry this job. {'; '.join(named)}"
        )
