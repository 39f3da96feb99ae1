"""The `OPTIONS` of a task backend, and the client and the queues that they declare."""

import functools
import threading
from collections.abc import Callable, Mapping
from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.utils.module_loading import import_string

from .._client import Client
from .._job import Job
from .._options import Duration
from .._queue import Queue
from ._backlog import OutboxBacklog
from ._connections import clean_connections
from ._outages import DatabaseOutages
from ._retries import DATABASE_POLICY, Policy, policy_of_option
from ._schedules import check_schedule

_NAMES = ("client", "middleware", "outbox", "queues", "retry", "safe_defaults", "unique_for")
#: A request of a web server waits for `enqueue`.
_TIMEOUT_SECONDS = 5
#: A partition remembers only 500,000 ids, and its group still finds a task by an expired one.
_UNIQUE_FOR_SECONDS = 600
#: The settings of a backend whose option `safe_defaults` is False.
_UNSAFE_SETTINGS = {"invalid_input_grace": 0, "reset_omitted": False}


class Options:
    """One object serves a whole process, whereas Django creates a backend for each thread."""

    def __init__(self, alias: str, params: Mapping[str, Any]) -> None:
        self.params = params
        self._given = params.get("OPTIONS", {})
        for name in self._given.keys() - _NAMES:
            reason = f"it is unknown. The options are {', '.join(_NAMES)}"
            raise ImproperlyConfigured(f"Cannot use option {name} of backend {alias}: {reason}")
        #: The alias of the database that has the outbox table.
        self.outbox: str | None = self._given.get("outbox")
        self.unique_for: Duration = self._given.get("unique_for", _UNIQUE_FOR_SECONDS)
        self.queue_settings: Mapping[str, Mapping[str, Any]] = self._given.get("queues", {})
        self.has_safe_defaults = self._given.get("safe_defaults", True)
        if not isinstance(self.has_safe_defaults, bool):
            action = f"use option safe_defaults of backend {alias}"
            raise ImproperlyConfigured(f"Cannot {action}: it is neither True nor False")
        self.backlog = OutboxBacklog()
        self._lock = threading.RLock()
        self._client: Client | None = None
        self._queues: dict[str, Queue[Any, Any]] = {}

    @functools.cached_property
    def retry(self) -> Policy | None:
        """It is read late, because a module may declare both an exception and the first task."""
        if (option := self._given.get("retry")) is not None:
            return policy_of_option(option)
        return DATABASE_POLICY if self.has_safe_defaults else None

    def queue(self, name: str, handler: Callable[[Job[Any]], object]) -> Queue[Any, Any]:
        with self._lock:
            if name not in self._queues:
                defaults = {} if self.has_safe_defaults else _UNSAFE_SETTINGS
                settings: dict[str, Any] = {**defaults, **self.queue_settings.get(name, {})}
                queue = self._connect().queue(name, **settings)
                queue.handler(handler)
                definition = queue._definition
                definition.check_schedule = check_schedule
                definition.client_middleware = [
                    clean_connections,
                    DatabaseOutages().guard,
                    *definition.client_middleware,
                ]
                self._queues[name] = queue
            return self._queues[name]

    def _connect(self) -> Client:
        """The client reads its secrets, which a command such as `collectstatic` may not have."""
        if self._client is None:
            client = Client(**{"timeout": _TIMEOUT_SECONDS, **self._given.get("client", {})})
            for path in self._given.get("middleware", ()):
                client.middleware(import_string(path))
            self._client = client
        return self._client


_by_alias: dict[str, Options] = {}


def options_of(alias: str, params: Mapping[str, Any]) -> Options:
    """A test may override the settings, which gives the alias other parameters."""
    options = _by_alias.get(alias)
    if options is None or options.params is not params:
        options = _by_alias[alias] = Options(alias, params)
    return options
