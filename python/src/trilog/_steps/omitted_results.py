"""A record has room for only so many results of children, so the parent reads the others.

It stores them in steps of its own, in the same form as TypeScript's library.
"""

import json
import math

from .._attempt import Attempt
from .._errors import TrilogError
from .._holds import RESULTS_STEP_PREFIX
from .._json import MAX_LARGE_VALUE_BYTES, MAX_VALUE_BYTES
from .._options import Fields
from .._requests import Operation, Request, path_of
from .names import step_key
from .steps import Steps
from .writes import fatal

#: Below this size, a step has room for another result, even if Python writes that longer.
_FULL_BYTES = MAX_LARGE_VALUE_BYTES - 8 * MAX_VALUE_BYTES
_MAX_PLAIN_NAME_BYTES = 100
_ERROR_CHARACTERS = 200


class OmittedResults:
    def __init__(self, attempt: Attempt, steps: Steps, wait: str, answer: list[Fields]) -> None:
        self._attempt = attempt
        name = step_key("", wait) if len(wait.encode()) > _MAX_PLAIN_NAME_BYTES else wait
        self._prefix, self._number = f"{RESULTS_STEP_PREFIX}{name}", 1
        #: The outcomes that `add` has yet to complete.
        self.missing = [child for child in answer if child.get("omitted")]
        # The replay of a job that has gone on without them must see nothing new.
        if steps.has_passed(wait) and not steps.names.is_stored(self.step_name):
            self.missing = []

    @property
    def step_name(self) -> str:
        return f"{self._prefix} {self._number}"

    def add(self, parts: list[Fields]) -> None:
        for child, part in zip(self.missing, parts, strict=False):
            child.update(part, omitted=False)
        del self.missing[: len(parts)]
        self._number += 1

    def read(self) -> Operation[list[Fields]]:
        """Returns the value of the next step."""
        parts, size = [], 0
        for child in self.missing:
            parts.append((yield from self._read(child["address"], child["state"])))
            if (size := size + len(json.dumps(parts[-1]))) >= _FULL_BYTES:
                break
        return parts

    def _read(self, address: str, state: str) -> Operation[Fields]:
        attempt, found = self._attempt, {}
        reason = "its queue no longer has it. Raise that queue's keep_results, or return less"
        try:
            response = yield Request(
                "GET",
                path_of("groups", address.partition("/")[0], "job"),
                {"address": address},
                timeout=math.inf,
                is_obsolete=lambda: attempt.end_reason is not None,
                cluster=attempt.terms.get("cluster"),
            )
            found = response["job"]
        except TrilogError as error:
            attempt.require_running()
            reason = str(error)
        if state != "done":
            # The state alone tells a parent that its child has failed.
            stored = found.get("error") or {"message": "The error is no longer stored"}
            return {"error": stored["message"][:_ERROR_CHARACTERS]}
        # A result of None takes no room, but JSON's null does.
        if found.get("state") == "done" and (
            found["result"] is not None or response["keeps_results"]
        ):
            return {"result": found["result"]}
        raise fatal(attempt, f"Cannot read the result of child {address}: {reason}")
