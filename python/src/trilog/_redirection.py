"""Sends the requests of all clients in this process to a test server, while one is running."""

import dataclasses

from ._connection import Connection

#: An application declares its clients when it is imported, which is before any fixture runs.
target: Connection | None = None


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
