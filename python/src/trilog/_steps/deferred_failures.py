"""Remembers, in a cursor, the final failures that a workflow's handler has not received yet.

Their steps then do not run again. TypeScript's library reads and writes the same cursor.
"""

import json
from typing import Literal, NamedTuple

from .._json import MAX_VALUE_BYTES
from .._options import Fields
from .failure_codes import FailureCodes, without_code

CURSOR = "trilog-failures"

#: A `permanent` failure is that of a `PermanentError`, and an `exhausted` one has used up its
#: retries. A `settled` one outlasts the job's death, because a compensation may have covered it.
Finality = Literal["permanent", "exhausted", "settled"]


class DeferredFailure(NamedTuple):
    """One row of the cursor."""

    step: str
    name: str
    message: str
    may_have_succeeded: bool
    finality: Finality


class DeferredFailures:
    def __init__(self, cursor: object, codes: FailureCodes) -> None:
        self.codes = codes
        rows = [DeferredFailure(*row[:5]) for row in cursor] if isinstance(cursor, list) else []
        self._by_step = {row.step: row for row in rows}
        self._is_changed = False

    def __bool__(self) -> bool:
        return bool(self._by_step) or self._is_changed

    def get(self, step: str) -> DeferredFailure | None:
        return self._by_step.get(step)

    def is_settled(self, step: str) -> bool:
        return (row := self.get(step)) is not None and row.finality == "settled"

    def add(self, step: str, failure: Fields, finality: Finality) -> None:
        if (row := self.get(step)) is None or row.finality not in ("settled", finality):
            self.codes.set(step, failure)
            self._by_step[step] = DeferredFailure(step, **without_code(failure), finality=finality)
            self._is_changed = True

    def note_stored(self, step: str) -> None:
        """The job's record takes precedence, so the cursor loses the row with its next change."""
        self._by_step.pop(step, None)

    def drop_unsettled(self) -> None:
        """Is called when the job dies, so that its retry runs those steps again."""
        settled = {step: row for step, row in self._by_step.items() if self.is_settled(step)}
        self._is_changed |= len(settled) < len(self._by_step)
        self._by_step = settled

    def to_save(self) -> list[list[object]] | None:
        """Returns the value of the cursor, or None if that is up to date.

        It shortens the messages until the rows fit, and then leaves out the last rows.
        """
        if not self._is_changed:
            return None
        rows = list(self._by_step.values())
        length = max((len(row.message) for row in rows), default=0)
        while len(json.dumps(rows)) > MAX_VALUE_BYTES:
            kept = rows if length else rows[: int(0.9 * len(rows))]
            length //= 2
            rows = [row._replace(message=row.message[:length]) for row in kept]
        return [list(row) for row in rows]

    def mark_saved(self) -> None:
        self._is_changed = False
