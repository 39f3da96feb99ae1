"""Middleware, which is a function from a job to a context manager that encloses its handler."""

from collections.abc import Callable, Iterable
from contextlib import (
    AbstractAsyncContextManager,
    AbstractContextManager,
    AsyncExitStack,
    ExitStack,
)
from typing import Any, TypeVar

from ._errors import TrilogError, invalid

#: A function from a job to a context manager, which encloses one run of the handler.
Middleware = Callable[[Any], AbstractContextManager[Any] | AbstractAsyncContextManager[Any]]
DeclaredMiddleware = TypeVar("DeclaredMiddleware", bound=Middleware)


def declare_middleware(
    declared: list[Middleware], function: DeclaredMiddleware
) -> DeclaredMiddleware:
    if not callable(function):
        raise invalid("declare middleware", "it is not a function")
    declared.append(function)
    return function


def enter_middleware(stack: ExitStack, functions: Iterable[Middleware], job: object) -> None:
    for function in functions:
        manager = function(job)
        if not isinstance(manager, AbstractContextManager):
            raise _unusable(function, manager)
        stack.enter_context(manager)


async def enter_async_middleware(
    stack: AsyncExitStack, functions: Iterable[Middleware], job: object
) -> None:
    for function in functions:
        manager = function(job)
        if isinstance(manager, AbstractAsyncContextManager):
            await stack.enter_async_context(manager)
        elif isinstance(manager, AbstractContextManager):
            stack.enter_context(manager)
        else:
            raise _unusable(function, manager)


def _unusable(function: Middleware, returned: object) -> TrilogError:
    action = f"use middleware {getattr(function, '__name__', function)}"
    if isinstance(returned, AbstractAsyncContextManager):
        return invalid(
            action, "it is asynchronous, and the handler is not. Declare the handler with async def"
        )
    return invalid(action, "it returns no context manager. Use contextlib.contextmanager")
