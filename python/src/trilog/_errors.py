"""The exceptions that the library raises, and those with which a handler ends its attempt."""

from __future__ import annotations

from datetime import timedelta
from typing import Any


class TrilogError(Exception):
    """A failed call. `code` is stable, and the manual's reference of errors lists all codes."""

    #: Whether an earlier attempt of the failed request may have taken effect.
    _follows_lost_response = False

    def __init__(self, code: str, message: str, response: dict[str, Any] | None = None) -> None:
        super().__init__(message)
        #: The error code, such as `unavailable`.
        self.code = code
        #: The body of the server's response, which is empty if there was none.
        self.response: dict[str, Any] = response or {}

    def __reduce__(self) -> tuple[Any, ...]:
        # By default, pickle calls the constructor with the message alone.
        return Exception.__new__, (type(self), *self.args), self.__dict__


class PermanentError(Exception):
    """A handler raises this error to make its job dead without any retry."""


class Retry(Exception):
    """A handler raises this error to fail its attempt, and to choose the delay of the next."""

    def __init__(self, reason: str = "", *, delay: float | timedelta | None = None) -> None:
        super().__init__(reason)
        #: The time until the next attempt, or None for the queue's backoff.
        self.delay = delay


class Release(Exception):
    """A handler raises this error to return its job to the queue without counting the attempt."""

    def __init__(self, *, delay: float | timedelta | None = None) -> None:
        super().__init__()
        #: The time until the job is ready again, or None for no delay.
        self.delay = delay


class Suspended(BaseException):
    """Ends a run of a handler at a wait. `except Exception` does not catch it."""


def invalid(action: str, reason: str) -> TrilogError:
    return TrilogError("invalid_argument", f"Cannot {action}: {reason}")
