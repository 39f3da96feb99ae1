"""The options of jobs and the settings of queues, and their form in the HTTP API."""

import base64
import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Literal, TypedDict
from zoneinfo import ZoneInfo

from ._errors import invalid

#: A `timedelta`, or a number of seconds.
Duration = float | timedelta
#: While jobs of all three priorities are waiting, they are delivered in the ratio 16:4:1.
Priority = Literal["high", "normal", "low"]
Fields = dict[str, Any]


@dataclass(frozen=True)
class Rate:
    """At most `limit` jobs start in each `period`, in all workers together."""

    #: The number of jobs.
    limit: int
    #: The length of the period.
    period: Duration = 1


@dataclass(frozen=True, kw_only=True)
class PerKey:
    """Fairness and limits for each key. The keys take turns, even if there is no limit."""

    #: False removes the setting, and cannot be combined with a limit.
    fair: bool = True
    #: The maximum number of running jobs with one key.
    concurrency: int | None = None
    #: The rate limit of each key. Its period is at most an hour.
    rate: Rate | None = None


@dataclass(frozen=True)
class Debounce:
    """Only the last job of a burst with one key runs. A debounced queue is ordered."""

    #: The time without a newer job after which a job runs.
    quiet: Duration
    #: The longest time for which a burst delays its last job. The default is ten times `quiet`.
    longest: Duration | None = None


@dataclass(frozen=True, kw_only=True)
class History:
    """Where finished jobs are kept, and for how long. Missing topics are created."""

    #: The default is the queue's name and `.history`.
    topic: str | None = None
    #: The topic of log lines. True stands for `topic` and `.logs`, and False stores no lines.
    log_topic: str | bool = True
    #: Whether the inputs of jobs are kept. By default a new history keeps them, and an existing one
    #: keeps its setting.
    inputs: bool | None = None
    #: The retention of each topic. A new one defaults to 7 days and 1 GiB, and others keep theirs.
    keep: Duration | None = None
    #: The retention of each topic by size.
    keep_bytes: int | None = None


class Settings(TypedDict, total=False):
    """The settings of a queue.

    A starting worker applies only those that differ from the last declaration. An operator's change
    therefore lasts until the code changes that setting.
    """

    #: The number of times that a failed job is retried. The default is 12.
    retries: int
    #: The delay before the first retry, which doubles with each further one. The default is 1
    #: second.
    backoff: Duration
    #: The maximum delay between retries. The default is 10 minutes. Setting only a longer `backoff`
    #: raises it to match.
    longest_backoff: Duration
    #: The time after which a running attempt fails, or 0 for no limit. A new queue has 1 hour.
    timeout: Duration
    #: How long a worker keeps its jobs without contacting the cluster. The default is 30 seconds.
    lease: Duration
    #: How long the results of jobs are stored. The default is 1 hour. With 0, no values are
    #: stored, and a new queue has no history unless you ask for one.
    keep_results: Duration
    #: The topic that receives copies of dead jobs, or None for no such topic.
    dead_letters: str | None
    #: How long a job stays listed after it was copied to `dead_letters`. The default is 7 days.
    keep_dead: Duration
    #: The rate limit of all workers together, or None for no limit.
    rate: Rate | None
    #: The maximum number of running jobs in all workers together, or None for no limit.
    concurrency: int | None
    #: Whether jobs with the same key run one at a time, in order.
    ordered: bool
    #: Every queue has steps, so True changes nothing and False is refused.
    steps: bool
    #: Every queue is a workflow, so True changes nothing and False is refused.
    workflow: bool
    #: The topic that receives a message for each job that ends, or None.
    outcomes: str | None
    #: Fairness and limits for each key, or None for neither.
    per_key: PerKey | None
    #: Runs only the last job of a burst with one key. None removes the setting.
    debounce: Debounce | None
    #: Keeps finished jobs for searching. A new queue does so by default. False or None keeps
    #: no more.
    history: History | bool | None
    #: By default, a setting that you remove from the declaration returns to its default, unless it
    #: holds data: `history`, `outcomes`, `dead_letters`, `keep_results` and `keep_dead`. With
    #: False, it keeps its value. In `configure`, True returns all settings to the declaration.
    reset_omitted: bool


class SendOptions(TypedDict, total=False):
    """The options of a child, and of a message that a job sends. An `id` only labels these."""

    #: The id of the job, of up to 512 bytes.
    id: str | None
    #: The key, by which jobs are ordered, limited, debounced and assigned to a partition.
    key: str | None
    #: Headers for the handler, by name.
    headers: Mapping[str, str] | None
    #: The priority. The default is `normal`.
    priority: Priority | None
    #: The time until the job is due.
    delay: Duration | None
    #: The job is skipped once it has been due for this long.
    expires_in: Duration | None


class SendAtEndOptions(TypedDict, total=False):
    """The options of `Step.send_at_end`. A delay or an expiry would count from that call."""

    #: A label for the job that receives the message, of up to 512 bytes.
    id: str | None
    #: The key, by which jobs are ordered, limited, debounced and assigned to a partition.
    key: str | None
    #: Headers for the handler, by name.
    headers: Mapping[str, str] | None
    #: The priority. The default is `normal`.
    priority: Priority | None


class AddOptions(SendOptions, total=False):
    """The options of a job. A second job with the same `id` is not stored."""

    #: Keeps at most one active job for the `id`. One that is finished or dead does not count.
    #: Otherwise `skip` adds nothing and returns that job, and `replace` cancels it. `follow`
    #: cancels it only if it has not started. The new job starts when the earlier one has ended.
    #: `replace` and `follow` need the permission `consume`. An event refuses this option.
    singleton: Literal["skip", "replace", "follow"] | None
    #: How long the id is remembered after the job has finished. The default is one hour.
    unique_for: Duration | None


_DURATIONS = {
    *("backoff", "longest_backoff", "timeout", "lease", "keep_results", "keep_dead"),
    *("delay", "expires_in", "unique_for", "every"),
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


def _rate_fields(rate: object, name: str = "rate") -> Fields:
    if not isinstance(rate, Rate):
        raise invalid(f"use option {name}", "it is not a trilog.Rate(limit, period)")
    return {"limit": rate.limit, "period_seconds": seconds_of(name, rate.period)}


def _per_key_fields(per_key: object) -> Fields:
    if not isinstance(per_key, PerKey):
        raise invalid("use option per_key", "it is not a trilog.PerKey(...)")
    rate = None if per_key.rate is None else _rate_fields(per_key.rate, "per_key.rate")
    return {"fair": per_key.fair, "concurrency": per_key.concurrency, "rate": rate}


def _debounce_fields(debounce: object) -> Fields:
    if not isinstance(debounce, Debounce):
        raise invalid("use option debounce", "it is not a trilog.Debounce(quiet, longest)")
    fields = {"quiet_seconds": seconds_of("debounce.quiet", debounce.quiet)}
    if debounce.longest is not None:
        fields["longest_seconds"] = seconds_of("debounce.longest", debounce.longest)
    return fields


def _history_fields(given: object) -> Fields | None:
    if given is False:
        return None
    history = History() if given is True else given
    if not isinstance(history, History):
        raise invalid("use option history", "it is neither a bool nor a trilog.History(...)")
    plain = {"inputs": history.inputs, "keep_bytes": history.keep_bytes, "topic": history.topic}
    fields: Fields = {name: value for name, value in plain.items() if value is not None}
    if history.log_topic is not True:
        fields["log_topic"] = history.log_topic or None
    if history.keep is not None:
        fields["keep_seconds"] = seconds_of("history.keep", history.keep)
    return fields


_CONVERSIONS: dict[str, Callable[[object], Fields | None]] = {
    "rate": _rate_fields,
    "per_key": _per_key_fields,
    "debounce": _debounce_fields,
    "history": _history_fields,
}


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
        elif name in _CONVERSIONS:
            fields[name] = None if value is None else _CONVERSIONS[name](value)
        elif isinstance(value, ZoneInfo):
            fields[name] = value.key
        else:
            fields[name] = dict(value) if isinstance(value, Mapping) else value
    return fields


def settings_fields(settings: Mapping[str, Any]) -> Fields:
    for option in ("steps", "workflow"):
        if settings.get(option) is False:
            reason = "every queue and subscription has steps, so it cannot be False. Omit it"
            raise invalid(f"use option {option}", reason)
    return fields_of(settings, Settings)


def require_key_not_none(conditions: Mapping[str, Any], action: str) -> None:
    """None is the key of the jobs without one, so it must not select the jobs of every key."""
    if conditions.get("key", "") is None:
        raise invalid(action, "the key is None. Give a str, or omit it to select all keys")


def message_of(body: str | bytes, options: Mapping[str, Any], declaration: type) -> Fields:
    """Returns a message of the API. Every job, child and sent message is built here."""
    if isinstance(body, str):
        return {"text": body, **fields_of(options, declaration)}
    return {"base64": base64.b64encode(body).decode(), **fields_of(options, declaration)}
