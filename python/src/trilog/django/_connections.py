"""Gives each job working database connections, as Django does for each request."""

import contextlib
import functools
from collections.abc import AsyncIterator, Callable, Iterator
from concurrent.futures import Future
from typing import Any

from asgiref.sync import ThreadSensitiveContext, sync_to_async
from django.core.cache import caches
from django.db import close_old_connections, connections, reset_queries

from .._definition import Definition
from .._job import AsyncJob
from .._requests import T
from .._worker.thread_end import at_thread_end
from .._worker.threads import in_thread
from .._worker.wrappers import is_async

# A connection is part of a reference cycle, so it would outlive its thread until a full collection.
at_thread_end(connections.close_all)


def clean_connections(job: object) -> Any:
    """Middleware that closes old and broken database connections before and after a job.

    `manage.py trilog_worker` declares it for all its queues.
    """
    if isinstance(job, AsyncJob):
        return _in_own_thread()
    # A test may run a job inside its own transaction, which Django's clean-up would end.
    if any(connection.in_atomic_block for connection in connections.all(initialized_only=True)):
        return contextlib.nullcontext()
    return _in_this_thread()


def declare_clean_up(queue: Definition) -> None:
    """It comes first, because other middleware and the hooks may use the database too."""
    if clean_connections not in queue.client_middleware:
        queue.client_middleware.insert(0, clean_connections)
    queue.hooks.update({name: _cleaning(hook) for name, hook in queue.hooks.items()})


def with_own_connection(alias: str, use: Callable[[Any], T]) -> Future[T]:
    """Calls the function in another thread, with a new connection that is then closed."""

    def run() -> T:
        with contextlib.closing(connections[alias]) as connection:
            return use(connection)

    return in_thread("trilog-database", run)


@contextlib.contextmanager
def _in_this_thread() -> Iterator[None]:
    reset_queries()
    close_old_connections()
    # Django keeps a persistent connection until it has failed, which would make this job dead.
    for connection in connections.all(initialized_only=True):
        is_checked = connection.settings_dict["CONN_HEALTH_CHECKS"]
        if connection.connection is not None and not is_checked and not connection.is_usable():
            connection.close()
    try:
        yield
    finally:
        close_old_connections()
        caches.close_all()


@contextlib.asynccontextmanager
async def _in_own_thread() -> AsyncIterator[None]:
    """As under ASGI, the job's queries get a thread, so that jobs never share a connection."""
    async with ThreadSensitiveContext():
        try:
            yield
        finally:
            await sync_to_async(_close_all)()


def _close_all() -> None:
    connections.close_all()
    caches.close_all()


def _cleaning(hook: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(hook)
    def blocking(*arguments: object) -> object:
        with _in_this_thread():
            return hook(*arguments)

    @functools.wraps(hook)
    async def asynchronous(*arguments: object) -> object:
        async with _in_own_thread():
            return await hook(*arguments)

    return asynchronous if is_async(hook) else blocking
