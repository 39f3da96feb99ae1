"""Chooses the queues of the management commands, and prepares each handler process."""

import argparse
import atexit
import functools
import io
import json
import os
import sys
from collections.abc import Sequence
from typing import Any

import django
from django.apps import apps
from django.core.checks import Tags
from django.core.management.base import BaseCommand
from django.db import connections
from django.utils.module_loading import autodiscover_modules

from .._errors import invalid
from .._event import BaseEvent, declared_events
from .._queue import AddableQueue, BaseQueue
from .._worker import targets
from ..outbox._relay import Relay, StandbyRelay
from ._connections import declare_clean_up
from ._locale import inherit_locale
from ._queues import task_queues, trilog_backends


def add_queue_arguments(parser: argparse.ArgumentParser) -> None:
    native = "native queues and events, as for python -m trilog worker"
    parser.add_argument("targets", nargs="*", metavar="MODULE[:QUEUE]", help=native)
    tasks = "a queue of tasks; may be repeated (all of them, unless any queue is named)"
    parser.add_argument("--queue", action="append", default=[], metavar="NAME", help=tasks)


def chosen_queues(names: Sequence[str], modules: Sequence[str]) -> list[BaseQueue[Any, Any]]:
    queues = [*task_queues(names if names or modules else None), *targets.load(*modules)]
    if not queues:
        reason = (
            "the setting TASKS has no TrilogBackend, and no module was named. Add that backend to "
            "TASKS, or name the module that declares your queues, as in "
            "manage.py trilog_worker shop.queues"
        )
        raise invalid("find a queue", reason)
    return queues


def load(choice: str, *flags: str) -> list[BaseQueue[Any, Any]]:
    """Is called in each handler process, with the arguments of `chosen_queues` as JSON."""
    if not apps.ready:
        django.setup()
    if "--skip-checks" not in flags:
        _run_checks()
    # A module that cannot be imported then ends the worker, instead of failing its jobs.
    autodiscover_modules("tasks")
    queues = chosen_queues(*json.loads(choice))
    for queue in queues:
        inherit_locale(queue._definition)
        declare_clean_up(queue._definition)
    # This thread runs no job, so nothing else would close what the imports have opened.
    connections.close_all()
    _start_relays(queues)
    return queues


def _run_checks() -> None:
    """The checks import the URLs and the views, and with them any receivers of signals."""
    try:
        # The supervisor has printed the warnings.
        command = BaseCommand(stderr=io.StringIO())
        # Checks run in any order, and one that raises prevents the rest.
        command.check(tags=[Tags.urls])
        command.check()
    except Exception as error:
        # A check may need a service that is down just when a process is replaced.
        text = "A handler process continues although its system checks have failed"
        print(f"{text}: {type(error).__name__}: {error}", file=sys.stderr)


def _start_relays(queues: list[BaseQueue[Any, Any]]) -> None:
    """The row of a task has its backend's `unique_for`, which must not apply to native queues."""
    # An event may have all its subscriptions in other services, so it belongs to no worker.
    relayed: list[AddableQueue[Any, Any] | BaseEvent[Any]] = [*declared_events()]
    relayed += [queue for queue in queues if isinstance(queue, AddableQueue)]
    # A task that holds the interpreter's lock also stops the relay of its process.
    kind = Relay if os.environ.get("TRILOG_WORKER_PROCESS", "0") == "0" else StandbyRelay
    for alias in {backend.declared.outbox for backend in trilog_backends()}:
        if alias is not None and relayed:
            relay = kind(functools.partial(connections.__getitem__, alias), relayed)
            relay.start()
            atexit.register(relay.stop)
