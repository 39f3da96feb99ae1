"""Sends one write of a run to the cluster, and applies the response to its attempt."""

import contextlib
import math
from collections.abc import Iterator
from typing import Any

from .._attempt import Attempt
from .._clock import monotonic
from .._cluster import ClusterRestoredError
from .._errors import PermanentError, Suspended, TrilogError, awaiting_repair
from .._json import MAX_LARGE_VALUE_BYTES, MAX_STEP_VALUE_BYTES
from .._options import Fields
from .._requests import Operation, Request, is_outage
from .._returned import require_finished_work
from .large_values import store_uploaded

_KNOWS_LARGE_VALUES = {"trilog-knows-large-values": "true"}
#: A value with no more characters fits every limit of a request.
_SHORT_CHARACTERS = MAX_STEP_VALUE_BYTES // 4
#: A request may have 50,000 JSON values, and its messages need some of them.
_MAX_ITEMS = 30_000


def storable(attempt: Attempt, value: object, action: str) -> Fields:
    """Returns the fields for a cursor or the state of a restart."""
    if value is None:
        return {}
    with _fatal_refusals(attempt):
        return {"value": attempt.queue.values.stored(value, None, action, MAX_STEP_VALUE_BYTES)}


def storable_step(attempt: Attempt, value: object, action: str, kind: Any) -> Fields:
    """Returns the fields for a step. They also have `value_json` if `value` cannot be sent."""
    if value is None:
        return {}
    values = attempt.queue.values
    with _fatal_refusals(attempt, ". The step's function has already run"):
        require_finished_work(value, action)
        plain, text = values.stored_with_text(value, kind, action, MAX_LARGE_VALUE_BYTES)
    needs_text = len(text) > _SHORT_CHARACTERS and (
        len(text.encode()) > MAX_STEP_VALUE_BYTES or sum(map(text.count, ",:[{")) > _MAX_ITEMS
    )
    return {"value": plain, "value_json": text} if needs_text else {"value": plain}


@contextlib.contextmanager
def _fatal_refusals(attempt: Attempt, remark: str = "") -> Iterator[None]:
    """A retry would return the same value, so a bad one makes the job dead."""
    try:
        yield
    except TrilogError as error:
        advice = ". Store it elsewhere, and keep a reference to it"
        message = f"{error}{advice if error.code == 'value_too_large' else ''}{remark}"
        raise fatal(attempt, message) from error


def fatal(attempt: Attempt, message: str) -> PermanentError:
    """Makes the job dead until someone retries it, and returns the error to raise."""
    error = awaiting_repair(message)
    attempt.end("reject", {"error": message}, error)
    return error


def write(attempt: Attempt, route: str, name: str | None, fields: Fields) -> Operation[Fields]:
    """A version and a restart have no name."""
    restarts_timeout = route in ("step", "save")
    option = {"restart_timeout": True} if restarts_timeout else {}
    named = {} if name is None else {"name": name}
    if route == "wait" and attempt.progress is not None and attempt.has_cluster:
        yield from _send(attempt, "renew", attempt.progress)
    response = yield from _send(attempt, route, {**named, **fields, **option})
    attempt.is_cancelling |= response.get("cancelling", False)
    if name is not None and route == "step" and "error" not in fields:
        attempt.unstored_steps.discard(name)
    if restarts_timeout:
        attempt.reporter.restart_timeout(attempt)
    if "attempt" in response:
        attempt.number = response["attempt"]
        attempt.is_last = attempt.number > attempt.terms["retries"]
    return response


def _request(attempt: Attempt, route: str, fields: Fields) -> Request:
    """The worker keeps its jobs during an outage, so the request has no timeout."""
    return Request(
        "POST",
        attempt.queue.work_path(route),
        {"job": attempt.name, **fields},
        timeout=math.inf,
        is_obsolete=lambda: attempt.end_reason is not None,
        cluster=attempt.terms.get("cluster"),
        headers=_KNOWS_LARGE_VALUES,
    )


def _send_text(attempt: Attempt, fields: Fields) -> Operation[Fields]:
    """Stores a step with its value as text, which is uploaded first if it is large."""
    others = {key: one for key, one in fields.items() if key not in ("value", "value_json")}

    def store(value: Fields) -> Operation[Fields]:
        return (yield _request(attempt, "step", {**others, **value}))

    text = fields["value_json"].encode()
    if len(text) > MAX_STEP_VALUE_BYTES and attempt.has_cluster:
        return store_uploaded(attempt, fields["name"], text, store)
    return store({"value_json": fields["value_json"]})


def _send(attempt: Attempt, route: str, fields: Fields) -> Operation[Fields]:
    try:
        if "value_json" in fields:
            response = yield from _send_text(attempt, fields)
        else:
            response = yield _request(attempt, route, fields)
        return {**response, "value": fields["value"]} if "value_omitted" in response else response
    except ClusterRestoredError as error:
        attempt.abort(None, {}, error, monotonic())
        attempt.require_running()
        raise
    except TrilogError as error:
        ends_delivery = route in ("wait", "restart")
        if error.code == "fenced" and ends_delivery and error._follows_lost_response:
            # The lost attempt has probably suspended the job, which has since finished.
            attempt.end(None, {}, Suspended())
        elif error.code == "fenced":
            attempt.abort(None, {}, error, monotonic())
        elif error.code in ("value_too_large", "value_lost"):
            # A job that has exceeded a limit of its steps is dead already.
            fatal(attempt, str(error))
        if is_outage(error) or error.code in ("fenced", "value_too_large", "value_lost"):
            attempt.require_running()
        raise
