"""Finds the queues of the task backends in Django's settings."""

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

from django.conf import settings

from .._errors import invalid
from .._queue import Queue

if TYPE_CHECKING:
    from .backend import TrilogBackend


def task_queue(name: str = "default", *, backend: str = "default") -> Queue[Any, Any]:
    """Returns the queue that holds the tasks with this `queue_name`, to manage or to test it."""
    for one in trilog_backends():
        if one.alias == backend and one.has_queue(name):
            return one.queue(name)
    reason = f"setting TASKS has no TrilogBackend named {backend} that lists it in QUEUES"
    raise invalid(f"find queue {name}", reason)


def trilog_backends() -> list[TrilogBackend]:
    """A project that has only native queues need not have the Tasks API."""
    if not getattr(settings, "TASKS", None):
        return []
    from ._api import task_backends
    from .backend import TrilogBackend

    return [backend for backend in task_backends.all() if isinstance(backend, TrilogBackend)]


def task_queues(names: Iterable[str] | None) -> list[Queue[Any, Any]]:
    """Returns the queues with these names in all backends, or for None all that they list."""
    backends = trilog_backends()
    if names is None:
        return [backend.queue(name) for backend in backends for name in backend.listed_queues]
    queues = []
    for name in dict.fromkeys(names):
        if not (found := [backend.queue(name) for backend in backends if backend.has_queue(name)]):
            reason = "no TrilogBackend in setting TASKS lists it in QUEUES"
            raise invalid(f"find queue {name}", reason)
        queues += found
    return queues
