"""Decides whether work groups are idle, as lib/queue/testing/DESIGN.md explains."""

import math
import re
from collections import Counter

from .._options import Fields

_SAMPLE = re.compile(
    r"^trilog_(jobs|jobs_(?:outbox_bytes|history_lag_seconds|unsent_dead_letters"
    r"|(?:completed|cancelled|expired|lost)_total))\{(.*)\} (\S+)$",
    re.MULTILINE,
)


def activities_of(before: str, groups: list[Fields], after: str) -> list[str]:
    """Returns what keeps each group from being idle, from its summary between two scrapes."""
    activities = []
    for group in groups:
        first, second = (_counts_of(metrics, group["group"]) for metrics in (before, after))
        is_settled = not group["topics"] or (len(first) > 0 and first == second)
        if activity := _activity_of(group, second) or (not is_settled and "is still changing"):
            activities.append(f"{group['group']} {activity}")
    return activities


def _counts_of(metrics: str, group: str) -> Counter[str]:
    """Returns the sums by the state of the counted jobs, or else by the name of the metric."""
    counts: Counter[str] = Counter()
    for metric, labels, value in _SAMPLE.findall(metrics):
        if f'group="{group}"' in labels:
            state = re.search(r'\bstate="(\w+)"', labels)
            counts[state[1] if state else metric] += math.ceil(float(value))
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
    if counts["jobs_history_lag_seconds"]:
        return "has jobs that are not in its history yet"
    is_sending = counts["jobs_outbox_bytes"] or counts["jobs_unsent_dead_letters"]
    return "has unsent messages" if is_sending else None


def _jobs(count: int, state: str) -> str:
    return f"{count:,} {state} job{'' if count == 1 else 's'}"
