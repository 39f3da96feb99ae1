"""Inserts a job into the outbox table, as part of the application's transaction."""

import contextlib
import typing
import uuid
from typing import Any

from typing_extensions import Unpack

from .._definition import Definition
from .._errors import invalid
from .._event import BaseEvent
from .._options import AddOptions, Fields, Priority, message_of
from .._queue import AddableQueue
from .._records import Input
from ._rows import job_id_of, options_of
from ._schema import DEFAULT_TABLE
from ._table import Table


def add(
    connection: Any,
    queue: AddableQueue[Input, Any] | BaseEvent[Input],
    data: Input,
    *,
    table: str = DEFAULT_TABLE,
    **options: Unpack[AddOptions],
) -> str:
    """Inserts a job that exists only if the transaction commits, and returns the job's id.

    `connection` is a connection of DB-API or Django, or a session or connection of SQLAlchemy. The
    call neither commits nor contacts the cluster. The options are those of `Queue.add` except
    `timeout`. With an event instead of a queue, the relay publishes the data.
    """
    if not isinstance(queue, AddableQueue | BaseEvent):
        raise invalid("add a job to the outbox", "pass a queue or an event of a client")
    text = queue._definition.encode(data, "add a job with this input")
    message, row_id = message_of(text, options, AddOptions), str(uuid.uuid4())
    # After the commit, the relay could only mark the row.
    if message.get("priority", "normal") not in typing.get_args(Priority):
        raise invalid("use option priority", "it must be high, normal or low")
    insert(Table(connection, table), row_id, queue._definition, message)
    return options.get("id") or job_id_of(row_id)


async def add_async(
    session: Any,
    queue: AddableQueue[Input, Any] | BaseEvent[Input],
    data: Input,
    *,
    table: str = DEFAULT_TABLE,
    **options: Unpack[AddOptions],
) -> str:
    """Like `add`, for an `AsyncSession` or an `AsyncConnection` of SQLAlchemy."""
    # An `async_scoped_session` passes on the other methods of its session, but not `run_sync`.
    if callable(session) and hasattr(session, "registry"):
        session = session()
    if not hasattr(session, "run_sync"):
        reason = "it is neither an AsyncSession nor an AsyncConnection of SQLAlchemy"
        raise invalid("use the connection for the outbox", reason)
    id: str = await session.run_sync(add, queue, data, table=table, **options)
    return id


def insert(table: Table, row_id: str, queue: Definition, message: Fields) -> None:
    with contextlib.ExitStack() as stack:
        if queue.connection.is_traced:
            from .. import _tracing

            stack.enter_context(_tracing.sending(queue.name, [message]))
        table.insert(row_id, queue.name, message["text"], options_of(message))
