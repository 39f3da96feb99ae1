"""A stored failure has no field for the `code` of its error, so a cursor holds the codes.

It is a list of `[step, code]`, which TypeScript's library shares.
"""

import contextlib
import json
import math

from .._options import Fields

CURSOR = "trilog-codes"
#: The codes of all steps of a job fit into the cursor with this length.
_MAX_CHARACTERS = 64


def code_of(error: BaseException) -> Fields:
    """Returns the field of a failure for a `code` that is a number or a short string."""
    with contextlib.suppress(Exception):  # The attribute may be a property.
        code = getattr(error, "code", None)
        is_text = isinstance(code, str) and len(code) <= _MAX_CHARACTERS
        if is_text or (isinstance(code, int | float) and math.isfinite(code)):
            # A member of an enumeration must be a plain value in the first run too.
            plain = json.loads(json.dumps(code, ensure_ascii=False).encode())
            return {} if isinstance(plain, bool) else {"code": plain}
    return {}


def without_code(failure: Fields) -> Fields:
    return {key: value for key, value in failure.items() if key != "code"}


class FailureCodes:
    def __init__(self, cursor: object) -> None:
        self.by_step: dict[str, str | float] = dict(cursor) if isinstance(cursor, list) else {}
        self.is_changed = False

    def set(self, step: str, failure: Fields) -> None:
        if (code := failure.get("code")) != self.by_step.get(step):
            self.by_step.pop(step, None)
            self.by_step |= {} if code is None else {step: code}
            self.is_changed = True

    @property
    def cursor(self) -> list[list[object]]:
        return [[step, code] for step, code in self.by_step.items()]
