"""A failure that a stop signal has caused costs neither an attempt nor the try of a step."""

import asyncio
import concurrent.futures
import signal
import subprocess

from . import _clock, _timers
from ._attempt import Attempt
from ._causes import chain_of, members_of
from ._errors import PermanentError, Release, Retry

#: A tool may signal a handler's program this long before it signals the worker.
_SIGNAL_SECONDS = 0.1
#: Only a supervisor that is itself suspended needs this long for an answer.
_ANSWER_SECONDS = 5


def is_caused_by_stop(attempt: Attempt, error: BaseException) -> bool:
    """A stop without a signal explains no ordinary error, or a job could avoid every attempt."""
    reporter = attempt.reporter
    if reporter.is_signalled():
        return True
    is_cancellation = isinstance(error, asyncio.CancelledError)
    return reporter.is_stopping() and (is_cancellation or _names_signal(error))


def await_signals(attempt: Attempt, error: Exception) -> None:
    """Returns once the worker knows of any signal that has caused this error."""
    if not _is_undecided(attempt, error):
        return
    if _names_signal(error):
        _clock.sleep(_SIGNAL_SECONDS)
    if (answer := attempt.reporter.ask_for_signals()) is not None:
        concurrent.futures.wait([answer], _ANSWER_SECONDS)


async def await_signals_async(attempt: Attempt, error: Exception) -> None:
    if not _is_undecided(attempt, error):
        return
    if _names_signal(error):
        await _timers.sleep(_SIGNAL_SECONDS)
    if (answer := attempt.reporter.ask_for_signals()) is not None:
        await _timers.wait(asyncio.wrap_future(answer), _ANSWER_SECONDS)


def _is_undecided(attempt: Attempt, error: Exception) -> bool:
    is_deliberate = isinstance(error, PermanentError | Retry | Release)
    return attempt.end_reason is None and not is_deliberate and not attempt.reporter.is_signalled()


def _names_signal(error: BaseException) -> bool:
    return any(
        isinstance(cause, subprocess.CalledProcessError)
        and cause.returncode in (-signal.SIGINT, -signal.SIGTERM)
        for member in members_of(error)
        for cause in chain_of(member)
    )
