"""The decorator that gives a task its retries, for which Django's own decorator has no options."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, TypeVar

from .._attempt import Attempt
from .._errors import invalid
from .._options import Duration, seconds_of
from .._queue import RetryFor, checked_exceptions

Function = TypeVar("Function", bound=Callable[..., Any])

_ATTRIBUTE = "_trilog_retries"
_LONGEST_BACKOFF_SECONDS = 600


@dataclass(frozen=True)
class _Policy:
    times: int = 0
    on: tuple[type[BaseException], ...] = ()
    backoff_seconds: float | None = None


def retry(
    times: int, on: RetryFor = Exception, backoff: Duration | None = None
) -> Callable[[Function], Function]:
    """Retries a task up to `times` times after the exceptions `on`. Write it beneath `@task`.

    `backoff` is the first delay, which then doubles. The default is the queue's backoff, and the
    queue's `retries` are the ceiling.
    """
    if type(times) is not int or times < 0:
        raise invalid("use option times", "it is not a whole number of 0 or more")
    seconds = None if backoff is None else seconds_of("backoff", backoff)
    policy = _Policy(times, checked_exceptions("on", on), seconds)

    def declare(function: Function) -> Function:
        if not callable(function):
            raise invalid("declare retries", "write @retry beneath @task")
        setattr(function, _ATTRIBUTE, policy)
        return function

    return declare


def apply_retries(function: Callable[..., Any], attempt: Attempt) -> None:
    policy: _Policy = getattr(function, _ATTRIBUTE, _Policy())
    attempt.retry_for = policy.on if attempt.number <= policy.times else ()
    if (first := policy.backoff_seconds) is not None:
        longest = attempt.queue.settings.get("longest_backoff_seconds", _LONGEST_BACKOFF_SECONDS)
        attempt.backoff_seconds = min(first * 2 ** min(attempt.number - 1, 40), max(first, longest))
