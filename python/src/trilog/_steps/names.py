"""Matches the calls of a handler by name with the steps that its job has stored."""

import hashlib
import unicodedata
from dataclasses import dataclass
from typing import Any

from .._errors import TrilogError, invalid
from .._options import Fields

MAX_NAME_BYTES = 128


def step_key(job_key: str, name: str) -> str:
    """Applications store these keys, and TypeScript derives the same, so it must never change."""
    return hashlib.sha256(f"{job_key}\n{name}".encode()).hexdigest()[:32]


def restart_key(job_key: str, restarts: int) -> str:
    """Returns the key that a server gives a job after its restarts, for runs without a delivery."""
    return step_key(job_key, f"\nrestart {restarts}") if restarts else job_key


def is_name(name: object) -> bool:
    if not isinstance(name, str):
        return False
    is_text = name.isprintable() or not any(
        unicodedata.category(character) in ("Cc", "Cs") for character in name
    )
    return is_text and 1 <= len(name.encode()) <= MAX_NAME_BYTES


def require_name(action: str, name: object) -> None:
    if not is_name(name):
        reason = f"a name must be text of 1 to {MAX_NAME_BYTES} bytes without control characters"
        raise invalid(action, reason)


def other_kind_error(action: str, name: str) -> TrilogError:
    reason = "the job has stored this name for another kind of step. Choose a new name"
    return invalid(f"{action} {name!r}", reason)


@dataclass(frozen=True)
class Ended:
    """A step, a cursor or a wait that has its value."""

    kind: str
    value: Any
    #: The number of steps and waits that were stored before it.
    position: int
    #: Its place in the record, among the cursors too.
    index: int = 0
    #: The stored failure of a step, which then has no value.
    error: Fields | None = None


class Names:
    def __init__(self, delivered: list[Fields]) -> None:
        self._ended: dict[str, Ended] = {}
        self._used: set[str] = set()
        self._failed: set[str] = set()
        #: The steps and waits that the handler has called in this run, in that order.
        self.called: dict[str, None] = {}
        #: The last of those, if it was stored.
        self.last_replayed: tuple[str, Ended] | None = None
        #: The number of steps and waits that earlier runs have stored.
        self.count = 0
        for index, step in enumerate(delivered):
            ended = Ended(step["kind"], step.get("value"), self.count, index, step.get("error"))
            self._ended[step["name"]] = ended
            self.count += step["kind"] != "cursor"

    def claim(self, action: str, name: str, kind: str) -> Ended | None:
        """Reserves a name, and returns its step if that has ended. Only a cursor's may repeat."""
        require_name(action, name)
        ended = self._ended.get(name)
        if ended is not None and ended.kind != kind:
            raise other_kind_error(action, name)
        if name in self._used:
            reason = (
                "the handler has used this name already. In a loop, give each item its own name"
            )
            if kind == "signal":
                reason += ", and pass the name of the signal in the option signals"
            if name in self._failed:
                reason = (
                    "the handler has used this name already, for a step that has failed "
                    "permanently. The worker retries steps itself, so remove your own retry "
                    "loop around this step, or add the attempt number to its name"
                )
            raise invalid(f"{action} {name!r}", reason)
        if kind != "cursor":
            self._used.add(name)
            self.called[name] = None
            self.last_replayed = None if ended is None else (name, ended)
        return ended

    def has_stored_failure(self, name: str) -> bool:
        """Whether an earlier run has stored the failure of this step."""
        return (ended := self._ended.get(name)) is not None and ended.error is not None

    def is_stored(self, name: str) -> bool:
        return name in self._ended

    def release(self, name: str) -> None:
        """Lets the handler repeat a call that has failed."""
        self._used.discard(name)

    def note_failure(self, name: str) -> None:
        self._used.add(name)
        self._failed.add(name)

    def value_of_cursor(self, name: str) -> object:
        ended = self._ended.get(name)
        return ended.value if ended is not None and ended.kind == "cursor" else None

    def set_cursor(self, name: str, value: object) -> None:
        self._ended[name] = Ended("cursor", value, self.count)
