"""All that is stored about one job."""

from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Literal

from ._json import convert
from ._options import Fields
from ._search import FoundJob, found_job_of
from ._timeline import Timeline


@dataclass(frozen=True)
class LogLine:
    """A line that a handler has logged. Escape its `text` where you show it."""

    #: The time at which it was logged.
    time: datetime
    #: The number of the attempt that logged it.
    attempt: int
    #: The line.
    text: str


@dataclass(frozen=True)
class JobHistory(FoundJob):
    """A finished or unfinished job with its input, result, errors, steps and log lines."""

    #: `parent`, `steps` and `signals` are the API's JSON. `timeline` has them with types.
    parent: dict[str, Any] | None
    #: The stored steps, waits and children.
    steps: list[dict[str, Any]]
    #: The signals that no wait has consumed, or an empty list once the job has finished.
    signals: list[dict[str, Any]]
    #: Whether `errors` and `steps` are complete, were too large, or are not available.
    details: Literal["kept", "shortened", "missing"]
    #: The lines that its handlers have logged, oldest first.
    lines: list[LogLine]
    #: Whether `lines` is empty because the user may not consume from their topic.
    lines_hidden: bool
    #: The name of each signal that a finished job accepted and never consumed, oldest first.
    dropped_signals: list[str] = field(default_factory=list)

    @property
    def timeline(self) -> Timeline:
        """`parent`, `steps` and `signals` as typed records."""
        fields = {"parent": self.parent, "steps": self.steps, "signals": self.signals}
        timeline: Timeline = convert(Timeline, fields, "read the timeline")
        return timeline


def history_of(response: Fields) -> JobHistory:
    names = ("parent", "steps", "signals", "details", "lines_hidden")
    return JobHistory(
        **vars(found_job_of(response["job"])),
        **{name: response[name] for name in names},
        lines=convert(list[LogLine], response["lines"], "read the history"),
        dropped_signals=response.get("dropped_signals", []),
    )
