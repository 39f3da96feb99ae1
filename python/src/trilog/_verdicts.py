"""Decides what becomes of a job whose handler has raised an exception."""

from typing import Literal, NamedTuple

from ._attempt import Attempt
from ._causes import members_of
from ._errors import PermanentError, Release, Retry, TrilogError
from ._options import seconds_of
from ._stop_failures import is_caused_by_stop

Route = Literal["reject", "retry", "release"]
_BY_SEVERITY: tuple[Route, ...] = ("release", "retry", "reject")


class Verdict(NamedTuple):
    route: Route
    #: The exception that has decided, which is never a group.
    cause: BaseException
    pause_seconds: float | None = None


def verdict_of(attempt: Attempt, error: BaseException) -> Verdict:
    """Of the exceptions in a group, the most severe decides, and then the longest delay."""
    return max((_verdict_of_one(attempt, one) for one in members_of(error)), key=_severity_of)


def verdict_of_all(attempt: Attempt, errors: list[BaseException]) -> Verdict:
    return max((verdict_of(attempt, error) for error in errors), key=_severity_of)


def is_final_failure(attempt: Attempt, error: BaseException) -> bool:
    if attempt.match.uncalled:
        # Such a job is held instead.
        return False
    if attempt.end_reason is not None:
        # The library has already made the job dead, as it does for a step that is too large.
        return isinstance(attempt.end_reason, PermanentError)
    route = verdict_of(attempt, error).route
    return route == "reject" or (route == "retry" and attempt.is_last)


def _verdict_of_one(attempt: Attempt, error: BaseException) -> Verdict:
    if attempt.is_cancelled:
        return Verdict("release", Release(delay=0), 0)
    if isinstance(error, PermanentError):
        return Verdict("reject", error)
    if isinstance(error, Retry | Release):
        try:
            pause = None if error.delay is None else seconds_of("delay", error.delay)
        except TrilogError as invalid:
            return _verdict_of_one(attempt, invalid)
        return Verdict("retry" if isinstance(error, Retry) else "release", error, pause)
    if is_caused_by_stop(attempt, error):
        return Verdict("release", error, 0)
    if rule := attempt.retry_rule_for(type(error)):
        return Verdict("retry", error, rule.backoff_seconds)
    return Verdict("reject", error)


def _severity_of(verdict: Verdict) -> tuple[int, float]:
    pause = verdict.pause_seconds
    return _BY_SEVERITY.index(verdict.route), -1 if pause is None else pause
