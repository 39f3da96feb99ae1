"""Turns the input of a job into the argument of its handler, and its end into an outcome."""

import asyncio
import json
import logging
import traceback
from types import TracebackType
from typing import Any

from .._attempt import Attempt
from .._changes import ChangedValueError
from .._clock import monotonic
from .._errors import PermanentError, Release, Retry, StepError, TrilogError, awaiting_repair
from .._invalid_input import InputRelease
from .._job import BaseJob
from .._json import UnresolvedTypeError, convert
from .._logs import escaped, label_of, log_fields_of
from .._options import Fields
from .._returned import refused_result, require_finished_work
from .._verdicts import verdict_of
from .tracebacks import fitted

log = logging.getLogger("trilog")

#: The cluster stores this much of a message and its traceback together, and cuts off the end.
_MAX_ERROR_BYTES = 2_048
_MAX_MESSAGE_BYTES = 512


def ended_error() -> TrilogError:
    return TrilogError("fenced", "Cannot continue the job: its attempt has ended")


def input_of(attempt: Attempt) -> Any:
    """Raises `PermanentError` for invalid input, or `Release` while the queue's grace lasts."""
    text = attempt.job["message"]
    try:
        if "message_base64" in attempt.job:
            raise ValueError("it is not UTF-8")
        # The input may be the first line of a file, whose byte order mark `trilog produce` keeps.
        value = json.loads(text.removeprefix("\ufeff")) if text else None
    except (ValueError, RecursionError) as error:
        raise awaiting_repair(f"Cannot read the input of the job as JSON: {error}") from None
    try:
        return convert(attempt.queue.input, value, "use the input of the job")
    except UnresolvedTypeError:
        raise
    except TrilogError as error:
        raise attempt.invalid_input.error_for(attempt.job, str(error)) from None


def complete(attempt: Attempt, job: BaseJob[Any], result: object) -> None:
    if attempt.end_reason is not None and not attempt.may_succeed_late:
        return
    if attempt.is_cancelled and attempt.has_told_handler:
        return fail(attempt, Release(delay=0))
    fields: Fields = {"run_seconds": round(monotonic() - attempt.started_at, 3)}
    try:
        require_finished_work(result, "complete the job")
        if attempt.needs_result:
            fields.update(_result_fields(attempt, result))
    except TrilogError as error:
        raise awaiting_repair(str(error)) from None
    lazy = job._lazy_steps
    # Until now, middleware could still send messages.
    lazy.scopes.complete()
    if lazy.created is not None and (messages := lazy.created.outgoing.messages):
        fields["messages"] = messages
    if attempt.end("done", fields, ended_error()) or not attempt.may_succeed_late:
        return
    # The cluster ignores the report for a job with a record, but cannot know of unstored steps.
    if lazy.created is None or not lazy.created.names.called:
        attempt.reporter.report_late_success(attempt, fields)


def _result_fields(attempt: Attempt, result: object) -> Fields:
    """A result is often never read, so only a parent's need justifies failing finished work."""
    action, kind = "store the result of the job", attempt.queue.output
    try:
        stored = None if result is None else attempt.queue.values.stored(result, kind, action)
    except TrilogError as error:
        is_untyped = kind is None and error.code == "invalid_argument"
        if "parent" in attempt.job or not (is_untyped or isinstance(error, ChangedValueError)):
            raise
        return {"result": refused_result(error)}
    convert(kind, stored, action)
    return {} if result is None else {"result": stored}


def fail(attempt: Attempt, error: BaseException) -> None:
    if attempt.end_reason is not None:
        if isinstance(attempt.end_reason, PermanentError):
            # `Suspended` or a cancellation has only ended the handler, so its traceback misleads.
            shown = error if isinstance(error, Exception) else None
            log_failure(attempt, str(attempt.end_reason), shown, is_final=True)
        return
    route, cause, pause_seconds = verdict_of(attempt, error)
    fields: Fields = {} if pause_seconds is None else {"pause_seconds": pause_seconds}
    if route == "release":
        # A log that is not stored is printed, and would defeat the limit on warnings.
        if isinstance(cause, InputRelease) and attempt.log.is_stored:
            attempt.log.add(cause.log_line, attempt.number)
        if attempt.end(route, fields, ended_error()) and not _is_deliberate(cause):
            text = "Job %s returns to its queue, because it has failed while its worker stops"
            _log(attempt, logging.WARNING, error, text)
        return
    fields["error"] = _reported(cause, attempt.stack_heading)
    if attempt.end(route, fields, ended_error(), cause):
        is_routine = isinstance(error, Retry) and not attempt.is_last
        message = fields["error"]["message"]
        log_failure(attempt, message, None if is_routine else error, is_final=route == "reject")


def time_out(attempt: Attempt, message: str, now: float) -> None:
    fields: Fields = {"error": message}
    if attempt.stack_heading:
        fields["error"] = {"message": message, "stack": attempt.stack_heading + message}
    attempt.match.on_timeout()
    route = "retry"
    if attempt.treats_timeout_as_error:
        if (rule := attempt.retry_rule_for(TimeoutError)) is None:
            route = "reject"
        elif rule.backoff_seconds is not None:
            fields["pause_seconds"] = rule.backoff_seconds
    if attempt.abort(route, fields, TrilogError("deadline_exceeded", message), now):
        log_failure(attempt, message, is_final=route == "reject")


def _is_deliberate(cause: BaseException) -> bool:
    return isinstance(cause, Release | asyncio.CancelledError)


def log_failure(
    attempt: Attempt, message: str, error: BaseException | None = None, *, is_final: bool = False
) -> None:
    if attempt.hold is not None:
        return
    is_final = is_final or attempt.is_last
    _log(
        attempt,
        logging.ERROR if is_final else logging.WARNING,
        error,
        "Job %s failed in attempt %d and %s: %s",
        attempt.number,
        "will not be retried" if is_final else "will be retried",
        escaped(message),
    )


def _log(
    attempt: Attempt, level: int, error: BaseException | None, text: str, *values: object
) -> None:
    exc_info = None if error is None else (type(error), error, _handler_frames(error))
    fields = log_fields_of(attempt)
    log.log(level, text, label_of(attempt), *values, exc_info=exc_info, extra=fields)


def _handler_frames(error: BaseException) -> TracebackType | None:
    frames = error.__traceback__
    while frames and frames.tb_frame.f_globals.get("__package__") == __package__:
        frames = frames.tb_next
    return frames


def _reported(error: BaseException, heading: str) -> Fields:
    try:
        text = str(error)
    except Exception:
        text = ""
    name, is_plain = type(error).__name__, isinstance(error, PermanentError | Retry)
    if isinstance(error, StepError):
        name, is_plain = error.name, error.name in ("PermanentError", "Retry")
    if not text or not is_plain:
        text = f"{name}: {text}" if text else name
    message = text.encode(errors="replace")[:_MAX_MESSAGE_BYTES]
    parts = traceback.format_exception(type(error), error, _handler_frames(error))
    # A long message at the end would displace the frames.
    shortened = [_shortened(part.encode(errors="replace")) for part in parts]
    stack = heading.encode() + fitted(shortened, _MAX_ERROR_BYTES - len(message) - len(heading))
    return {"message": message.decode(errors="ignore"), "stack": stack.decode(errors="ignore")}


def _shortened(part: bytes) -> bytes:
    return part if len(part) <= _MAX_MESSAGE_BYTES else part[:_MAX_MESSAGE_BYTES] + b"...\n"
