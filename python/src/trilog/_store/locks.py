"""The two forms of a lock. A thread renews the blocking one, and a task the other."""

import asyncio
import threading
from collections.abc import Generator
from typing import Any, Self

from .._async_transport import AsyncTransport
from .._feeds import Closings
from .._options import Duration
from .._transport import Transport
from .acquisition import Acquisition, LockOptions
from .tenure import Tenure


class _BaseLock:
    _tenure: Tenure

    @property
    def name(self) -> str:
        """The name of the lock."""
        return self._tenure.name

    @property
    def key(self) -> str:
        """The lock's key in the store, which is `locks/NAME`."""
        return self._tenure.key

    @property
    def token(self) -> int:
        """The fencing token. It is greater than the token of every earlier holder."""
        return self._tenure.token

    @property
    def is_held(self) -> bool:
        """Whether the holder may go on working. It never becomes true again.

        A lock is lost if it was not renewed for half of its time to live, if its key was deleted
        or replaced, or if the client was closed. A forked process does not hold its parent's lock.
        """
        return not self._tenure.has_ended()

    def check(self) -> None:
        """Raises `lock_lost` with the reason if the lock is lost, and `cancelled` if released."""
        self._tenure.check()


class Lock(_BaseLock):
    """A lock that was acquired. Pass it as the option `fence` to the writes that it protects.

    A `with` block releases it, and raises `lock_lost` at its end if the lock was lost meanwhile.
    """

    def __init__(self, transport: Transport, tenure: Tenure) -> None:
        self._transport, self._tenure = transport, tenure
        threading.Thread(
            target=transport.run, args=(tenure.keep(),), name="trilog-lock", daemon=True
        ).start()

    def wait_lost(self, timeout: Duration | None = None) -> bool:
        """Waits until the lock is lost or released. Returns false if `timeout` passes first."""
        return self._transport.run(self._tenure.wait_for_end(timeout))

    def release(self, *, ignore_hold: bool = False) -> bool:
        """Stops renewing the lock and frees it, with `ignore_hold` even before `hold` has passed.

        Returns false if the store no longer had this holder's lock or did not answer. In the second
        case, the lock expires.
        """
        return self._transport.run(self._tenure.release(ignore_hold))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, *details: object) -> None:
        self._transport.run(self._tenure.leave_block(has_failed=kind is not None))


class AsyncLock(_BaseLock):
    """The asyncio form of `Lock`. A task renews it, so code that blocks the loop can lose it."""

    def __init__(self, transport: AsyncTransport, tenure: Tenure) -> None:
        self._transport, self._tenure = transport, tenure
        self._renewals = asyncio.create_task(transport.run(tenure.keep()), name="trilog-lock")

    async def wait_lost(self, timeout: Duration | None = None) -> bool:
        """See `Lock.wait_lost`."""
        return await self._transport.run(self._tenure.wait_for_end(timeout))

    async def release(self, *, ignore_hold: bool = False) -> bool:
        """See `Lock.release`."""
        try:
            return await self._transport.run(self._tenure.release(ignore_hold))
        finally:
            self._renewals.cancel()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, kind: object, *details: object) -> None:
        try:
            await self._transport.run(self._tenure.leave_block(has_failed=kind is not None))
        finally:
            self._renewals.cancel()


def acquire(transport: Transport, closings: Closings, name: str, options: LockOptions) -> Lock:
    acquisition = Acquisition(name, options, closings.from_now(), transport.connection.timeout)
    try:
        return Lock(transport, Tenure(acquisition, transport.run(acquisition.run())))
    except BaseException:
        transport.run(acquisition.clean_up())
        raise


class PendingLock:
    """The result of `AsyncClient.lock`. Await it, or use it in `async with`."""

    def __init__(
        self, transport: AsyncTransport, closings: Closings, name: str, options: LockOptions
    ) -> None:
        self._transport, self._closings = transport, closings
        self._name, self._options = name, options
        #: Several tasks may enter one object, and each must release only its own lock.
        self._entered: dict[object, AsyncLock] = {}

    async def _acquire(self) -> AsyncLock:
        transport, is_closed = self._transport, self._closings.of_running_loop().from_now()
        acquisition = Acquisition(
            self._name, self._options, is_closed, transport.connection.timeout
        )
        try:
            return AsyncLock(transport, Tenure(acquisition, await transport.run(acquisition.run())))
        except GeneratorExit:
            raise
        except BaseException:
            await transport.run(acquisition.clean_up())
            raise

    def __await__(self) -> Generator[Any, None, AsyncLock]:
        return self._acquire().__await__()

    async def __aenter__(self) -> AsyncLock:
        lock = self._entered[asyncio.current_task()] = await self._acquire()
        return lock

    async def __aexit__(self, *exception: object) -> None:
        # An exit stack or a fixture may leave the block in another task.
        task = asyncio.current_task()
        owner = task if task in self._entered else next(iter(self._entered))
        await self._entered.pop(owner).__aexit__(*exception)
