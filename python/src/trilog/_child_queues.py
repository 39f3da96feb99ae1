"""Warns a starting worker whose handler creates children in a queue that has no steps.

Nothing but the handler's code says which queues it will use, so the check reads that. The
coordinator refuses the children that it misses.
"""

import contextlib
import dis
import inspect
import logging
from collections.abc import Iterator, Mapping
from types import CodeType

from ._definition import Definition
from ._queue import BaseQueue

log = logging.getLogger("trilog")


def warn_about_child_queues(parent: Definition) -> None:
    handler = inspect.unwrap(parent.handler) if parent.handler else None
    function = getattr(handler, "__func__", handler)
    if not inspect.isfunction(function):
        return
    code = function.__code__
    variables = dict(function.__globals__)
    for name, cell in zip(code.co_freevars, function.__closure__ or (), strict=True):
        with contextlib.suppress(ValueError):  # The variable has no value yet.
            variables[name] = cell.cell_contents
    if inspect.ismethod(handler) and code.co_argcount > 0:
        variables[code.co_varnames[0]] = handler.__self__
    queues = _child_queues(code, variables)
    for name in sorted({queue.name for queue in queues if not queue.settings.get("steps")}):
        log.warning(
            "The handler of queue %s creates children in queue %s, which is declared without "
            "steps. Declare the children's queue with client.workflow, or pass steps=True. "
            "Otherwise the parent jobs will fail, unless another program has declared it that way",
            parent.name,
            name,
        )


def _child_queues(code: CodeType, variables: Mapping[str, object]) -> Iterator[Definition]:
    """Yields the queue of each expression such as `photos.child` or `queues.photos.child`."""
    value: object = None
    for instruction in dis.get_instructions(code):
        operation, name = instruction.opname, instruction.argval
        if operation in ("LOAD_ATTR", "LOAD_METHOD"):
            if name == "child" and isinstance(value, BaseQueue):
                yield value._definition
            value = inspect.getattr_static(value, name, None)
        elif operation.startswith(("LOAD_GLOBAL", "LOAD_DEREF", "LOAD_FAST")):
            # One instruction may load two variables.
            value = variables.get(name[-1] if isinstance(name, tuple) else name)
        elif operation != "EXTENDED_ARG":
            value = None
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _child_queues(constant, variables)
