"""Registered producers and consumers. The cluster remembers the position of each consumer."""

import base64
import dataclasses

from . import _redirection
from ._async_transport import AsyncTransport
from ._cluster import cluster_of
from ._errors import TrilogError
from ._held_messages import Held, HeldMessages
from ._options import Fields
from ._records import Message
from ._requests import Operation, Request, addition, request_id
from ._transport import Transport

#: How `--max-level 9` and release 0.10.0 refuse `hold`. The plain request repeats other refusals.
_CODES_WITHOUT_HOLDING = ("unsupported_version", "invalid_argument")


def _only(partition: int | None) -> Fields:
    return {} if partition is None else {"partition": partition}


def register(role: str, topic: str, partition: int | None = None) -> Operation[int]:
    fields = {"topic": topic, **_only(partition)}
    return int((yield addition(f"/{role}/register", fields))[f"{role}_id"])


class _Registration:
    def __init__(self, transport: Transport | AsyncTransport, topic: str, id: int) -> None:
        #: The name of the topic.
        self.topic = topic
        #: The id of the registration, with which a later process can continue it.
        self.id = id
        # A restored cluster has no registrations, and gives their ids to others.
        self._cluster = _redirection.redirected(transport.connection).cluster.id

    def _send(self, request: Request) -> Operation[Fields]:
        response = yield dataclasses.replace(request, cluster=self._cluster)
        self._cluster = cluster_of(response)
        return response

    def _enqueue(self, text: str, partition: int | None) -> Operation[Message]:
        fields = {"topic": self.topic, "producer_id": self.id, "message": text, **_only(partition)}
        response = yield from self._send(addition("/producer/produce", fields))
        return Message(text, text.encode(), response["partition"], response["offset"])

    def _unregister(self, role: str) -> Operation[None]:
        yield from self._send(Request("DELETE", f"/{role}", {f"{role}_id": self.id}))


class _Consumer(_Registration):
    def __init__(
        self, transport: Transport | AsyncTransport, topic: str, id: int, held: HeldMessages
    ) -> None:
        super().__init__(transport, topic, id)
        self._held = held

    def _dequeue(self, partition: int | None) -> Operation[Message | None]:
        fields = {"topic": self.topic, "consumer_id": self.id, **_only(partition)}
        previous, holds = self._held.of(self.id), True
        if previous:
            self._cluster = previous.cluster
        holding = {**fields, "hold": True, **(previous.done if previous else {})}
        try:
            response = yield from self._consume(holding)
        except TrilogError as error:
            if error.code not in _CODES_WITHOUT_HOLDING:
                raise
            response, holds = (yield from self._consume({**fields, **request_id()})), False
        self._held.drop(self.id)
        text, exact = response["message"], response.get("message_base64")
        if text is None:
            return None
        value = text.encode() if exact is None else base64.b64decode(exact)
        position = response["partition"], response["offset"]
        if holds:
            self._held.hold(Held(self.topic, self.id, *position, self._cluster))
        return Message(text, value, *position, skipped=response.get("skipped", 0))

    def _consume(self, fields: Fields) -> Operation[Fields]:
        return self._send(Request("POST", "/consumer/consume", fields))

    def _commit(self) -> Operation[None]:
        if held := self._held.of(self.id):
            yield from self._held.commit(held)

    def _size(self, partition: int | None) -> Operation[int]:
        fields = {"topic": self.topic, "consumer_id": self.id, **_only(partition)}
        size = int((yield from self._send(Request("GET", "/size", fields)))["size"])
        held = self._held.of(self.id)
        return max(0, size - 1) if held and partition in (None, held.partition) else size

    def _unregister(self, role: str) -> Operation[None]:
        yield from super()._unregister(role)
        self._held.drop(self.id)


class Producer(_Registration):
    """A registered producer of one topic."""

    def __init__(self, transport: Transport, topic: str, id: int) -> None:
        super().__init__(transport, topic, id)
        self._run = transport.run

    def enqueue(self, text: str, *, partition: int | None = None) -> Message:
        """Appends a message once, even if a server fails meanwhile, and returns its position."""
        return self._run(self._enqueue(text, partition))

    def unregister(self) -> None:
        """Deletes the registration."""
        self._run(self._unregister("producer"))


class Consumer(_Consumer):
    """A registered consumer of one topic, which starts at its first message.

    A message is confirmed by the next `dequeue`, by `commit`, and when the client is closed or the
    program ends without an exception. Until then, a program with the same id gets it again.
    """

    def __init__(self, transport: Transport, topic: str, id: int, held: HeldMessages) -> None:
        super().__init__(transport, topic, id, held)
        self._run = transport.run

    def dequeue(self, *, partition: int | None = None) -> Message | None:
        """Confirms the previous message, and returns the next one, or None if there is none."""
        return self._run(self._dequeue(partition))

    def commit(self) -> None:
        """Confirms the last message now, so that it is not delivered again."""
        self._run(self._commit())

    def size(self, *, partition: int | None = None) -> int:
        """Returns the number of messages that this consumer has not received yet."""
        return self._run(self._size(partition))

    def unregister(self) -> None:
        """Deletes the registration and its position."""
        self._run(self._unregister("consumer"))


class AsyncProducer(_Registration):
    """The asyncio form of `Producer`."""

    def __init__(self, transport: AsyncTransport, topic: str, id: int) -> None:
        super().__init__(transport, topic, id)
        self._run = transport.run

    async def enqueue(self, text: str, *, partition: int | None = None) -> Message:
        """See `Producer.enqueue`."""
        return await self._run(self._enqueue(text, partition))

    async def unregister(self) -> None:
        """See `Producer.unregister`."""
        await self._run(self._unregister("producer"))


class AsyncConsumer(_Consumer):
    """The asyncio form of `Consumer`."""

    def __init__(self, transport: AsyncTransport, topic: str, id: int, held: HeldMessages) -> None:
        super().__init__(transport, topic, id, held)
        self._run = transport.run

    async def dequeue(self, *, partition: int | None = None) -> Message | None:
        """See `Consumer.dequeue`."""
        return await self._run(self._dequeue(partition))

    async def commit(self) -> None:
        """See `Consumer.commit`."""
        await self._run(self._commit())

    async def size(self, *, partition: int | None = None) -> int:
        """See `Consumer.size`."""
        return await self._run(self._size(partition))

    async def unregister(self) -> None:
        """See `Consumer.unregister`."""
        await self._run(self._unregister("consumer"))
