"""The backend for Django's Tasks API."""

import functools
import itertools
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from django.apps import apps
from django.core import checks
from django.db import connections
from django.utils import timezone

from .. import _clock
from .._errors import TrilogError
from .._options import AddOptions, Fields, message_of, seconds_of
from .._queue import Queue
from ..outbox._adding import insert
from ..outbox._drivers import dialect_named
from ..outbox._relay import MIN_UNIQUE_FOR_SECONDS
from ..outbox._sizes import check_size
from ..outbox._table import Table
from ._api import BaseTaskBackend, InvalidTask, normalize_json, signals
from ._calls import QUEUE_NAME, Call, ResultId, remember_task
from ._keys import key_of
from ._options import Options, options_of
from ._results import find_row, missing, result_of_job, result_of_row
from ._running import run_task

_NAME_RULE = "a name has 1 to 30 letters, digits, dots, dashes or underscores"


class TrilogBackend(BaseTaskBackend):
    """Stores each task as a job in the queue that has its `queue_name`.

    Name it as the `BACKEND` in Django's setting `TASKS`. Among its `OPTIONS`, `client` has the
    arguments of `Client`, and `queues` has the `Settings` of each queue by name. `middleware` lists
    the import paths of functions for `Client.middleware`. `outbox` is the alias of the database in
    whose transactions tasks are added. `unique_for` is how long the id of a task is remembered,
    which is 10 minutes by default.

    `retry` has the arguments of `@retry`, and governs the exceptions that a task's own `@retry`
    does not name. Its default is five retries of database connection errors. A timeout counts as a
    `TimeoutError`.

    With `safe_defaults` set to False, `retry` has no default and applies only to the tasks without
    `@retry`. Without `retry`, a timeout then has the queue's retries. The queues also have neither
    `reset_omitted` nor an `invalid_input_grace`, unless their settings say otherwise.
    """

    supports_async_task = True
    supports_defer = True
    supports_get_result = True
    supports_priority = True

    def __init__(self, alias: str, params: Mapping[str, Any]) -> None:
        super().__init__(alias, params)
        #: The backend's `OPTIONS`, with the client and the queues that they declare.
        self.declared: Options = options_of(alias, params)

    @property
    def listed_queues(self) -> list[str]:
        """An empty `QUEUES` allows every name, of which the settings know only some."""
        return sorted(self.queues or {"default", *self.declared.queue_settings})

    def has_queue(self, name: str) -> bool:
        """Returns whether `QUEUES` allows this name."""
        return name in self.queues if self.queues else bool(re.fullmatch(QUEUE_NAME, name))

    def queue(self, name: str) -> Queue[Any, Any]:
        """Returns the queue that holds the tasks with this `queue_name`."""
        return self.declared.queue(name, functools.partial(run_task, self, name))

    def validate_task(self, task: Any) -> None:
        """Raises Django's error for an invalid task, also if no queue can have its `queue_name`."""
        super().validate_task(task)
        if not re.fullmatch(QUEUE_NAME, task.queue_name):
            raise InvalidTask(f"Cannot use queue {task.queue_name!r}: {_NAME_RULE}")
        remember_task(task.module_path)

    def enqueue(self, task: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
        """Adds the task's job once the open transactions commit, or writes it to the outbox."""
        self.validate_task(task)
        call = Call(
            task.module_path,
            normalize_json(args),
            normalize_json(kwargs),
            enqueued_at=timezone.now(),
            priority=task.priority,
            run_after=task.run_after,
        )
        id, queue = ResultId.new(task.queue_name, call.task), self.queue(task.queue_name)
        result = call.result(task, str(id), "READY")
        # The job's id has another form, so a search finds the result's id only in the input.
        data = {**call.fields(), "result_id": str(id)}
        # Arguments that no job can hold must fail now, while the transaction can be rolled back.
        text = queue._definition.encode(data, f"enqueue task {call.task}")
        check_size(queue._definition, text, f"enqueue task {call.task}")
        key = key_of(task, call.args, call.kwargs, queue._definition)
        queue._definition.require_effective(self._options_of(task, key))

        def announce() -> None:
            signals.task_enqueued.send(type(self), task_result=result)

        def add() -> None:
            queue.add(data, id=id.job_id, **self._options_of(task, key))
            announce()

        if self.declared.outbox is None:
            _after_commit(connections.all(initialized_only=True), add)
        else:
            connection = connections[self.declared.outbox]
            message = message_of(text, self._options_of(task, key), AddOptions)
            insert(Table(connection), id.row_id, queue._definition, message)
            _after_commit([connection], announce)
            check = functools.partial(self.declared.backlog.check, connection, queue.name)
            _after_commit([connection], check)
        return result

    def get_result(self, result_id: str) -> Any:
        """Returns the state of a task, from the outbox table or from its queue."""
        id = ResultId.parse(result_id)
        if id is None or not self.has_queue(id.queue):
            raise missing(repr(result_id), f"it is not an id of backend {self.alias}")
        # A relay deletes a row only after it has stored the job, so this order misses neither.
        outbox = self.declared.outbox
        if outbox is not None and (row := find_row(outbox, id)):
            return result_of_row(self.alias, id, row)
        return result_of_job(self.alias, id, self.queue(id.queue))

    def check(self, **kwargs: Any) -> list[Any]:
        """Returns the mistakes in the settings, for Django's system checks."""
        return [
            checks.Error(f"Cannot use task backend {self.alias}: {reason}", id=f"trilog.{code}")
            for code, reason in self._problems()
        ]

    def _problems(self) -> Iterator[tuple[str, str]]:
        if not apps.is_installed("trilog.django"):
            yield "E001", 'add "trilog.django" to INSTALLED_APPS'
        for name in self.listed_queues:
            if not re.fullmatch(QUEUE_NAME, name):
                yield "E002", f"queue {name!r} is invalid, because {_NAME_RULE}"
        for name in self.declared.queue_settings.keys() - self.listed_queues:
            yield "E003", f"option queues has settings for {name!r}, which is not in QUEUES"
        outbox = self.declared.outbox
        if outbox is not None and outbox not in list(connections):
            yield "E004", f"option outbox is {outbox!r}, which is not in DATABASES"
        elif outbox is not None and dialect_named(connections[outbox].vendor) is None:
            yield "E005", "option outbox needs PostgreSQL or SQLite"
        least = MIN_UNIQUE_FOR_SECONDS
        if outbox is not None and seconds_of("unique_for", self.declared.unique_for) < least:
            yield "E006", f"with option outbox, unique_for must be at least {least} seconds"
        try:
            _ = self.declared.retry
        except TrilogError as error:
            yield "E007", f"option retry is invalid. {error}"

    def _options_of(self, task: Any, key: str | None) -> Fields:
        options: Fields = {"unique_for": self.declared.unique_for, "key": key}
        if task.priority != 0:
            options["priority"] = "high" if task.priority > 0 else "low"
        if task.run_after is not None:
            options["delay"] = max(0, task.run_after.timestamp() - _clock.application_time())
        return options


def _after_commit(candidates: Sequence[Any], function: Callable[[], None]) -> None:
    """Calls the function once all open transactions have committed, since it may depend on each."""
    # Outside a transaction, `on_commit` would open a connection only to call the function.
    pending = [connection for connection in candidates if connection.in_atomic_block]
    if not pending:
        function()
    commits = itertools.count(1)

    def count_commit() -> None:
        if next(commits) == len(pending):
            function()

    for connection in pending:
        connection.on_commit(count_commit)
