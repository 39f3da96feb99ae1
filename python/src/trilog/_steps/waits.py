"""Turns the arguments of waits into requests, and their answers into results."""

import itertools
import math
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from .._errors import PermanentError, invalid
from .._json import convert
from .._options import Duration, Fields, seconds_of
from .._records import Child, ChildOutcome, Signal
from .messages import MAX_MESSAGE_BYTES, MAX_MESSAGES
from .names import is_name

#: A server counts this for each message, besides its content and the names of its queue.
_CHILD_OVERHEAD_BYTES = 24


@dataclass(frozen=True)
class Wait:
    name: str
    kind: str
    #: Checks the arguments, which a wait that has ended does not need.
    fields: Callable[[], Fields]
    children: Sequence[Child[Any]] = ()


def _duration(option: str, duration: Duration) -> Fields:
    """A negative duration is a deadline that has passed.

    A job that wakes from a wait for `deadline - now` has one, and its delivery does not show that
    the wait has begun.
    """
    seconds = duration.total_seconds() if isinstance(duration, timedelta) else duration
    has_passed = isinstance(seconds, int | float) and seconds < 0
    return {"seconds": 0 if has_passed else seconds_of(option, duration)}


def _timeout(timeout: Duration | None) -> Fields:
    return {} if timeout is None else _duration("timeout", timeout)


def sleep(name: str, duration: Duration) -> Wait:
    return Wait(name, "sleep", lambda: _duration("duration", duration))


def sleep_until(name: str, moment: datetime) -> Wait:
    def fields() -> Fields:
        if not isinstance(moment, datetime) or moment.utcoffset() is None:
            raise invalid(f"begin wait {name!r}", "its time is not a datetime with a time zone")
        return {"until_ms": max(0, math.ceil(moment.timestamp() * 1000))}

    return Wait(name, "sleep", fields)


def wait_for(
    name: str, signals: Iterable[str] | None, timeout: Duration | None, refuse_late: bool | None
) -> Wait:
    def fields() -> Fields:
        names = [name] if signals is None else list(signals)
        if isinstance(signals, str) or not names or not all(map(is_name, names)):
            raise invalid(
                f"begin wait {name!r}",
                'its signals are not a list of names. Give at least one, as in ["paid"]',
            )
        if not isinstance(refuse_late, bool | None):
            raise invalid(f"begin wait {name!r}", "refuse_late is neither True nor False")
        refuses = timeout not in (0, timedelta()) if refuse_late is None else refuse_late
        return {"signals": names, **_timeout(timeout), "refuse_late": refuses}

    return Wait(name, "signal", fields)


def children(
    name: str, given: Iterable[Child[Any]], timeout: Duration | None, repairable: bool | None
) -> Wait:
    listed = list(given)
    valid = [child for child in listed if isinstance(child, Child)]

    def fields() -> Fields:
        if len(valid) < len(listed):
            reason = "pass a list of the values that queue.child returns"
            raise invalid(f"create the children of {name!r}", reason)
        if not isinstance(repairable, bool | None):
            raise invalid("use option repairable", "it is neither True nor False")
        option = {"repairable": True} if repairable else {}
        if repairable is None:
            option = {"report_permanent": True}
        return {"children": [child._message for child in valid], **_timeout(timeout), **option}

    return Wait(name, "children", fields, valid)


def require_room_for_children(wait: Wait) -> None:
    """The size is a lower bound, because a server also counts the headers."""
    size = sum(
        _CHILD_OVERHEAD_BYTES + 2 * len(child._queue.name) + len(child._message["text"].encode())
        for child in wait.children
    )
    if len(wait.children) > MAX_MESSAGES:
        reason = (
            f"the limit is {MAX_MESSAGES:,} at once. Create fewer children, and let each of "
            "them create a part of the rest"
        )
    elif size > MAX_MESSAGE_BYTES:
        limit = f"they have at least {size:,} bytes, and the limit is {MAX_MESSAGE_BYTES:,} at once"
        reason = (
            f"{limit}. Store large inputs elsewhere, or create fewer children and let each of "
            "them create a part of the rest"
        )
    else:
        return
    raise PermanentError(f"Cannot create the children of {wait.name!r}: {reason}")


def signal_of(answer: Fields | None) -> Signal | None:
    return None if answer is None else Signal(answer["name"], answer.get("value"))


def outcomes_of(wait: Wait, answer: list[Fields]) -> list[ChildOutcome[Any]]:
    outcomes = []
    for at, child in enumerate(answer):
        result, omitted = child.get("result"), child.get("omitted", False)
        if child["state"] == "done" and not omitted:
            # A deployment may have changed the list since the children were created.
            topic = child["address"].partition("/")[0]
            listed = itertools.chain(wait.children[at : at + 1], wait.children)
            output = next((one._queue.output for one in listed if one._queue.name == topic), None)
            result = convert(output, result, "use the result of a child")
        outcome = ChildOutcome(
            child["address"], child["state"], result, child.get("error"), omitted
        )
        outcomes.append(outcome)
    return outcomes
