"""A registered consumer holds its last message until it asks for the next one.

The message belongs to the client and not to the `Consumer` object, so that a program that calls
`client.consumer` for each message still advances.
"""

import atexit
import logging
from dataclasses import dataclass, field

from ._connection import Connection
from ._endings import ProgramEnd, Taker
from ._errors import TrilogError
from ._options import Fields
from ._requests import Operation, Request
from ._transport import Transport

log = logging.getLogger("trilog")

#: A failed commit only repeats a message, so it does not hold up the end of a program for long.
_CLOSING_TIMEOUT = 5.0


@dataclass(frozen=True)
class Held:
    topic: str
    consumer: int
    partition: int
    offset: int
    cluster: str | None
    taker: Taker = field(default_factory=Taker, compare=False)

    @property
    def done(self) -> Fields:
        return {"done": {"partition": self.partition, "offset": self.offset}}


class HeldMessages:
    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._by_consumer: dict[int, Held] = {}

    def of(self, consumer: int) -> Held | None:
        return self._by_consumer.get(consumer)

    def hold(self, held: Held) -> None:
        self._by_consumer[held.consumer] = held
        _holders.add(self)
        _program_end.watch()

    def drop(self, consumer: int) -> None:
        self._by_consumer.pop(consumer, None)
        if not self._by_consumer:
            _holders.discard(self)

    def commit(self, held: Held, timeout: float | None = None) -> Operation[None]:
        fields = {"topic": held.topic, "consumer_id": held.consumer, **held.done}
        yield Request("POST", "/consumer/consume", fields, timeout=timeout, cluster=held.cluster)
        if self.of(held.consumer) is held:
            self.drop(held.consumer)

    def close(self) -> Operation[None]:
        """Commits the messages that are processed. The others will be delivered again."""
        is_unfailed = not _program_end.is_interrupted()
        all_held = list(self._by_consumer.values())
        finished = [held for held in all_held if is_unfailed and held.taker.has_finished()]
        for held in all_held:
            self.drop(held.consumer)
        return self._commit_all(finished)

    def close_at_exit(self) -> None:
        """The event loop of an asynchronous client is gone by now, so this blocks."""
        transport = Transport(self._connection)
        transport.run(self.close())
        transport.close()

    def _commit_all(self, finished: list[Held]) -> Operation[None]:
        for held in finished:
            try:
                yield from self.commit(held, min(_CLOSING_TIMEOUT, self._connection.timeout))
            except TrilogError as error:
                log.warning("Consumer %d may get its last message again. %s", held.consumer, error)


_holders: set[HeldMessages] = set()
_program_end = ProgramEnd()


@atexit.register
def _commit_at_exit() -> None:
    for holder in list(_holders) if _program_end.was_normal() else []:
        holder.close_at_exit()
