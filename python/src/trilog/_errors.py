"""The exceptions that the library raises, and those with which a handler ends its attempt."""

from datetime import timedelta
from typing import Any

from ._sentences import Phrase, Sentence, parts_of, sentence


class TrilogError(Exception):
    """A failed call. `code` is stable, and the manual's reference of errors lists all codes."""

    #: Whether an earlier attempt of the failed request may have taken effect.
    _follows_lost_response = False
    #: The message with its phrases, or nothing if it has none.
    _parts: tuple[str | Phrase, ...] = ()

    def __init__(self, code: str, message: str, response: dict[str, Any] | None = None) -> None:
        super().__init__()
        set_message(self, message)
        #: The error code, such as `unavailable`.
        self.code = code
        #: The body of the server's response, which is empty if there was none.
        self.response: dict[str, Any] = response or {}

    def __reduce__(self) -> tuple[Any, ...]:
        # By default, pickle calls the constructor with the message alone.
        return Exception.__new__, (type(self), *self.args), self.__dict__


def sentence_of(error: TrilogError) -> Sentence:
    """Returns the message of an error with its phrases."""
    return sentence(*error._parts or (str(error),))


def set_message(error: TrilogError, message: str) -> None:
    error.args = (str(message),)
    error._parts = parts_of(message) if isinstance(message, Sentence) else ()


class PermanentError(Exception):
    """A handler raises this error to make its job dead without any retry."""

    #: Whether a deployment and a retry may still repair the job, so that its parent waits on.
    _awaits_repair = False


class StepError(PermanentError):
    """A step has raised a `PermanentError`, or has used up its retries.

    It has the name, the message and the code of the original, but not its class or its other
    attributes, so that it is equal in every run. If the handler does not catch it, the job is dead.
    """

    def __init__(
        self,
        step: str,
        name: str,
        message: str,
        *,
        code: str | float | None = None,
        may_have_succeeded: bool = False,
    ) -> None:
        super().__init__(message)
        #: The name of the step.
        self.step = step
        #: The name of the original's class, such as `ConnectionError`.
        self.name = name
        #: The first 1,024 characters of the original's message.
        self.message = message
        #: The original's `code`, if that is a number or a string of up to 64 characters.
        self.code = code
        #: Whether an earlier try may have had its effect, because a crash, a timeout or a stopping
        #: worker has cut it off. In a job with a version, any error but a `PermanentError` counts
        #: too. Ask the other system before you compensate.
        self.may_have_succeeded = may_have_succeeded

    def __reduce__(self) -> tuple[Any, ...]:
        return Exception.__new__, (type(self), *self.args), self.__dict__


class ChildError(PermanentError):
    """A handler has gone on without reading the `state` or `error` of any child that is not done.

    The job is dead, even if its handler catches this error. Retry the job once its code checks the
    outcomes of `job.children`.
    """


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
    """Ends a run at a wait, a restart or a step that is retried. It is no `Exception`."""


def awaiting_repair(message: str) -> PermanentError:
    """Returns the error for an input or a value that the library itself refuses."""
    error = PermanentError(message)
    error._awaits_repair = True
    return error


def invalid(action: str, reason: str) -> TrilogError:
    return TrilogError("invalid_argument", f"Cannot {action}: {reason}")
