"""Decides when a job with a version is held, because its handler does not match its record."""

from collections.abc import Callable
from typing import NamedTuple

from ._options import Fields

#: The time for which a held job is released.
HOLD_SECONDS = 60
#: The names of the library's own waits begin with this text.
_OWN_WAITS = "trilog-wake "


def is_entry_of_handler(entry: Fields) -> bool:
    is_own_wait = entry["kind"] == "signal" and entry["name"].startswith(_OWN_WAITS)
    return entry["kind"] != "cursor" and not is_own_wait


class Hold(NamedTuple):
    reason: str

    @property
    def message(self) -> str:
        return f"Cannot continue the job: {self.reason}"

    @property
    def fields(self) -> Fields:
        """The fields of the release."""
        return {"pause_seconds": HOLD_SECONDS, "error": self.message, "mismatch": True}


class RecordMatch:
    """How far one run has matched the record of its job."""

    def __init__(self, job: Fields) -> None:
        versioned = job.get("versioned", {})
        #: The version with which the job began, or 0.
        self.version: int = versioned.get("version", 0)
        self.restarts: int = versioned.get("restarts", 0)
        #: The kinds of the waits that earlier runs have left open, by their names.
        self.open_waits = {one["name"]: one["kind"] for one in versioned.get("open_waits", ())}
        #: The kinds of the entries that a job with a version has neither called nor waived.
        self.uncalled: dict[str, str] = {}
        if self.version:
            stored = filter(is_entry_of_handler, job["steps"])
            self.uncalled = {one["name"]: one["kind"] for one in stored} | self.open_waits
        #: Why the run was ended when its handler went on without calling an entry.
        self.refusal: str | None = None
        #: Gives that verdict early, if the job's timeout strikes while a call is held back.
        self.on_timeout: Callable[[], object] = bool
        self.has_valid_input = False

    def reason_of(self, name: str, kind: str) -> str:
        return (
            f"it began with version {self.version} and has stored "
            f"{'step' if kind == 'step' else 'wait'} {name!r}, which this handler has not called "
            "before doing something new. If a deployment has added, renamed or moved steps, raise "
            "the workflow's version, and keep the old code for jobs whose job.version is "
            f"{self.version}. Call job.waive({name!r}) only if that call was removed, because a "
            "renamed step would run again. If the handler is unchanged, it depends on something "
            "outside its steps, such as the time"
        )

    def hold_instead_of(self, route: str | None, fields: Fields, *, is_last: bool) -> Hold | None:
        """A death may send the job's clean-up, so it needs a match as much as a completion does."""
        if not self.version or route in (None, "release"):
            return None
        if self.refusal is not None:
            return Hold(self.refusal)
        first = next(iter(self.uncalled.copy().items()), None)
        if route == "done":
            # Middleware may have suppressed the error of the handler.
            return None if first is None else Hold(self.reason_of(*first))
        refuses_state = self.restarts > 0 and not self.has_valid_input
        if (first is None and not refuses_state) or not (route == "reject" or is_last):
            return None
        error = fields["error"]
        return Hold(
            "its handler fails before it has replayed "
            f"{repr(first[0]) if first else 'its state'}. Deploy code that does not fail before "
            "that point, or cancel the job. The error is: "
            f"{error if isinstance(error, str) else error['message']}"
        )
