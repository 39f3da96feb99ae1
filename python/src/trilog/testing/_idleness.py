"""Decides whether work groups are idle, as lib/client/testing/DESIGN.md explains."""

import math
from collections import Counter

from .._options import Fields
from ._metrics import Sample, samples_of

#: The number of jobs in each state, which the label `state` names.
_JOBS = "trilog_jobs"
_HISTORY_LAG = "trilog_jobs_history_lag_seconds"
_UNSENT = ("trilog_jobs_outbox_bytes", "trilog_jobs_unsent_dead_letters")
#: These reveal a job that has come and gone between two scrapes.
_FINISHED = (
    "trilog_jobs_completed_total",
    "trilog_jobs_cancelled_total",
    "trilog_jobs_expired_total",
    "trilog_jobs_lost_total",
)
#: All metrics on which idleness depends.
SIGNALS = frozenset({_JOBS, _HISTORY_LAG, *_UNSENT, *_FINISHED})


def activities_of(before: str, groups: list[Fields], after: str) -> list[str]:
    """Returns what keeps each group from being idle, from its summary between two scrapes."""
    scrapes = [samples_of(text, SIGNALS) for text in (before, after)]
    activities = []
    for group in groups:
        first, second = (_counts_of(samples, group["group"]) for samples in scrapes)
        is_settled = not group["topics"] or (len(first) > 0 and first == second)
        if activity := _activity_of(group, second) or (not is_settled and "is still changing"):
            activities.append(f"{group['group']} {activity}")
    return activities


def _counts_of(samples: list[Sample], group: str) -> Counter[str]:
    """Returns the sums by the state of the counted jobs, or else by the name of the metric."""
    counts: Counter[str] = Counter()
    for name, labels, value in samples:
        if labels.get("group") == group:
            counts[labels.get("state", name)] += math.ceil(value)
    return counts


def _activity_of(group: Fields, counts: Counter[str]) -> str | None:
    if counts["running"]:
        return f"has {_jobs(counts['running'], 'running')}"
    # A blocked job is about to become ready, unless another job can hold its key.
    unblocked = 0 if counts["delayed"] or counts["suspended"] else counts["blocked"]
    listed = group["counts"]["ready"] + group["counts"]["unscanned"]
    if ready := max(counts["ready"] + counts["unscanned"] + unblocked, listed):
        cause = (
            " and is paused" if group["paused"] else "" if group["workers"] else " and no worker"
        )
        return f"has {_jobs(ready, 'ready')}{cause}"
    if counts[_HISTORY_LAG]:
        return "has jobs that are not in its history yet"
    is_sending = any(counts[name] for name in _UNSENT)
    return "has unsent messages" if is_sending else None


def _jobs(count: int, state: str) -> str:
    return f"{count:,} {state} job{'' if count == 1 else 's'}"
