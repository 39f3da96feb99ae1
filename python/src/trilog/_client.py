"""The clients, which hold the connections to a cluster and declare queues."""

from collections.abc import Sequence
from datetime import datetime
from typing import Any, Literal, Self, TypeForm, Unpack, overload

from ._async_transport import AsyncTransport
from ._connection import ClientOptions, connection_of
from ._definition import Definition
from ._event import AsyncEvent, Declarations, Event, EventDefinition
from ._feeds import AsyncFeed, Closings, Feed
from ._held_messages import HeldMessages
from ._middleware import DeclaredMiddleware, Middleware, declare_middleware
from ._options import Duration, Settings, settings_fields
from ._queue import AsyncQueue, Queue
from ._reader import AsyncReader, Reader, ReaderOptions, Records, find_offset
from ._records import Input, Output
from ._registrations import AsyncConsumer, AsyncProducer, Consumer, Producer, register
from ._search import SearchFilter, SearchPage, page_of, search_request
from ._shared_slots import SharedSlots
from ._store.acquisition import LockOptions
from ._store.holders import Holders, LockHolder, lock_key, read_holder
from ._store.kv import AsyncKeyValueStore, KeyValueStore
from ._store.locks import Lock, PendingLock, acquire
from ._transport import Transport


class _BaseClient:
    _transport: Transport | AsyncTransport

    def __init__(self) -> None:
        self._middleware: list[Middleware] = []
        self._declarations = Declarations()
        self._closings = Closings()

    def slots(self, size: int) -> SharedSlots:
        """Returns a limit on the jobs that several queues run at a time in one process.

        Pass it to each of them, as in `@queue.handler(slots=slots)`, or to their `Worker`.
        """
        return SharedSlots(size)

    def middleware(self, function: DeclaredMiddleware, /) -> DeclaredMiddleware:
        """Like `Queue.middleware`, for all queues of this client. It encloses their own."""
        return declare_middleware(self._middleware, function)

    def _declare_queue(
        self,
        name: str,
        version: int | None,
        input: Any,
        output: Any,
        invalid_input_grace: Duration | None,
        partitions: int | None,
        strict_values: bool | None,
        settings: Settings,
    ) -> Definition:
        connection, fields = self._transport.connection, settings_fields(settings)
        definition = Definition(connection, name, input, output, partitions, fields)
        definition.client_middleware = self._middleware
        definition.set_own_options(version, invalid_input_grace)
        definition.strict_values = strict_values
        self._declarations.add_queue(definition)
        return definition

    def _declare_event(
        self, name: str, input: Any, partitions: int | None, strict_values: bool | None
    ) -> EventDefinition:
        definition = EventDefinition(self._transport.connection, name, input, None, partitions, {})
        self._declarations.add_event(definition)
        definition.client_middleware = self._middleware
        definition.strict_values = strict_values
        return definition


class Client(_BaseClient):
    """A blocking client, which threads may share. It connects on first use.

    `bootstrap` lists the servers as `HOST:PORT` or as URLs. A request that fails on one is
    repeated on the others for `timeout`, which is 30 seconds by default. The login is `user` and
    `password`, or the client `token`. `tls_ca` is the path of a CA's certificate, or "system".
    With `opentelemetry=True`, it creates spans for the jobs that it adds and runs.

    It ignores `HTTP_PROXY` and `HTTPS_PROXY`. At most 64 of its requests are in flight. Another 64
    calls that wait for a job learn of its result at once, and further ones poll.
    """

    def __init__(
        self, bootstrap: str | Sequence[str] | None = None, **options: Unpack[ClientOptions]
    ) -> None:
        super().__init__()
        self._transport: Transport = Transport(connection_of(bootstrap, options))
        self._held = HeldMessages(self._transport.connection)

    @overload
    def queue(
        self,
        name: str,
        *,
        version: int | None = 1,
        input: type[Input] | None = None,
        output: type[Output] | None = None,
        invalid_input_grace: Duration | None = None,
        partitions: int | None = None,
        strict_values: bool | None = None,
        **settings: Unpack[Settings],
    ) -> Queue[Input, Output]: ...
    # With `TypeForm[Input] | None`, mypy would not infer a union or a literal.
    @overload
    def queue(
        self,
        name: str,
        *,
        version: int | None = 1,
        input: TypeForm[Input] = ...,
        output: TypeForm[Output] = ...,
        invalid_input_grace: Duration | None = None,
        partitions: int | None = None,
        strict_values: bool | None = None,
        **settings: Unpack[Settings],
    ) -> Queue[Input, Output]: ...
    def queue(
        self,
        name: str,
        *,
        version: int | None = 1,
        input: Any = None,
        output: Any = None,
        invalid_input_grace: Duration | None = None,
        partitions: int | None = None,
        strict_values: bool | None = None,
        **settings: Unpack[Settings],
    ) -> Queue[Any, Any]:
        """Declares a queue. `input` and `output` are the types to check and convert JSON to.

        `workflow` is another name for this method. The queue is created on first use, with one
        partition unless you give `partitions`. By default, a new queue has a history, keeps results
        for an hour, and has an hour of timeout, which each stored step restarts. An id lasts until
        its job has finished.

        A step that fails is retried before the handler sees anything. Its final failure is raised
        as a `StepError`, and is stored if the handler goes on.

        `version` counts from 1. Raise it whenever a release adds, removes, renames or reorders
        steps or waits, and keep the old path for jobs with a lower `job.version`. A worker receives
        no job in which a higher version has done anything new.

        A value with a declared type is refused if it would arrive changed. `strict_values=True`
        also refuses others, such as a tuple that would become a list, and False sends all of them.

        For `invalid_input_grace` after a job was due, a worker releases it if its input does not
        fit, so that a worker of another release can run it. Afterwards the job becomes dead. The
        default is an hour.
        """
        definition = self._declare_queue(
            name, version, input, output, invalid_input_grace, partitions, strict_values, settings
        )
        return Queue(self._transport, definition)

    workflow = queue

    @overload
    def event(
        self,
        name: str,
        *,
        input: type[Input] | None = None,
        partitions: int | None = None,
        strict_values: bool | None = None,
    ) -> Event[Input]: ...
    @overload
    def event(
        self,
        name: str,
        *,
        input: TypeForm[Input] = ...,
        partitions: int | None = None,
        strict_values: bool | None = None,
    ) -> Event[Input]: ...
    def event(
        self,
        name: str,
        *,
        input: Any = None,
        partitions: int | None = None,
        strict_values: bool | None = None,
    ) -> Event[Any]:
        """Declares an event. Each of its subscriptions gets a job with data of type `input`."""
        definition = self._declare_event(name, input, partitions, strict_values)
        return Event(self._transport, definition)

    def search_jobs(
        self, *, after: str | None = None, limit: int = 100, **where: Unpack[SearchFilter]
    ) -> SearchPage:
        """Returns a page of matching jobs, newest first, from all queues that the user may read.

        A page may be short or empty, so pass its `next` as `after` until that is None. Its
        `omissions` say what could not be searched.
        """
        return page_of(self._transport.send(search_request(None, after, limit, where)))

    def register_producer(self, topic: str) -> Producer:
        """Registers a producer, and creates the topic if it does not exist."""
        return self.producer(topic, self._transport.run(register("producer", topic)))

    def register_consumer(self, topic: str, *, partition: int | None = None) -> Consumer:
        """Registers a consumer of a topic, or of one of its partitions."""
        return self.consumer(topic, self._transport.run(register("consumer", topic, partition)))

    def producer(self, topic: str, id: int) -> Producer:
        """Returns the producer that has been registered with this id."""
        return Producer(self._transport, topic, id)

    def consumer(self, topic: str, id: int) -> Consumer:
        """Returns the consumer that has been registered with this id, at its position."""
        return Consumer(self._transport, topic, id, self._held)

    def reader(
        self, topic: str, partition: int, *, offset: int, **options: Unpack[ReaderOptions]
    ) -> Reader:
        """Returns a reader of one partition, which starts at `offset` and belongs to no group."""
        records = Records(self._transport.connection, topic, partition, offset, options)
        return Reader(self._transport, self._closings, records)

    def offset(
        self, topic: str, partition: int, at: Literal["earliest", "latest"] | datetime
    ) -> int:
        """Returns a partition's first offset, its end, or its first offset at or after a time."""
        return self._transport.run(find_offset(topic, partition, at))

    @property
    def kv(self) -> KeyValueStore:
        """The cluster's key-value store."""
        return KeyValueStore(self._transport, self._closings)

    def lock(self, name: str, **options: Unpack[LockOptions]) -> Lock:
        """Waits until the caller holds a lock, which is then renewed until it is released.

        Waiters form no queue, and a lock is not reentrant.
        """
        return acquire(self._transport, self._closings, name, options)

    def lock_holder(self, name: str) -> LockHolder | None:
        """Returns the current holder of a lock, or None if it is free."""
        return self._transport.run(read_holder(lock_key(name)))

    def watch_lock(self, name: str) -> Feed[LockHolder | None]:
        """Yields the current holder of a lock or None, and then the latest after each change."""
        return Feed(self._transport, self._closings, Holders(name))

    def close(self) -> None:
        """Closes the idle connections, and ends watches and readers. Held locks are lost.

        It confirms the last message of each consumer, unless an exception is on its way.
        """
        self._closings.record()
        self._transport.run(self._held.close())
        self._transport.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()


class AsyncClient(_BaseClient):
    """The asyncio form of `Client`. It may be declared before an event loop runs."""

    def __init__(
        self, bootstrap: str | Sequence[str] | None = None, **options: Unpack[ClientOptions]
    ) -> None:
        super().__init__()
        self._transport: AsyncTransport = AsyncTransport(connection_of(bootstrap, options))
        self._held = HeldMessages(self._transport.connection)

    @overload
    def queue(
        self,
        name: str,
        *,
        version: int | None = 1,
        input: type[Input] | None = None,
        output: type[Output] | None = None,
        invalid_input_grace: Duration | None = None,
        partitions: int | None = None,
        strict_values: bool | None = None,
        **settings: Unpack[Settings],
    ) -> AsyncQueue[Input, Output]: ...
    @overload
    def queue(
        self,
        name: str,
        *,
        version: int | None = 1,
        input: TypeForm[Input] = ...,
        output: TypeForm[Output] = ...,
        invalid_input_grace: Duration | None = None,
        partitions: int | None = None,
        strict_values: bool | None = None,
        **settings: Unpack[Settings],
    ) -> AsyncQueue[Input, Output]: ...
    def queue(
        self,
        name: str,
        *,
        version: int | None = 1,
        input: Any = None,
        output: Any = None,
        invalid_input_grace: Duration | None = None,
        partitions: int | None = None,
        strict_values: bool | None = None,
        **settings: Unpack[Settings],
    ) -> AsyncQueue[Any, Any]:
        """See `Client.queue`."""
        definition = self._declare_queue(
            name, version, input, output, invalid_input_grace, partitions, strict_values, settings
        )
        return AsyncQueue(self._transport, definition)

    workflow = queue

    @overload
    def event(
        self,
        name: str,
        *,
        input: type[Input] | None = None,
        partitions: int | None = None,
        strict_values: bool | None = None,
    ) -> AsyncEvent[Input]: ...
    @overload
    def event(
        self,
        name: str,
        *,
        input: TypeForm[Input] = ...,
        partitions: int | None = None,
        strict_values: bool | None = None,
    ) -> AsyncEvent[Input]: ...
    def event(
        self,
        name: str,
        *,
        input: Any = None,
        partitions: int | None = None,
        strict_values: bool | None = None,
    ) -> AsyncEvent[Any]:
        """See `Client.event`."""
        definition = self._declare_event(name, input, partitions, strict_values)
        return AsyncEvent(self._transport, definition)

    async def search_jobs(
        self, *, after: str | None = None, limit: int = 100, **where: Unpack[SearchFilter]
    ) -> SearchPage:
        """See `Client.search_jobs`."""
        return page_of(await self._transport.send(search_request(None, after, limit, where)))

    async def register_producer(self, topic: str) -> AsyncProducer:
        """See `Client.register_producer`."""
        return self.producer(topic, await self._transport.run(register("producer", topic)))

    async def register_consumer(self, topic: str, *, partition: int | None = None) -> AsyncConsumer:
        """See `Client.register_consumer`."""
        registration = register("consumer", topic, partition)
        return self.consumer(topic, await self._transport.run(registration))

    def producer(self, topic: str, id: int) -> AsyncProducer:
        """See `Client.producer`."""
        return AsyncProducer(self._transport, topic, id)

    def consumer(self, topic: str, id: int) -> AsyncConsumer:
        """See `Client.consumer`."""
        return AsyncConsumer(self._transport, topic, id, self._held)

    def reader(
        self, topic: str, partition: int, *, offset: int, **options: Unpack[ReaderOptions]
    ) -> AsyncReader:
        """See `Client.reader`."""
        records = Records(self._transport.connection, topic, partition, offset, options)
        return AsyncReader(self._transport, self._closings, records)

    async def offset(
        self, topic: str, partition: int, at: Literal["earliest", "latest"] | datetime
    ) -> int:
        """See `Client.offset`."""
        return await self._transport.run(find_offset(topic, partition, at))

    @property
    def kv(self) -> AsyncKeyValueStore:
        """See `Client.kv`."""
        return AsyncKeyValueStore(self._transport, self._closings)

    def lock(self, name: str, **options: Unpack[LockOptions]) -> PendingLock:
        """See `Client.lock`. Await the result, or use it in `async with`."""
        return PendingLock(self._transport, self._closings, name, options)

    async def lock_holder(self, name: str) -> LockHolder | None:
        """See `Client.lock_holder`."""
        return await self._transport.run(read_holder(lock_key(name)))

    def watch_lock(self, name: str) -> AsyncFeed[LockHolder | None]:
        """See `Client.watch_lock`."""
        return AsyncFeed(self._transport, self._closings, Holders(name))

    async def close(self) -> None:
        """Closes the running event loop's connections, watches and readers. Its locks are lost."""
        self._closings.of_running_loop().record()
        await self._transport.run(self._held.close())
        await self._transport.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()
