"""Decides when a job is held, because its handler does not match its record."""

from collections.abc import Callable
from typing import NamedTuple

from ._options import Fields

#: The time for which a held job is released.
HOLD_SECONDS = 60
#: The names of the library's own waits begin with this text.
_OWN_WAITS = "trilog-wake "
#: So do those of its steps that hold the results for which a wait for children had no room.
RESULTS_STEP_PREFIX = "trilog-results "


def is_entry_of_handler(entry: Fields) -> bool:
    is_own_wait = entry["kind"] == "signal" and entry["name"].startswith(_OWN_WAITS)
    is_own_step = entry["kind"] == "step" and entry["name"].startswith(RESULTS_STEP_PREFIX)
    return entry["kind"] != "cursor" and not is_own_wait and not is_own_step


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
        entries = [one for one in job.get("steps", ()) if is_entry_of_handler(one)]
        self._failed = {one["name"] for one in entries if one.get("error")}
        kinds = {one["name"]: one["kind"] for one in entries} | self.open_waits
        #: The name of the last step or wait that earlier runs have begun.
        self.newest: str | None = next(reversed(kinds), None)
        #: The kinds of the required entries that the handler has neither called nor waived.
        self.required = {
            name: kind
            for name, kind in kinds.items()
            if self.version or kind != "step" or name in self._failed or name == self.newest
        }
        #: The same entries if the job has a version, because only then does its death need them.
        self.uncalled = self.required if self.version else {}
        #: Why the run was ended when its handler went on without calling an entry.
        self.refusal: str | None = None
        #: Gives that verdict early, if the job's timeout strikes while a call is held back.
        self.on_timeout: Callable[[], object] = bool
        self.has_valid_input = False

    def reason_of(self, name: str, kind: str) -> str:
        if not self.version:
            return _reason_without_version(name, kind, has_failed=name in self._failed)
        return (
            f"it began with version {self.version} and has stored "
            f"{'step' if kind == 'step' else 'wait'} {name!r}, which this handler has not called "
            "before doing something new. If a deployment has added, renamed or moved steps, raise "
            "the queue's version, and keep the old code for jobs whose job.version is "
            f"{self.version}. Call job.waive({name!r}) only if that call was removed, because a "
            "renamed step would run again. If the handler is unchanged, it depends on something "
            "outside its steps, such as the time"
        )

    def hold_instead_of(self, route: str | None, fields: Fields, *, is_last: bool) -> Hold | None:
        """A death may send the job's clean-up, so it needs a match as much as a completion does."""
        if route in (None, "release"):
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


def _reason_without_version(name: str, kind: str, *, has_failed: bool) -> str:
    if kind == "step" and not has_failed:
        return (
            f"it began without a version, and its newest step is {name!r}, which this handler has "
            "not called before doing something new. If an earlier run has caught a failure and "
            "compensated for it, skip the failed work in such jobs: branch on "
            f"job.waive({name!r}), which returns whether the job has stored that step. If the "
            f"step was removed, call job.waive({name!r}) in its place. If it is nested in a step "
            "that has not finished, make the outer step a plain function. If it was renamed or "
            "moved, keep the old code for jobs whose job.version is 0"
        )
    if kind == "step":
        return (
            f"it may have compensated for the failure of step {name!r} in an earlier run, but "
            "this handler continues without calling that step. Restore the call and the code "
            "that catches its error, before any new step. The step's function may be empty. If "
            "other jobs have stored different steps at that point, branch on "
            f"job.waive({name!r}). If the handler is unchanged, it depends on something outside "
            "its steps, such as the time"
        )
    return (
        f"it began without a version and has reached wait {name!r}, which this handler has not "
        "called before doing something new. An earlier run may have caught the failure of a step, "
        "which was not stored, and compensated for it. Skip that step in such jobs: branch on "
        "job.waive(NAME), which returns whether the job has stored the compensating step NAME. "
        f"Call job.waive({name!r}) only if the wait was removed, or if the new step may safely run"
    )
