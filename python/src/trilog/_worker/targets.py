"""Loads the queues and subscriptions that the worker command's `MODULE[:QUEUE]` name."""

import importlib
from types import ModuleType
from typing import Any

from .._errors import invalid
from .._event import BaseEvent
from .._queue import BaseQueue


def _module_of(target: str) -> ModuleType:
    module_name, colon, name = target.partition(":")
    action = f"load {target}"
    if (colon and not name) or not all(part.isidentifier() for part in module_name.split(".")):
        raise invalid(action, "name a module or one of its queues, such as app or app:mail")
    try:
        return importlib.import_module(module_name)
    except ModuleNotFoundError as error:
        # If the application itself lacks a module, its traceback shows where.
        if not f"{module_name}.".startswith(f"{error.name}."):
            raise
        advice = ". Omit .py from its name" if module_name.endswith(".py") else ""
        raise invalid(action, f"there is no module {module_name} here{advice}") from error


def _queues_of(target: str) -> list[BaseQueue[Any, Any]]:
    module, name, action = _module_of(target), target.partition(":")[2], f"load {target}"
    queues = {key: value for key, value in vars(module).items() if isinstance(value, BaseQueue)}
    if not name:
        handled = [queue for queue in queues.values() if queue._definition.handler is not None]
        for value in list(vars(module).values()):
            if isinstance(value, BaseEvent):
                handled += value._handled_subscriptions()
        if not handled:
            reason = "it has no queue with a handler. Name the module that declares the handlers"
            raise invalid(action, reason)
        return handled
    queue = getattr(module, name, None)
    if isinstance(queue, BaseEvent):
        if not (handled := queue._handled_subscriptions()):
            reason = (
                "it is an event, and no subscription of it has a handler. Add the modules that "
                "declare the handlers to the worker's command line"
            )
            raise invalid(action, reason)
        return handled
    if not isinstance(queue, BaseQueue):
        raise invalid(action, f"it is not a queue. The module has {', '.join(queues) or 'none'}")
    return [queue]


def load(*targets: str) -> list[BaseQueue[Any, Any]]:
    for target in targets:
        # A later module may declare the handler of a queue in an earlier one.
        _module_of(target)
    # Several modules may import the same queue, which must not multiply its concurrency.
    return list(dict.fromkeys(queue for target in targets for queue in _queues_of(target)))
