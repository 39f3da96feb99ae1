"""The decorator that gives the jobs of a task a key, for which Django's `enqueue` has no option."""

from collections.abc import Callable
from typing import Any

from .._definition import Definition
from .._errors import invalid
from .._options import Fields
from ._retries import Function
from ._signatures import signature_of

_ATTRIBUTE = "_trilog_key"


def keyed_by(parameter: str) -> Callable[[Function], Function]:
    """Makes an argument of a task the key of its job. Write it beneath `@task`.

    The argument is a string or an integer, or None for no key. The settings `per_key`, `ordered`
    and `debounce` of the task's queue apply to that key. In a debounced queue, the key begins with
    the task's path and a colon.
    """

    def declare(function: Function) -> Function:
        if not callable(function):
            raise invalid("declare a key", "write @keyed_by beneath @task")
        signature = signature_of(function)
        if parameter not in signature.parameters:
            reason = f"the task has no parameter {parameter!r}. Give keyed_by the name of one"
            raise invalid("declare a key", reason)
        setattr(function, _ATTRIBUTE, (parameter, signature))
        return function

    return declare


def key_of(task: Any, args: list[Any], kwargs: Fields, queue: Definition) -> str | None:
    """Raises `TypeError` if the arguments do not suit a task that has a key."""
    if (declared := getattr(task.func, _ATTRIBUTE, None)) is None:
        return None
    parameter, signature = declared
    context = [None] if task.takes_context else []
    bound = signature.bind(*context, *args, **kwargs)
    bound.apply_defaults()
    value = bound.arguments[parameter]
    if isinstance(value, bool) or not isinstance(value, str | int | None):
        reason = f"its key {parameter} is neither a string nor an integer. Pass an id as the key"
        raise invalid(f"enqueue task {task.module_path}", reason)
    if value is None:
        return None
    key = str(value) if isinstance(value, int) else value
    # A debounced job replaces the others with its key, which must not be jobs of another task.
    return f"{task.module_path}:{key}" if queue.settings.get("debounce") else key
