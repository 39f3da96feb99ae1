"""Running finished jobs again."""

import uuid
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Literal

from ._errors import invalid
from ._json import convert
from ._options import Fields
from ._search import SearchOmission, filter_fields, omissions_of


@dataclass(frozen=True)
class LeftOutJobs:
    """The jobs that matched a filter, and that were not run again for one reason."""

    #: Why they were left out.
    reason: Literal[
        "unfinished",
        "cancelled_or_expired",
        "no_input",
        "shortened_input",
        "same_id",
        "other_topic",
        "changed",
    ]
    #: Their number.
    count: int
    #: The addresses of up to 100 of them.
    addresses: list[str]
    #: A sentence with their number and the reason.
    message: str


@dataclass(frozen=True)
class StillDeadJobs:
    """The dead jobs that have a rerun, and that were not cancelled for one reason."""

    #: Why they were not cancelled.
    reason: Literal["parent", "children", "signals", "dead_letter", "changed", "old_server"]
    #: Their number.
    count: int
    #: The addresses of up to 100 of them.
    addresses: list[str]
    #: An explanation with their number and the reason.
    message: str


@dataclass(frozen=True)
class RerunReport:
    """What became of the jobs that matched a filter."""

    #: The tag in the ids of the new jobs.
    tag: str
    #: The number of jobs that this call has added.
    added: int
    #: The matching jobs that an earlier request with this tag had run again, also a lost one.
    existing: int
    #: The jobs that were not run again, by reason.
    left_out: list[LeftOutJobs]
    #: What the search could not examine, so that further jobs may have matched.
    omissions: list[SearchOmission]
    #: The number of dead originals that this call has cancelled.
    retired: int = 0
    #: The dead originals that were not cancelled, by reason.
    still_dead: list[StillDeadJobs] = field(default_factory=list)
    #: The number of matching children whose parents already knew that they had failed.
    reported: int = 0


def switches(**given: bool | None) -> Fields:
    """Omits the options that are None, for which the server has a default."""
    for name, value in given.items():
        if not isinstance(value, bool | None):
            raise invalid(f"use option {name}", "it is neither True nor False")
    return {name: value for name, value in given.items() if value is not None}


def require_conditions(action: str, conditions: Mapping[str, object]) -> None:
    """A condition that was dropped would select more jobs than intended."""
    for name, value in conditions.items():
        if value is None:
            raise invalid(action, f"a condition is None. Give {name} a value, or omit it")


def rerun_fields(
    job: str | None, id: str | None, tag: str | None, where: Mapping[str, Any]
) -> Fields:
    """The tag is chosen here, so that a repeated request adds no job twice."""
    require_conditions("run jobs again", where)
    if "address" in where:
        raise invalid(
            "run jobs again",
            "an address cannot be combined with a filter. Pass it as the first argument",
        )
    named = {name: value for name, value in (("address", job), ("id", id)) if value is not None}
    return {**named, **filter_fields(where), "tag": uuid.uuid4().hex[:12] if tag is None else tag}


def report_of(response: Fields) -> RerunReport:
    left_out = convert(list[LeftOutJobs], response["left_out"], "read the report")
    added, existing = response["added"], response["existing"]
    still_dead = convert(list[StillDeadJobs], response.get("still_dead", []), "read the report")
    omissions, retired = omissions_of(response), response.get("retired", 0)
    tag, reported = response["tag"], response.get("reported", 0)
    return RerunReport(tag, added, existing, left_out, omissions, retired, still_dead, reported)
