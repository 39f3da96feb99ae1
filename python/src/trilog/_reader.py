"""Reads one partition in offset order. The position is the reader's own, and no server keeps it."""

import base64
import inspect
import logging
from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any, Literal, TypedDict

from . import _redirection
from ._async_transport import AsyncTransport
from ._cluster import cluster_of
from ._connection import Connection
from ._errors import TrilogError, invalid
from ._feeds import AsyncFeed, Check, Closings, Feed, Source
from ._options import Fields
from ._requests import RESPONSE_TIMEOUT, Operation, Request, path_of
from ._store.values import json_of, text_of, whole_option
from ._transport import Transport

log = logging.getLogger("trilog")

_WAIT_SECONDS = 1
_CHOICES = {"on_behind": ("fail", "earliest", "latest"), "on_replaced": ("fail", "restart")}


class ReaderOptions(TypedDict, total=False):
    """The options of `client.reader`."""

    #: What to do if retention has deleted the next message. "fail", the default, raises
    #: `offset_out_of_range`. The others continue at the start or the end of the partition.
    on_behind: Literal["fail", "earliest", "latest"]
    #: What to do if the topic was deleted and created again. "fail", the default, raises
    #: `topic_replaced`. "restart" continues at the first message of the new topic.
    on_replaced: Literal["fail", "restart"]
    #: Called when the messages from the first offset up to but excluding the second were lost in
    #: an unclean recovery. Reading continues after them. It cannot be `async`. By default the
    #: reader logs a warning.
    on_loss: Callable[[int, int], object]


@dataclass(frozen=True)
class Record:
    """A message as its partition stores it."""

    #: The name of the topic.
    topic: str
    #: The number of the partition, starting at 0.
    partition: int
    #: The offset in the partition. Offsets can have gaps.
    offset: int
    #: The producer's timestamp, in milliseconds since 1970.
    timestamp_ms: int
    #: The key, or None if the message has none.
    key: bytes | None
    #: The body, or None for a tombstone.
    value: bytes | None
    #: The names and values of the headers, in their order. A name need not be unique.
    headers: list[tuple[str, bytes | None]]

    def text(self) -> str:
        """Returns the body as text, or "" if there is none. Raises `malformed`."""
        return text_of(f"message {self.topic}/{self.partition}/{self.offset}", self.value)

    def json(self) -> Any:
        """Returns the body parsed as JSON, or None if there is none. Raises `malformed`."""
        return json_of(f"message {self.topic}/{self.partition}/{self.offset}", self.value)


def _decoded(text: str | None) -> bytes | None:
    return None if text is None else base64.b64decode(text)


def _ask(
    topic: str,
    partition: int,
    route: str,
    fields: Fields,
    is_abandoned: Check | None = None,
    cluster: str | None = None,
) -> Operation[Fields]:
    path = path_of("topics", topic, "partitions", str(whole_option("partition", partition)), route)
    timeout = RESPONSE_TIMEOUT + fields.get("wait_seconds", 0)
    return (yield Request("GET", path, fields, timeout, is_abandoned=is_abandoned, cluster=cluster))


def find_offset(topic: str, partition: int, at: str | datetime) -> Operation[int]:
    if isinstance(at, datetime):
        # Rounding up keeps out the messages from earlier in the same millisecond.
        time = at.astimezone(UTC) + timedelta(microseconds=999)
        fields = {"time": time.isoformat(timespec="milliseconds")}
    elif at in ("earliest", "latest"):
        fields = {"at": at}
    else:
        raise invalid("find the offset", f'{at!r} is not "earliest", "latest" or a datetime')
    return int((yield from _ask(topic, partition, "offset", fields))["offset"])


def read_value(address: str) -> Operation[bytes | None]:
    """Returns the body of the message at an address, or None if the partition lacks that offset."""
    topic, partition, offset = address.split("/")
    page = yield from _ask(topic, int(partition), "messages", {"from": int(offset)})
    found = [one for one in page["messages"][:1] if one["offset"] == int(offset)]
    return _decoded(found[0]["value_base64"]) if found else None


class Records(Source[Record]):
    def __init__(
        self,
        connection: Connection,
        topic: str,
        partition: int,
        offset: int,
        options: ReaderOptions,
    ) -> None:
        super().__init__()
        for name, value in options.items():
            if name not in ReaderOptions.__annotations__:
                raise invalid(f"use option {name}", "it is unknown")
            if name in _CHOICES and value not in _CHOICES[name]:
                raise invalid(f"use option {name}", f"it is none of {', '.join(_CHOICES[name])}")
        on_loss: object = options.get("on_loss")
        if on_loss is not None and (not callable(on_loss) or inspect.iscoroutinefunction(on_loss)):
            raise invalid("use option on_loss", "it must be a function that is not async")
        # A restored cluster gives the offsets after its backup to other messages.
        self._cluster = _redirection.redirected(connection).cluster.id
        self._topic, self._partition, self._options = topic, partition, options
        self._next = whole_option("offset", offset)
        #: The parameter that tells this partition from that of a later topic with the same name.
        self._pin: Fields = {}
        self._seeks = 0
        #: The offset of the message that a loop has received last, until it asks for the next one.
        self.in_hand: int | None = None

    @property
    def offset(self) -> int:
        if self.in_hand is not None:
            return self.in_hand
        return self.items[0].offset if self.items else self._next

    def seek(self, offset: int) -> None:
        self._next, self._seeks = whole_option("offset", offset), self._seeks + 1
        self.items.clear()
        self.in_hand = None

    def hold(self, record: Record) -> Record:
        self.in_hand = record.offset
        return record

    def wait_for_item(self) -> Operation[bool]:
        self.in_hand = None
        return super().wait_for_item()

    def read(self) -> Operation[list[Record]]:
        self.in_hand = None
        if not self.items and not self.has_ended():
            yield from self.fetch()
        if self.has_ended():
            reason = "the reader was stopped, or its client was closed"
            raise TrilogError("cancelled", f"Cannot read {self._topic!r}: {reason}")
        records = list(self.items)
        self.items.clear()
        return records

    def fetch(self) -> Operation[None]:
        seeks, fields = self._seeks, {"from": self._next, "wait_seconds": _WAIT_SECONDS}
        try:
            page = yield from self._ask("messages", {**fields, **self._pin})
        except TrilogError as error:
            page = yield from self._resume_after(error)
        self._pin = {"partition_id": page["partition_id"]}
        for lost in page["lost"]:
            if seeks == self._seeks:
                (self._options.get("on_loss") or self._warn_of_loss)(lost["from"], lost["to"])
        # A seek during the request takes precedence.
        if seeks == self._seeks:
            self.items.extend([self._record_of(message) for message in page["messages"]])
            self._next = page["next"]

    def _warn_of_loss(self, start: int, end: int) -> None:
        log.warning(
            "%s/%d: any messages from offset %d on were lost in a recovery or restore; "
            "reading continues at %d",
            *(self._topic, self._partition, start, end),
        )

    def _resume_after(self, error: TrilogError) -> Operation[Fields]:
        """Returns an empty page that leads to the offset which the options choose."""
        on_behind = self._options.get("on_behind", "fail")
        if error.code == "offset_out_of_range" and on_behind != "fail":
            found = yield from self._ask("offset", {"at": on_behind, **self._pin})
        elif error.code == "topic_replaced" and self._options.get("on_replaced") == "restart":
            found = yield from self._ask("offset", {"at": "earliest"})
        else:
            raise error
        return {**found, "next": found["offset"], "messages": [], "lost": []}

    def _ask(self, route: str, fields: Fields) -> Operation[Fields]:
        place = self._topic, self._partition
        response = yield from _ask(*place, route, fields, self.has_ended, self._cluster)
        self._cluster = cluster_of(response)
        return response

    def _record_of(self, fields: Fields) -> Record:
        key, value = _decoded(fields["key_base64"]), _decoded(fields["value_base64"])
        headers = [(one["name"], _decoded(one["value_base64"])) for one in fields["headers"]]
        place = self._topic, self._partition, fields["offset"]
        return Record(*place, fields["time_ms"], key, value, headers)


class _Position:
    _records: Records

    @property
    def offset(self) -> int:
        """The offset at which a new reader would skip nothing.

        In a `for` loop, and after the loop has been left, it stays at the message in hand until you
        ask for the next one.
        """
        return self._records.offset

    def seek(self, offset: int) -> None:
        """Continues at another offset."""
        self._records.seek(offset)


class Reader(Feed[Record], _Position):
    """Reads one partition. Iterating yields single messages, and waits for new ones."""

    def __init__(self, transport: Transport, closings: Closings, records: Records) -> None:
        super().__init__(transport, closings, records)
        self._records = records

    def __iter__(self) -> Iterator[Record]:  # type: ignore[override]
        return map(self._records.hold, iter(self.__next__, None))

    def read(self) -> list[Record]:
        """Returns the next messages, or an empty list if none arrives within a second.

        Raises `unavailable` after the client's timeout, and `cancelled` once the reader is stopped.
        After any other error, the next call tries again. Once the cluster has been restored from a
        backup, every call raises `wrong_cluster`, so create a new reader.
        """
        return self._transport.run(self._records.read())


class AsyncReader(AsyncFeed[Record], _Position):
    """The asyncio form of `Reader`."""

    def __init__(self, transport: AsyncTransport, closings: Closings, records: Records) -> None:
        super().__init__(transport, closings, records)
        self._records = records

    def __aiter__(self) -> AsyncIterator[Record]:  # type: ignore[override]
        return _AsyncLoop(self, self._records)

    async def read(self) -> list[Record]:
        """See `Reader.read`."""
        return await self._run(self._records.read())


class _AsyncLoop(AsyncIterator[Record]):
    """Unlike a generator, it can continue after an error or a cancellation."""

    def __init__(self, reader: AsyncReader, records: Records) -> None:
        self._reader, self._records = reader, records

    async def __anext__(self) -> Record:
        return self._records.hold(await anext(self._reader))
