"""A failed child counts like an unhandled exception until its parent has looked at it."""

from collections.abc import Callable
from typing import Any, ClassVar

from .._errors import ChildError
from .._logs import escaped
from .._records import ChildOutcome

_MAX_NAMED_CHILDREN = 3


class _Unread(ChildOutcome[Any]):
    """It becomes a plain outcome when its failure is read. Printing it is no read."""

    #: It belongs to a subclass for each wait, so that `vars` shows only the outcome's fields.
    _on_result: ClassVar[Callable[[], None]]

    def __getattribute__(self, name: str) -> Any:
        if name in ("state", "error"):
            object.__setattr__(self, "__class__", ChildOutcome)
        elif name == "result":
            type(self)._on_result()
        return object.__getattribute__(self, name)

    def __reduce__(self) -> tuple[Any, ...]:
        # Pickle could not find the subclass by its name.
        return ChildOutcome, tuple(vars(self).values())

    def __repr__(self) -> str:
        return repr(ChildOutcome(**vars(self)))

    def __eq__(self, other: object) -> bool:
        # The first comparison is a read, so the second is that of a plain outcome.
        return self.state == getattr(other, "state", None) and self == other

    __hash__ = ChildOutcome.__hash__


class FailedChildren:
    def __init__(
        self,
        wait: str,
        outcomes: list[ChildOutcome[Any]],
        note_mistake: Callable[[Exception], None],
    ) -> None:
        self._wait = wait
        self._note_mistake = note_mistake
        self._failed = [one for one in outcomes if one.state != "done"]
        if self._failed:
            unread = type("ChildOutcome", (_Unread,), {"_on_result": self.require_checked})
            for one in self._failed:
                object.__setattr__(one, "__class__", unread)

    def require_checked(self) -> None:
        if error := self.error():
            self._note_mistake(error)
            raise error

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
            "their outcomes. Read the state of each outcome before its result, and before the "
            f"next step, wait, message or return. Then retry this job. {'; '.join(named)}"
        )
