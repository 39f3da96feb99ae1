"""Reads the unfinished jobs of a workflow in the form of deliveries. It creates nothing."""

from collections.abc import Callable

from .._definition import Definition
from .._errors import TrilogError
from .._json import dumps
from .._options import Fields
from .._requests import RESPONSE_TIMEOUT, Operation, Piece, Request
from .._steps.large_values import MAX_PIECE_SECONDS, read_values
from .._steps.names import restart_key


def read_page(queue: Definition, after: str | None) -> Operation[Fields]:
    fields = {"idempotency_keys": "true", **({} if after is None else {"after": after})}
    with queue.own_errors():
        return (yield Request("GET", queue.group_path("jobs"), fields))


def read_timeline(queue: Definition, address: str) -> Operation[Fields]:
    """Returns the timeline together with the large values that it omits."""
    job, download = {"address": address}, queue.group_path("job", "download")

    def transfer(fields_of: Callable[[int], Fields], remaining_bytes: int) -> Operation[Fields]:
        def request_of(size: int) -> Request:
            return Request("POST", download, {**job, **fields_of(size)})

        piece = Piece(request_of, remaining_bytes, MAX_PIECE_SECONDS, RESPONSE_TIMEOUT)
        while not (response := (yield piece)):
            pass
        return response

    failed: list[Fields] | None = None
    while True:
        timeline = yield Request("GET", queue.group_path("job", "timeline"), job)
        omitted = [entry for entry in timeline["steps"] if "omitted_bytes" in entry]
        listed = [
            {"name": entry["name"], "id": entry["value_id"], "bytes": entry["omitted_bytes"]}
            for entry in omitted
        ]
        try:
            values = yield from read_values(listed, transfer)
        except TrilogError as error:
            # The job may have ended or restarted during the read.
            if error.code != "no_such_job" or listed == failed:
                raise
            failed = listed
        else:
            for entry in omitted:
                entry["value"] = values[entry["name"]]
            return timeline


def starting_version(timeline: Fields, own: int) -> int:
    version: int | None = timeline.get("lifetime", {}).get("version")
    return version if version is not None else 0 if timeline["steps"] else own


def delivery_of(listed: Fields, timeline: Fields, version: int) -> Fields:
    if listed["time"] is None:
        action = "Cannot read the input of the job"
        if listed.get("message_hidden"):
            reason = "that needs the permission to consume. Run the check as your workers' user"
            raise TrilogError("not_authorized", f"{action}: {reason}")
        reason = (
            "its message has been deleted, so the job is lost and cannot be replayed. Check the "
            "retention limits of the queue's topic, and add the job again if you need it"
        )
        raise TrilogError("offset_out_of_range", f"{action}: {reason}")
    restarts, entries = timeline.get("lifetime", {}).get("restarts", 0), timeline["steps"]
    open_waits = [entry for entry in entries if entry["ended_at"] is None]
    job = {
        **listed,
        "job": listed["address"],
        "idempotency_key": restart_key(listed["idempotency_key"], restarts),
        "parent": timeline["parent"],
        "steps": [_delivered(entry) for entry in entries if entry["ended_at"] is not None],
        "in_wait": bool(open_waits),
        "versioned": {"version": version, "restarts": restarts, "open_waits": open_waits},
    }
    if restarts:
        job["message"] = dumps(timeline["lifetime"]["state"], "read the state of the job")
        job.pop("message_base64", None)
    return job


def _delivered(entry: Fields) -> Fields:
    """Gives an entry of a timeline the value that its call returns."""
    if entry["kind"] == "children":
        return {**entry, "value": entry["children"]}
    if entry["kind"] == "signal" and entry["signal"] is not None:
        return {**entry, "value": {"name": entry["signal"], "value": entry["value"]}}
    return entry
