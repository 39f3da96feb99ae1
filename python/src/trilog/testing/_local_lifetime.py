"""Keeps the version, the restarts and the messages at the end of a job that has no server."""

import base64

from .._definition import Definition
from .._json import dumps
from .._options import Fields
from .._steps.names import restart_key

#: This is a server's limit.
_MAX_END_MESSAGE_BYTES = 64 * 1024


class LocalLifetime:
    def __init__(self, queue: Definition) -> None:
        self._queue = queue
        self.version = queue.version
        self._restarts = 0
        self._state = ""
        #: The messages at the end, each with whether the job's death sends it.
        self._end_messages: list[tuple[Fields, bool]] = []

    @property
    def unsent(self) -> list[Fields]:
        return [message for message, _ in self._end_messages]

    @property
    def size(self) -> int:
        return len(self._state.encode()) + _size_of(self.unsent)

    def delivered(self, job: Fields) -> Fields:
        """Returns the job as a worker with the queue's version receives it now."""
        return {
            **job,
            "message": self._state or job["message"],
            "idempotency_key": restart_key(job["idempotency_key"], self._restarts),
            "versioned": {"version": self.version, "restarts": self._restarts},
        }

    def restart(self, state: object) -> None:
        self._state = dumps(state, "restart the job")
        self._restarts += 1
        self.version = self._queue.version

    def add_end_messages(self, step: Fields) -> str | None:
        """Stores the messages of a step's request, or returns the limit that they would exceed."""
        added = [(one, False) for one in step.get("at_end", [])]
        added += [(one, True) for one in step.get("at_end_or_death", [])]
        if _size_of(self.unsent + [message for message, _ in added]) > _MAX_END_MESSAGE_BYTES:
            return (
                "the clean-up messages (send_at_end) of a job have at most "
                f"{_MAX_END_MESSAGE_BYTES:,} bytes, including those from before a restart"
            )
        self._end_messages += added
        return None

    def end(self, *, is_dead: bool) -> list[Fields]:
        """Removes and returns the messages that an ending sends."""
        stored = self._end_messages
        self._end_messages = [one for one in stored if is_dead and not one[1]]
        return [message for message, if_dead in stored if if_dead or not is_dead]


def _size_of(messages: list[Fields]) -> int:
    """It is a lower bound, because a server also counts keys and headers."""
    return sum(
        len(one["text"].encode() if "text" in one else base64.b64decode(one["base64"]))
        for one in messages
    )
