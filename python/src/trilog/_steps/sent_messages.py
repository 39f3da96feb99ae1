"""The messages that a handler sends outside its steps leave before its next wait.

A cursor lists those waits, so that a replay drops the same messages. Both libraries share it.
"""

from .messages import Scope

CURSOR = "trilog-sent"


class SentMessages:
    def __init__(self, attempt: Scope, cursor: object) -> None:
        self._scope = attempt
        self.waits: list[str] = cursor if isinstance(cursor, list) else []
        #: The waits that an earlier run has listed, and that this one has yet to reach.
        self._ahead = set(self.waits)

    def reach(self, wait: str) -> None:
        """Is called in a replay where an earlier run began a wait or read a cursor."""
        self.waive(wait)
        self._ahead.discard(wait)

    def waive(self, wait: str) -> None:
        """A waiver stands in the place of a removed wait, but the handler may call that anyway."""
        if wait in self._ahead:
            self._scope.drop()

    def add(self, wait: str) -> list[str]:
        """Returns the new value of the cursor."""
        # A cursor that the handler has read outside steps may make a replay skip this wait.
        self.waits = [*dict.fromkeys([*self.waits, *self._scope.reads, wait])]
        return self.waits
