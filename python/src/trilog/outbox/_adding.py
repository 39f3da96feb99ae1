"""Inserts a job into the outbox table, as part of the application's transaction."""

import asyncio
import contextlib
import typing
import uuid
from typing import Any, Unpack

from .._definition import Definition
from .._errors import invalid
from .._event import BaseEvent
from .._options import AddOptions, Fields, Priority, message_of
from .._queue import AddableQueue
from .._records import Input
from ._rows import job_id_of, options_of
from ._schema import DEFAULT_TABLE
from ._sizes import check_size, is_large
from ._table import Table

_ACTION = "add a job to the outbox"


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
    call does not commit, and contacts the cluster only to check the size of an input above 1 MiB.
    The options are those of `Queue.add` except `timeout`. With an event instead of a queue, the
    relay publishes the data.
    """
    message = _message_of(queue, data, options)
    check_size(queue._definition, message["text"], _ACTION)
    return _add_row(connection, table, queue._definition, message)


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
        reason = (
            "it is neither an AsyncSession nor an AsyncConnection of SQLAlchemy. For a blocking "
            "connection, use outbox.add"
        )
        raise invalid("use the connection for the outbox", reason)
    message = _message_of(queue, data, options)
    if is_large(message["text"]):
        await asyncio.to_thread(check_size, queue._definition, message["text"], _ACTION)
    id: str = await session.run_sync(_add_row, table, queue._definition, message)
    return id


def _message_of(queue: object, data: object, options: AddOptions) -> Fields:
    if not isinstance(queue, AddableQueue | BaseEvent):
        raise invalid(_ACTION, "pass a queue or an event of a client")
    text = queue._definition.encode(data, "add a job with this input")
    message = message_of(text, options, AddOptions)
    queue._definition.require_effective(options)
    # After the commit, the relay could only mark the row.
    if message.get("priority", "normal") not in typing.get_args(Priority):
        raise invalid("use option priority", "it must be high, normal or low")
    if "singleton" in message:
        if message["singleton"] not in ("skip", "replace", "follow"):
            raise invalid("use option singleton", "it must be skip, replace or follow")
        if "id" not in message or isinstance(queue, BaseEvent):
            raise invalid("use option singleton", "it needs a queue and the option id")
    return message


def _add_row(connection: Any, table: str, queue: Definition, message: Fields) -> str:
    row_id = str(uuid.uuid4())
    insert(Table(connection, table), row_id, queue, message)
    return message.get("id") or job_id_of(row_id)


def insert(table: Table, row_id: str, queue: Definition, message: Fields) -> None:
    with contextlib.ExitStack() as stack:
        if queue.connection.is_traced:
            from .. import _tracing

            stack.enter_context(_tracing.sending(queue.name, [message]))
        table.insert(row_id, queue.name, message["text"], options_of(message))
