"""What a supervisor and its handler processes tell each other.

A message is a tuple that begins with its kind. `number` is the position of a queue's plan.

A handler process sends:
    signals(numbers), for those that the application handles
    hello(plans), or refused(code, message) if it cannot load its queues
    start(number, name, hard_limit), progress(number, name, value)
    restart(number, name, hard_limit), when a workflow has stored a step or a cursor
    vacate(number, name) and regain(number, name), when a run gives up its slot and needs one again
    line(number, address, line), for a job that may have ended
    end(number, name, route, fields, run_seconds)
    returned(number, name), once no code of a job with a hard limit runs any more
    retire(reason), stop(abandon_polls_at), finished()
    pong(), logged()

A supervisor sends:
    jobs(number, jobs, terms), lost(number, names), reported(number, result)
    ready(), retire(), stop(grace_seconds), drain(), failed(code, message)
    ping(), log(level, text, fields)
"""

import dataclasses
import json
import os
import pickle
import struct
from dataclasses import dataclass
from typing import Any

from .._definition import Definition
from .._json import dumps
from .._options import Fields
from .._redirection import redirected

Message = tuple[Any, ...]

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

    @classmethod
    def of(cls, queue: Definition, concurrency: int) -> "Plan":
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
        return cls(bare, concurrency, bool(queue.hooks))


@dataclass(frozen=True)
class HardLimit:
    """The queue's timeout, for a job whose process is replaced if the handler outlives it."""

    timeout_seconds: float
    log_fields: Fields


def may_fail(route: str | None, fields: Fields) -> bool:
    """Whether an outcome is a failure, or becomes one if the cluster refuses its messages."""
    return route in ("retry", "reject") or "messages" in fields


def timeout_message(seconds: float) -> str:
    return f"The job has run for longer than its timeout of {seconds:g} seconds"


def encode(message: Message) -> bytes:
    data = pickle.dumps(message)
    return _LENGTH.pack(len(data)) + data


class Decoder:
    def __init__(self) -> None:
        self._buffer = bytearray()

    def feed(self, data: bytes) -> list[Message]:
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
