"""Sends the requests of all clients in this process to a test server, or to a store in memory."""

import dataclasses
from collections.abc import Callable
from typing import Any

from ._connection import Connection

#: An application declares its clients when it is imported, which is before any fixture runs.
target: Connection | None = None
#: Wraps an operation, so that a store in memory answers its requests to the store.
local_store: Callable[[Any], Any] | None = None


def with_local_store[Operation](operation: Operation) -> Operation:
    """An operation keeps the store with which it has begun. A test server has its own."""
    if local_store is None or target is not None:
        return operation
    served: Operation = local_store(operation)
    return served


def redirected(connection: Connection) -> Connection:
    if target is None:
        return connection
    return dataclasses.replace(
        target,
        timeout=connection.timeout,
        is_traced=connection.is_traced,
        is_patient=connection.is_patient,
        has_own_timeout=connection.has_own_timeout,
    )
