"""Converts between the rows of the outbox table and the messages of the HTTP API."""

import json
from dataclasses import dataclass
from typing import Any, NoReturn

from .._errors import invalid
from .._json import dumps
from .._options import Fields

#: No topic accepts more, so the data of a larger row is never loaded.
MAX_DATA_BYTES = 16 * 2**20 + 64 * 2**10

_PLAIN_OPTIONS = ("id", "key", "headers", "priority", "singleton")
#: The column `options` has the names and units of the TypeScript library.
_DURATIONS = {
    "delayMs": "delay_seconds",
    "expiresInMs": "expires_in_seconds",
    "uniqueForMs": "unique_for_seconds",
}


@dataclass(frozen=True)
class Row:
    id: str
    data: str | None
    data_bytes: int
    options: str | None
    age_seconds: float
    error: str | None


def job_id_of(row_id: str) -> str:
    return f"outbox-{row_id}"


def options_of(message: Fields) -> str:
    """Returns the column `options` for a message."""
    options = {name: message[name] for name in _PLAIN_OPTIONS if name in message}
    for name, field in _DURATIONS.items():
        if field in message:
            options[name] = round(message[field] * 1_000)
    return dumps(options, "add a job with these options")


def message_of_row(row: Row, unique_for_seconds: float) -> Fields:
    """Raises `invalid_argument` for some invalid rows. The server refuses the others."""
    if row.data_bytes > MAX_DATA_BYTES:
        reason = (
            f"it has {row.data_bytes} bytes, which is more than any topic accepts. "
            "Give the job a reference to the data instead"
        )
        raise invalid("use column data", reason)
    _parsed("data", row.data)
    options = _parsed("options", row.options)
    if not isinstance(options, dict | None):
        reason = (
            "in the outbox table, that column must hold a JSON object with the job's options, "
            'such as {"delayMs": 1000}'
        )
        raise invalid("use column options", reason)
    message: Fields = {
        "text": row.data or "",
        "id": job_id_of(row.id),
        "unique_for_seconds": unique_for_seconds,
        "request_id": f"outbox/{row.id}",
    }
    for name, value in (options or {}).items():
        # SQL's functions for JSON write null for an absent value.
        if value is not None:
            message.update(_field_of(name, value))
    return {**message, **_times_left(message, row.age_seconds)}


def _field_of(name: str, value: Any) -> Fields:
    if name in _PLAIN_OPTIONS:
        return {name: value}
    if name not in _DURATIONS:
        known = ", ".join((*_PLAIN_OPTIONS, *_DURATIONS))
        raise invalid(f"use option {name}", f"it is unknown. The options are {known}")
    if type(value) not in (int, float) or not 0 <= value < 2**53:
        reason = "it is not a number of milliseconds. Correct it in the outbox row's column options"
        raise invalid(f"use option {name}", reason)
    return {_DURATIONS[name]: value / 1_000}


def _times_left(message: Fields, age_seconds: float) -> Fields:
    """Counts the delay and the expiry from the row's insertion."""
    delay = message.get("delay_seconds", 0)
    times = {"delay_seconds": max(0, delay - age_seconds)}
    if "expires_in_seconds" in message:
        overdue = max(0, age_seconds - delay)
        times["expires_in_seconds"] = max(0, message["expires_in_seconds"] - overdue)
    return times


def _parsed(column: str, text: str | None) -> Any:
    try:
        return None if text is None else json.loads(text, parse_constant=_refuse)
    except ValueError, RecursionError:
        raise invalid(f"use column {column}", "it is not JSON") from None


def _refuse(constant: str) -> NoReturn:
    raise ValueError(constant)
