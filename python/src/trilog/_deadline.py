"""The option `timeout` of a call that adds jobs, which all requests of that call share."""

import contextlib
import dataclasses

from ._errors import TrilogError, invalid
from ._options import Duration, seconds_of
from ._requests import Deadline, Operation, Request, T


def within(timeout: Duration | None, operation: Operation[T]) -> Operation[T]:
    if timeout is None:
        return operation
    if (seconds := seconds_of("timeout", timeout)) == 0:
        raise invalid("use option timeout", "it is 0. Give the call some time, or omit the option")
    return _until(Deadline(seconds), operation)


def _until(deadline: Deadline, operation: Operation[T]) -> Operation[T]:
    with contextlib.closing(operation):
        try:
            step = next(operation)
            while True:
                if isinstance(step, Request):
                    step = dataclasses.replace(step, deadline=deadline)
                try:
                    response = yield step
                except TrilogError as error:
                    step = operation.throw(error)
                else:
                    step = operation.send(response)
        except StopIteration as end:
            result: T = end.value
            return result
