"""The options of jobs and the settings of queues, and their form in the HTTP API."""

import base64
import math
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Literal
from zoneinfo import ZoneInfo

from typing_extensions import TypedDict

from ._errors import invalid

#: A `timedelta`, or a number of seconds.
Duration = float | timedelta
Priority = Literal["high", "normal", "low"]
Fields = dict[str, Any]


@dataclass(frozen=True)
class Rate:
    """At most `limit` jobs start in each `period`, in all workers together."""

    limit: int
    period: Duration = 1


class Settings(TypedDict, total=False):
    """The settings of a queue. One that is not named keeps its value."""

    retries: int
    backoff: Duration
    longest_backoff: Duration
    timeout: Duration
    lease: Duration
    keep_results: Duration
    dead_letters: str | None
    keep_dead: Duration
    rate: Rate | None
    concurrency: int | None
    ordered: bool
    steps: bool
    outcomes: str | None


class SendOptions(TypedDict, total=False):
    """The options of a child, and of a message that a job sends. An `id` only labels these."""

    id: str | None
    key: str | None
    headers: Mapping[str, str] | None
    priority: Priority | None
    delay: Duration | None
    expires_in: Duration | None


class AddOptions(SendOptions, total=False):
    """The options of a job. A second job with the same `id` is not stored."""

    unique_for: Duration | None


_DURATIONS = {
    *("backoff", "longest_backoff", "timeout", "lease", "keep_results", "keep_dead"),
    *("delay", "expires_in", "unique_for"),
}


def seconds_of(name: str, duration: object) -> float:
    if isinstance(duration, datetime):
        reason = "it is a time. Subtract the present time from it, or pass 0 if it is in the past"
        raise invalid(f"use option {name}", reason)
    seconds = duration.total_seconds() if isinstance(duration, timedelta) else duration
    if isinstance(seconds, bool) or not isinstance(seconds, int | float):
        raise invalid(f"use option {name}", "it is neither a timedelta nor a number of seconds")
    if not 0 <= seconds < math.inf:
        raise invalid(f"use option {name}", "it is negative or not finite")
    # The supervisor could not read a subclass that the application has declared.
    return int(seconds) if isinstance(seconds, int) else float(seconds)


def fields_of(options: Mapping[str, Any], declaration: type) -> Fields:
    """Returns the parameters of the API for the options that a `TypedDict` declares."""
    known = declaration.__annotations__
    fields: Fields = {}
    for name, value in options.items():
        if name not in known:
            reason = f"it is unknown. The options are {', '.join(known)}"
            raise invalid(f"use option {name}", reason)
        # Among the settings, None removes a limit or a topic.
        if value is None and declaration is not Settings:
            continue
        if name in _DURATIONS:
            fields[f"{name}_seconds"] = seconds_of(name, value)
        elif isinstance(value, Rate):
            fields[name] = {"limit": value.limit, "period_seconds": seconds_of(name, value.period)}
        elif name == "rate" and value is not None:
            raise invalid("use option rate", "it is not a trilog.Rate(limit, period)")
        elif isinstance(value, ZoneInfo):
            fields[name] = value.key
        else:
            fields[name] = dict(value) if isinstance(value, Mapping) else value
    return fields


def message_of(body: str | bytes, options: Mapping[str, Any], declaration: type) -> Fields:
    """Returns a message of the API. Every job, child and sent message is built here."""
    if isinstance(body, str):
        return {"text": body, **fields_of(options, declaration)}
    return {"base64": base64.b64encode(body).decode(), **fields_of(options, declaration)}
