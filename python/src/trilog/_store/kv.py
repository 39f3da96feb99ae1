"""The two forms of `client.kv`."""

from typing import Unpack

from .._async_transport import AsyncTransport
from .._deadline import within
from .._feeds import AsyncFeed, Closings, Feed
from .._options import Duration
from .._transport import Transport
from . import operations
from .changes import Changes
from .listing import list_keys
from .operations import KvWriteOptions
from .values import KvChange, KvEntry, KvPage, prefix_bytes
from .write_count import WriteCount


class KeyValueStore:
    """The cluster's linearizable key-value store. A key has up to 4 KiB, and a value up to 1 MiB.

    A write that the library repeats takes effect once. After `outcome_unknown` it may have taken
    effect, and after any other error it has not. `timeout` replaces the client's for one call.
    """

    def __init__(self, transport: Transport, closings: Closings) -> None:
        self._transport, self._closings = transport, closings
        self._count = WriteCount()

    def get(self, key: str | bytes, *, timeout: Duration | None = None) -> KvEntry | None:
        """Returns a key's entry, or None if the key does not exist."""
        return self._transport.run(within(timeout, operations.get(key)))

    def set(
        self,
        key: str | bytes,
        value: object,
        *,
        ttl: Duration | None = None,
        timeout: Duration | None = None,
        **options: Unpack[KvWriteOptions],
    ) -> int:
        """Sets a value and returns its revision. Without `ttl`, the key no longer expires.

        Text and bytes are stored as they are, and any other value as JSON.
        """
        return self._transport.run(
            within(timeout, operations.put(key, value, ttl, options, self._count))
        )

    def delete(
        self,
        key: str | bytes,
        *,
        timeout: Duration | None = None,
        **options: Unpack[KvWriteOptions],
    ) -> bool:
        """Deletes a key and returns whether it existed."""
        return self._transport.run(within(timeout, operations.delete(key, options, self._count)))

    def renew(
        self,
        key: str | bytes,
        *,
        ttl: Duration,
        timeout: Duration | None = None,
        **options: Unpack[KvWriteOptions],
    ) -> int:
        """Gives a key a new time to live, and returns its revision, which stays the same.

        Raises `no_such_key` if the conditions hold but the key is missing.
        """
        return self._transport.run(
            within(timeout, operations.renew(key, ttl, options, self._count))
        )

    def list(
        self,
        prefix: str | bytes = "",
        *,
        after: str | bytes | None = None,
        limit: int | None = None,
        timeout: Duration | None = None,
    ) -> KvPage:
        """Returns the entries with a prefix as of one moment, starting after the key `after`."""
        listing = list_keys(prefix, after, limit, self._transport.connection.timeout)
        return self._transport.run(within(timeout, listing))

    def revision(self, prefix: str | bytes = "", *, timeout: Duration | None = None) -> int:
        """Returns the revision of the latest change to any key. The user must be allowed to list
        `prefix`."""
        return self._transport.run(within(timeout, operations.revision(prefix_bytes(prefix))))

    def watch(
        self, prefix: str | bytes = "", *, after: int | None = None, exact: bool = False
    ) -> Feed[KvChange]:
        """Yields the changes to the keys with a prefix, in order and each once.

        It starts after the revision `after`, or else when the iteration begins. With `exact`, it
        yields only those to the key that equals the prefix. It waits while the store is
        unavailable. After `changes_forgotten`, list the keys and watch again.
        """
        return Feed(self._transport, self._closings, Changes(prefix, after, exact))


class AsyncKeyValueStore:
    """The asyncio form of `KeyValueStore`. A write that is cancelled may have taken effect."""

    def __init__(self, transport: AsyncTransport, closings: Closings) -> None:
        self._transport, self._closings = transport, closings
        self._count = WriteCount()

    async def get(self, key: str | bytes, *, timeout: Duration | None = None) -> KvEntry | None:
        """See `KeyValueStore.get`."""
        return await self._transport.run(within(timeout, operations.get(key)))

    async def set(
        self,
        key: str | bytes,
        value: object,
        *,
        ttl: Duration | None = None,
        timeout: Duration | None = None,
        **options: Unpack[KvWriteOptions],
    ) -> int:
        """See `KeyValueStore.set`."""
        return await self._transport.run(
            within(timeout, operations.put(key, value, ttl, options, self._count))
        )

    async def delete(
        self,
        key: str | bytes,
        *,
        timeout: Duration | None = None,
        **options: Unpack[KvWriteOptions],
    ) -> bool:
        """See `KeyValueStore.delete`."""
        return await self._transport.run(
            within(timeout, operations.delete(key, options, self._count))
        )

    async def renew(
        self,
        key: str | bytes,
        *,
        ttl: Duration,
        timeout: Duration | None = None,
        **options: Unpack[KvWriteOptions],
    ) -> int:
        """See `KeyValueStore.renew`."""
        return await self._transport.run(
            within(timeout, operations.renew(key, ttl, options, self._count))
        )

    async def list(
        self,
        prefix: str | bytes = "",
        *,
        after: str | bytes | None = None,
        limit: int | None = None,
        timeout: Duration | None = None,
    ) -> KvPage:
        """See `KeyValueStore.list`."""
        listing = list_keys(prefix, after, limit, self._transport.connection.timeout)
        return await self._transport.run(within(timeout, listing))

    async def revision(self, prefix: str | bytes = "", *, timeout: Duration | None = None) -> int:
        """See `KeyValueStore.revision`."""
        return await self._transport.run(within(timeout, operations.revision(prefix_bytes(prefix))))

    def watch(
        self, prefix: str | bytes = "", *, after: int | None = None, exact: bool = False
    ) -> AsyncFeed[KvChange]:
        """See `KeyValueStore.watch`."""
        return AsyncFeed(self._transport, self._closings, Changes(prefix, after, exact))
