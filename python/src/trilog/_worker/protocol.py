"""What a supervisor and its handler processes tell each other.

A message is a tuple that begins with its kind. A message about one queue continues with the
position of that queue's plan, and one about a single job continues with the job's name.
"""

import dataclasses
import json
import os
import pickle
import struct
from dataclasses import dataclass
from typing import Literal, TypedDict

from .._attempt import Terms
from .._attempt_log import Line
from .._definition import Definition
from .._json import dumps
from .._options import Fields
from .._redirection import redirected

#: A job that has not started after this time goes back, so that another worker can run it.
START_SECONDS = 1
#: How long a supervisor tries to report the last outcomes.
FLUSH_SECONDS = 10
READ_BYTES = 65_536
#: The fields of a release after which the job is ready at once.
AT_ONCE: Fields = {"pause_seconds": 0}

#: The supervisor says that it waits for the cluster after this time.
_SETUP_TIMEOUT = 3
_LENGTH = struct.Struct("!I")


@dataclass(frozen=True)
class Plan:
    """What a supervisor needs to know about a queue."""

    queue: Definition
    concurrency: int
    has_hooks: bool
    has_on_dead: bool = False
    #: For shared slots, the position of the first queue that has them, and their size.
    slots: tuple[int, int] | None = None

    @classmethod
    def of(cls, queue: Definition, concurrency: int, slots: tuple[int, int] | None) -> Plan:
        """The supervisor must not import the application, not even for an enum's member."""
        connection = dataclasses.replace(
            redirected(queue.connection), timeout=_SETUP_TIMEOUT, is_patient=True
        )
        if connection.tls_ca and connection.tls_ca != "system":
            # The application may have changed its directory, and the supervisor has not.
            connection = dataclasses.replace(connection, tls_ca=os.path.abspath(connection.tls_ca))
        declared = [queue.name, queue.partitions, queue.settings, queue.event, queue.start]
        name, partitions, settings, event, start = json.loads(dumps(declared, "start the worker"))
        bare = Definition(connection, name, None, None, partitions, settings)
        bare.event, bare.start, bare.version = event, start, queue.version
        return cls(bare, concurrency, bool(queue.hooks), "on_dead" in queue.hooks, slots)


class HardLimit(TypedDict):
    """The queue's timeout, for a job whose process is replaced if the handler outlives it."""

    timeout_seconds: float
    log_fields: Fields


FromHandlers = (
    # The numbers of the signals that the application handles.
    tuple[Literal["signals"], list[int]]
    | tuple[Literal["hello"], list[Plan]]
    # The code and the text of the error with which the queues have failed to load.
    | tuple[Literal["refused"], str, str]
    | tuple[Literal["start"], int, str, HardLimit | None]
    | tuple[Literal["progress"], int, str, object]
    # A job has stored a step or a cursor.
    | tuple[Literal["restart"], int, str, HardLimit]
    # A run gives up its slot, or needs one again.
    | tuple[Literal["vacate"], int, str]
    | tuple[Literal["regain"], int, str]
    # The queue waits for a shared slot without a job, or now has one for its next job.
    | tuple[Literal["await_turn"], int]
    | tuple[Literal["turn"], int]
    # The size of the queue's shared slots.
    | tuple[Literal["resize"], int, int]
    # It names its job by the address, because the job may have ended.
    | tuple[Literal["line"], int, str, Line]
    # The route of the outcome, its fields, and the seconds for which the job has run.
    | tuple[Literal["end"], int, str, str | None, Fields, float]
    # The fields of a success after the loss of the lease, and the cluster that had granted that.
    | tuple[Literal["late"], int, str, Fields, str | None]
    # A handler with a hard limit is still running at its timeout.
    | tuple[Literal["overrun"], int, str]
    # No code of a job with a hard limit runs any more. The outcome `done` implies that.
    | tuple[Literal["returned"], int, str]
    # The reason why the process takes no more jobs.
    | tuple[Literal["retire"], str]
    # The time at which open polls are to be abandoned.
    | tuple[Literal["stop"], float]
    # The supervisor's `Link` adds `closed` when the process has closed its end.
    | tuple[Literal["finished", "pong", "logged", "closed", "ask"]]
)

FromSupervisor = (
    tuple[Literal["jobs"], int, list[Fields], Terms]
    # Jobs that have died without a process that could call `on_dead`.
    | tuple[Literal["deaths"], int, list[Fields], Terms]
    # Whether the poll for a turn has found jobs. They precede this message.
    | tuple[Literal["turn"], int, bool]
    # The names of the jobs whose leases could not be renewed.
    | tuple[Literal["lost"], int, set[str]]
    # The names of the cancelled jobs, whose leases last until their handlers have ended.
    | tuple[Literal["cancelling"], int, set[str]]
    # The cluster's response to one outcome.
    | tuple[Literal["reported"], int, Fields]
    # The grace period in seconds.
    | tuple[Literal["stop"], float]
    # The code and the text of an error.
    | tuple[Literal["failed"], str, str]
    # The level, the text and the fields of a log record.
    | tuple[Literal["log"], int, str, Fields]
    # The time at which the supervisor has received SIGINT or SIGTERM. It precedes any `answer`.
    | tuple[Literal["signalled"], float]
    # Whether it suffices that any job can progress. Otherwise a new job must be able to start.
    | tuple[Literal["ping"], bool]
    | tuple[Literal["ready", "retire", "drain", "answer"]]
)


def may_fail(route: str | None, fields: Fields) -> bool:
    """Whether an outcome is a failure, or becomes one if the cluster refuses its messages."""
    return route in ("retry", "reject") or "messages" in fields


def timeout_message(seconds: float) -> str:
    return f"The job has run for longer than its timeout of {seconds:g} seconds"


def encode(message: FromHandlers | FromSupervisor) -> bytes:
    data = pickle.dumps(message)
    return _LENGTH.pack(len(data)) + data


class Decoder[Received: (FromHandlers, FromSupervisor)]:
    def __init__(self) -> None:
        self._buffer = bytearray()

    def feed(self, data: bytes) -> list[Received]:
        """Returns the messages that these bytes complete."""
        buffer, messages, at = self._buffer, [], 0
        buffer += data
        while (start := at + _LENGTH.size) <= len(buffer):
            end = start + _LENGTH.unpack_from(buffer, at)[0]
            if end > len(buffer):
                break
            messages.append(pickle.loads(buffer[start:end]))
            at = end
        del buffer[:at]
        return messages
