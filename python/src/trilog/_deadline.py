"""The option `timeout` of a call and its cancellation, which all requests of that call share."""

import contextlib
import dataclasses
from collections.abc import Callable
from typing import Any

from ._errors import TrilogError, invalid
from ._options import Duration, seconds_of
from ._requests import Deadline, Operation, Request, T


def within(timeout: Duration | None, operation: Operation[T]) -> Operation[T]:
    if timeout is None:
        return operation
    if (seconds := seconds_of("timeout", timeout)) == 0:
        raise invalid("use option timeout", "it is 0. Give the call some time, or omit the option")
    return _with_fields(operation, deadline=Deadline(seconds))


def abandoned_if(is_abandoned: Callable[[], bool], operation: Operation[T]) -> Operation[T]:
    return _with_fields(operation, is_abandoned=is_abandoned)


def _with_fields(operation: Operation[T], **fields: Any) -> Operation[T]:
    with contextlib.closing(operation):
        try:
            step = next(operation)
            while True:
                if isinstance(step, Request):
                    step = dataclasses.replace(step, **fields)
                try:
                    response = yield step
                except TrilogError as error:
                    step = operation.throw(error)
                else:
                    step = operation.send(response)
        except StopIteration as end:
            result: T = end.value
            return result
