"""Sends one write of a run to the cluster, and applies the response to its attempt."""

import math
from typing import Any

from .._attempt import Attempt
from .._clock import monotonic
from .._cluster import ClusterRestoredError
from .._errors import Suspended, TrilogError, awaiting_repair
from .._json import MAX_STEP_VALUE_BYTES
from .._options import Fields
from .._requests import Operation, Request, is_outage


def storable(attempt: Attempt, value: object, action: str, kind: Any = None) -> Fields:
    """A retry would return the same value, so a bad one makes the job dead."""
    if value is None:
        return {}
    try:
        return {"value": attempt.queue.values.stored(value, kind, action, MAX_STEP_VALUE_BYTES)}
    except TrilogError as error:
        advice = ". Store it elsewhere, and keep a reference to it"
        fatal = awaiting_repair(f"{error}{advice if error.code == 'value_too_large' else ''}")
        attempt.end("reject", {"error": str(fatal)}, fatal)
        raise fatal from error


def write(attempt: Attempt, route: str, name: str | None, fields: Fields) -> Operation[Fields]:
    """A version and a restart have no name."""
    restarts_timeout = attempt.queue.is_workflow and route in ("step", "save")
    option = {"restart_timeout": True} if restarts_timeout else {}
    named = {} if name is None else {"name": name}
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


def _send(attempt: Attempt, route: str, fields: Fields) -> Operation[Fields]:
    """The worker keeps its jobs during an outage, so the request has no timeout."""
    try:
        return (
            yield Request(
                "POST",
                attempt.queue.work_path(route),
                {"job": attempt.name, **fields},
                timeout=math.inf,
                is_obsolete=lambda: attempt.end_reason is not None,
                cluster=attempt.terms.get("cluster"),
            )
        )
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
        elif error.code == "value_too_large":
            # The job has exceeded a limit of its steps, and is dead already.
            attempt.end("reject", {"error": str(error)}, awaiting_repair(str(error)))
        if is_outage(error) or error.code in ("fenced", "value_too_large"):
            attempt.require_running()
        raise
