"""The search for jobs, in one queue or in all that the user may read."""

import base64
import json
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any, Literal, TypedDict

from . import _clock
from ._errors import invalid
from ._json import convert, time_of
from ._options import Fields, fields_of, require_key_not_none
from ._records import Ending, FailedAttempt
from ._requests import Request

#: A page waits for the groups that are unavailable, before it reports them.
_RESPONSE_TIMEOUT = 35
#: Proxies refuse URLs above 8 KiB.
_MAX_CURSOR_IN_URL = 2_000
_TIMES = ("time", "enqueued_at", "ready_at", "ended_at")
_PLAIN = (
    *("address", "count", "id", "state", "attempts"),
    *("input", "key", "headers", "result", "run_seconds"),
)

#: The state of a job that a search finds.
FoundState = Literal["unscanned", "ready", "delayed", "blocked", "running", "suspended"] | Ending


class SearchFilter(TypedDict, total=False):
    """The conditions of a search. A job must meet all that are not None."""

    #: The address of the job, as `topic/partition/offset`.
    address: str | None
    #: The beginning of the job's id, or all of it.
    id_prefix: str | None
    #: The whole key of the job.
    key: str | None
    #: The state of the job.
    state: FoundState | None
    #: A text in the job's id, key, input, result or errors, in any letter case.
    text: str | None
    #: The earliest `time` of a job. A `timedelta` means that long ago.
    since: datetime | timedelta | None
    #: The latest `time` of a job.
    until: datetime | timedelta | None
    #: The earliest time at which a job finished or died.
    ended_since: datetime | timedelta | None
    #: The latest time at which a job finished or died.
    ended_until: datetime | timedelta | None


@dataclass(frozen=True)
class FoundJob:
    """A job that a search has found. It stands for `count` adjacent jobs, which is usually 1."""

    #: The name of the queue, subscription or work group.
    queue: str
    #: The address of the job, as `topic/partition/offset`.
    address: str
    #: The number of adjacent jobs from `address` on. It is above 1 only if over 1,000 ended at
    #: once.
    count: int
    #: The id with which the job was added, or None.
    id: str | None
    #: The state of the job, such as `ready`, `running`, `done` or `dead`.
    state: str
    #: When the job finished, or when it was added if it was unfinished or dead.
    time: datetime
    #: The number of attempts so far, including a running one.
    attempts: int
    #: Whether `value` has the whole message, or else why not.
    input: Literal["kept", "shortened", "omitted", "never_ran", "missing"]
    #: The key of the job, or None.
    key: str | None
    #: The bytes of the input.
    value: bytes
    #: The headers of the job.
    headers: dict[str, str]
    #: The JSON input, which is not converted to the queue's `input` type. It is None unless the
    #: value is kept and is JSON.
    data: Any
    #: The JSON result of a job that is done, which is not converted.
    result: Any
    #: The failed attempts, oldest first. Without a history, a finished job has at most its last.
    errors: list[FailedAttempt]
    #: The time at which the job was added, or None if it is unknown.
    enqueued_at: datetime | None
    #: The time at which a delayed job becomes ready, or since which a job has been ready.
    ready_at: datetime | None
    #: The time at which the job finished or died, or None.
    ended_at: datetime | None
    #: The duration of the attempt that completed the job, or None.
    run_seconds: float | None
    #: Whether the job is cancelled because a newer job of a debounced queue has replaced it.
    superseded: bool
    #: The address of that newer job.
    successor: str | None


@dataclass(frozen=True)
class SearchOmission:
    """A part of the jobs that a search could not examine, with its period if that is known."""

    #: The name of the queue, or None if it is unknown which queues are affected.
    queue: str | None
    #: Why the jobs were not examined.
    kind: Literal["gap", "removed", "no_history", "not_authorized", "unavailable"]
    #: The start of the period.
    since: datetime | None
    #: The end of the period.
    until: datetime | None
    #: A sentence that explains the omission.
    message: str


@dataclass(frozen=True)
class SearchPage:
    """A page of a search, newest job first. It may be short or empty although more follow."""

    #: The jobs of this page.
    jobs: list[FoundJob]
    #: Later pages do not repeat these, so collect those of all pages.
    omissions: list[SearchOmission]
    #: How far the pages so far have come, or None on the last page.
    searched_back_to: datetime | None
    #: The value of `after` for the next page, or None on the last page.
    next: str | None


def filter_fields(where: Mapping[str, Any], declaration: type = SearchFilter) -> Fields:
    fields = fields_of(where, declaration)
    for name in fields.keys() & {"since", "until", "ended_since", "ended_until"}:
        time = fields[name]
        if isinstance(time, timedelta):
            time = datetime.fromtimestamp(_clock.wall(), UTC) - time
        if not isinstance(time, datetime):
            raise invalid(f"use option {name}", "it is neither a datetime nor a timedelta")
        # A time without a zone is local to this program, and not to the server.
        aware = time if time.tzinfo is not None else time.astimezone()
        fields[name] = aware.isoformat(timespec="milliseconds")
    for name, value in fields.items():
        # A URL would carry the `repr` of any other value, which matches nothing.
        if not isinstance(value, str):
            raise invalid(f"use option {name}", "it is not a str")
    return fields


def search_request(
    group: str | None, after: str | None, limit: int, where: Mapping[str, Any]
) -> Request:
    require_key_not_none(where, "search jobs")
    given = {"group": group, **filter_fields(where), "after": after, "limit": limit}
    fields = {name: value for name, value in given.items() if value is not None}
    method = "POST" if len(str(after)) > _MAX_CURSOR_IN_URL else "GET"
    return Request(method, "/jobs/search", fields, response_timeout=_RESPONSE_TIMEOUT)


def omissions_of(response: Fields) -> list[SearchOmission]:
    return [
        convert(SearchOmission, {**omission, "queue": omission["group"]}, "read the search")
        for omission in response["omissions"]
    ]


def page_of(response: Fields) -> SearchPage:
    reached = response["searched_back_to"] and time_of(response["searched_back_to"])
    jobs = [found_job_of(job) for job in response["jobs"]]
    return SearchPage(jobs, omissions_of(response), reached, response["next"])


def found_job_of(job: Fields) -> FoundJob:
    encoded = job.get("message_base64")
    value = job["message"].encode() if encoded is None else base64.b64decode(encoded)
    try:
        data = json.loads(job["message"]) if job["input"] == "kept" and encoded is None else None
    except ValueError, RecursionError:
        data = None
    times: Fields = {name: job[name] and time_of(job[name]) for name in _TIMES}
    return FoundJob(
        queue=job["group"],
        value=value,
        data=data,
        errors=convert(list[FailedAttempt], job["errors"], "read the search"),
        superseded=job.get("superseded", False),
        successor=job.get("successor"),
        **times,
        **{name: job[name] for name in _PLAIN},
    )
