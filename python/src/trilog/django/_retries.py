"""The retries of tasks, for which Django's own decorator has no options."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, TypeVar

from django.db import InterfaceError, OperationalError
from django.utils.module_loading import import_string

from .._attempt import Attempt, RetryRule
from .._errors import invalid
from .._options import Duration, seconds_of
from .._queue import RetryFor, checked_exceptions

Function = TypeVar("Function", bound=Callable[..., Any])

_ATTRIBUTE = "_trilog_retries"
_LONGEST_BACKOFF_SECONDS = 600


@dataclass(frozen=True)
class Policy:
    times: int
    on: tuple[type[BaseException], ...]
    backoff_seconds: float | None = None


#: The default policy, under which a task outlasts a restart of its database.
DATABASE_POLICY = Policy(5, (OperationalError, InterfaceError))


def retry(
    times: int, on: RetryFor = Exception, backoff: Duration | None = None
) -> Callable[[Function], Function]:
    """Retries a task up to `times` times after the exceptions `on`. Write it beneath `@task`.

    `backoff` is the first delay, which then doubles. The default is the queue's backoff, and the
    queue's `retries` are the ceiling. The backend's option `retry` still governs the exceptions
    that `on` does not name, unless `safe_defaults` is False.
    """
    policy = _checked_policy(times, on, backoff)

    def declare(function: Function) -> Function:
        if not callable(function):
            raise invalid("declare retries", "write @retry beneath @task")
        setattr(function, _ATTRIBUTE, policy)
        return function

    return declare


def policy_of_option(option: object) -> Policy:
    """Exceptions may be import paths, because settings cannot import a module that has models."""
    if not isinstance(option, Mapping) or set(option) - {"on", "backoff"} != {"times"}:
        reason = "it must be a dictionary with the key times, and optionally on and backoff"
        raise invalid("use option retry", reason)
    on = option.get("on", Exception)
    listed = on if isinstance(on, list | tuple) else [on]
    try:
        classes = tuple(import_string(one) if isinstance(one, str) else one for one in listed)
    except ImportError as error:
        raise invalid("use option on", str(error)) from error
    return _checked_policy(option["times"], classes, option.get("backoff"))


def _checked_policy(times: int, on: RetryFor, backoff: Duration | None) -> Policy:
    if type(times) is not int or times < 0:
        raise invalid("use option times", "it is not a whole number of 0 or more")
    seconds = None if backoff is None else seconds_of("backoff", backoff)
    return Policy(times, checked_exceptions("on", on), seconds)


def apply_retries(
    function: Callable[..., Any], default: Policy | None, attempt: Attempt, *, falls_back: bool
) -> None:
    """Without a `default` from the backend's options, timeouts have the queue's retries.

    With `falls_back`, the default governs the exceptions that the task's own policy does not name.
    """
    own: Policy | None = getattr(function, _ATTRIBUTE, None)
    policies = (own, default) if falls_back else (own or default,)
    attempt.treats_timeout_as_error = default is not None
    attempt.retry_rules = [_rule_of(policy, attempt) for policy in policies if policy is not None]


def _rule_of(policy: Policy, attempt: Attempt) -> RetryRule:
    delay = None
    if (first := policy.backoff_seconds) is not None:
        longest = attempt.queue.settings.get("longest_backoff_seconds", _LONGEST_BACKOFF_SECONDS)
        delay = min(first * 2 ** min(attempt.number - 1, 40), max(first, longest))
    return RetryRule(policy.on, attempt.number <= policy.times, delay)
