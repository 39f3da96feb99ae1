"""
These hooks steer the requests that schemathesis generates. Random names would almost always get
404, so the hooks create a queue with jobs in every state, and direct most valid requests at it.
"""

import os
import re
import zlib

import requests
import schemathesis

EXISTING = {"topic": "mail", "group": "senders"}
SCHEDULE = {"cron": "0 3 * * *", "zone": "Europe/Berlin"}
# These refusals depend on the cluster's state or compare two values, which no schema can describe.
STATE_DEPENDENT = re.compile(
    '"code":"(fenced|wrong_topic)"|partitions cannot be removed|may be deleted before it is due'
    "|its own dead-letter topic|registered only for partition|longest backoff is shorter"
    "|does not have the expected revision|does not have steps|needs the setting steps"
    "|cannot be combined with|Cannot free the ids? of|not selected by an error"
    "|the value of next from|has no effect without|give address or id"
    "|the valid offsets are|steps must keep results|it is debounced"
    "|every limit implies fairness|Cannot run job [^ ]+ again"
)
# The schema gives these values as plain strings, without their syntax.
UNDECLARED_SYNTAX = re.compile(
    "ETags in double quotes|a name must be text of 1 to 128 bytes|or a duration such as 24h"
)
# Groups and keys share the schema Rate, so the shorter period for keys is stated only in words.
DESCRIBED_LIMIT = re.compile("the period of the rate for each key is at most")


def call(method, path, **body):
    headers = {"Authorization": f"Bearer {os.environ['TRILOG_TOKEN']}"}
    response = requests.request(method, os.environ["TRILOG_URL"] + path, json=body, headers=headers)
    assert response.ok, response.text
    return response.json()


call("POST", "/topics", name="mail")
call("PUT", "/groups/senders", topics=["mail"])
messages = [{"json": at, "id": str(at), "delay_seconds": at % 2 * 3600} for at in range(20)]
call("POST", "/topics/mail/messages", messages=messages)
jobs = call("POST", "/topics/mail/groups/senders/take", max=5, wait_seconds=5)["jobs"]
call("POST", "/topics/mail/groups/senders/reject", job=jobs[0]["job"], error="no such mailbox")


def is_between(value, low, high):
    return type(value) is int and low <= value <= high


def is_lenient_form(value):
    return value is None or (
        isinstance(value, str) and re.fullmatch(r"true|false|[0-9.eE+-]*", value)
    )


@schemathesis.hook
def filter_failure(context, failure, case, response):
    """Returns False for the intended differences between the server and its description."""
    if type(failure).__name__ == "RejectedPositiveData":
        intended = (STATE_DEPENDENT, UNDECLARED_SYNTAX, DESCRIBED_LIMIT)
        return not any(pattern.search(response.text) for pattern in intended)
    # Lenient routes accept further forms of their parameters.
    if type(failure).__name__ != "AcceptedNegativeData":
        return True
    # The tool does not count this status as a refusal.
    if response.status_code == 431:
        return False
    if not case.operation.definition.raw.get("x-lenient"):
        return True
    body = case.body if isinstance(case.body, dict) else {}
    return not any(map(is_lenient_form, [*body.values(), *(case.query or {}).values()]))


@schemathesis.hook
def before_call(context, case, kwargs):
    body = case.body if isinstance(case.body, dict) else {}
    # Long waits and thousands of partitions would only make the run slow.
    if is_between(body.get("wait_seconds"), 1, 2**53 - 1):
        body["wait_seconds"] = 0
    if re.fullmatch(r"[1-9][0-9]{0,14}", str((case.query or {}).get("wait_seconds"))):
        case.query["wait_seconds"] = 0
    if is_between(body.get("number_of_partitions"), 3, 1024):
        body["number_of_partitions"] = 2
    is_valid = case.meta is not None and case.meta.generation.mode.is_positive
    # A stream of an existing topic or group never ends.
    if case.path.endswith("/stream"):
        name = "topic" if "topic" in case.path_parameters else "group"
        if re.fullmatch(r"[\w.-]{1,249}", str(case.path_parameters[name]), re.ASCII):
            case.path_parameters[name] = "no-such-stream" if is_valid or case.query else "%20"
        return
    if not is_valid or case.method == "DELETE":
        return
    # JSON Schema cannot describe cron expressions and time zones.
    body.update({name: value for name, value in SCHEDULE.items() if name in body})
    if zlib.crc32(repr((case.path_parameters, case.query, case.body)).encode()) % 4 > 0:
        for name in EXISTING.keys() & (case.path_parameters or {}).keys():
            case.path_parameters[name] = EXISTING[name]
