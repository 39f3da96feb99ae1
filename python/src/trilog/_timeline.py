"""The stored steps, children and signals of a job, as typed records."""

from dataclasses import dataclass
from datetime import datetime
from typing import Any, Literal

from ._records import Ending, Parent


@dataclass(frozen=True)
class TimelineChild:
    """A child that a step has created."""

    #: The queue or work group that runs the child.
    group: str
    #: The address of the child, or None until it is stored.
    address: str | None
    #: How the child has ended, or None.
    state: Ending | None
    #: The result of a child that is done, or None.
    result: Any
    #: The start of the last error of a child that is not done.
    error: str | None
    #: Whether the parent had no room for the result or the error.
    omitted: bool
    #: Whether the child is dead and its parent still waits for it.
    awaits_retry: bool = False


@dataclass(frozen=True)
class StepFailure:
    """The stored failure of a step."""

    #: The name of the error's class.
    name: str
    #: The message of the error.
    message: str
    #: Whether the step may have had its effect, because the outcome of some try is unknown.
    may_have_succeeded: bool


@dataclass(frozen=True)
class TimelineStep:
    """A stored step, cursor or wait."""

    #: The name of the step or wait.
    name: str
    #: The kind. `signal` is a wait for signals.
    kind: Literal["step", "cursor", "sleep", "signal", "children"]
    #: The value of a step, a cursor or a consumed signal, or None.
    value: Any
    #: The time at which it began.
    started_at: datetime
    #: The time at which it ended, or None during a wait.
    ended_at: datetime | None
    #: The number of the attempt that stored the step or began the wait.
    attempt: int
    #: The deadline of a wait, or None.
    until: datetime | None
    #: The signals that a wait accepts.
    signals: list[str]
    #: The signal that has ended a wait, or None.
    signal: str | None
    #: The children that the step has created.
    children: list[TimelineChild]
    #: The failure of a step, which then has no value.
    error: StepFailure | None = None
    #: The size of a large value that has been omitted, or None.
    omitted_bytes: int | None = None


@dataclass(frozen=True)
class PendingSignal:
    """A signal that no wait has consumed."""

    #: The name of the signal.
    name: str
    #: Its value, or None.
    value: Any
    #: The time at which it was stored.
    time: datetime


@dataclass(frozen=True)
class Timeline:
    """What a job with steps has done so far."""

    #: The job that has created this one, or None.
    parent: Parent | None
    #: The steps, cursors and waits, oldest first.
    steps: list[TimelineStep]
    #: The signals that no wait has consumed, or an empty list once the job has finished.
    signals: list[PendingSignal]
