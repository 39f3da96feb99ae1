"""The result of `replay_jobs`."""

from dataclasses import dataclass, field
from typing import Literal

from .._errors import TrilogError


@dataclass(frozen=True)
class ReplayedJob:
    """What a handler would do with one unfinished job."""

    #: The address of the job.
    address: str
    #: The id of the job, or None.
    id: str | None
    #: What `job.version` would be.
    version: int
    #: `continues` means that the job would go on, wait or end. `held` means that the handler does
    #: not match its record. `throws` means that the handler or the check of the input has failed.
    #: `postponed` means that a higher version has run the job, and `unreadable` that its input or
    #: its steps could not be read.
    outcome: Literal["continues", "held", "throws", "postponed", "unreadable"]
    #: The steps and waits that the handler has called, and that have no result yet.
    next_calls: list[str] = field(default_factory=list)
    #: The stored steps and waits that the handler has neither called nor waived.
    uncalled: list[str] = field(default_factory=list)
    #: Why the job would not continue, or None.
    error: Exception | None = None


@dataclass(frozen=True)
class ReplayReport:
    """What a handler would do with all unfinished jobs of a workflow."""

    #: The jobs, ordered by address.
    jobs: list[ReplayedJob]
    #: What jobs of version 0 may do but others may not, such as skipping a stored step. These lines
    #: are also logged.
    warnings: list[str]


class ReplayError(TrilogError):
    """Some unfinished jobs would not continue under a handler. Its code is `invalid_argument`."""

    def __init__(self, message: str, report: ReplayReport) -> None:
        super().__init__("invalid_argument", message)
        #: The report, with the jobs that would continue too.
        self.report = report
