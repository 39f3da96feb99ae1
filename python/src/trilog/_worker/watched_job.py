"""The job that a worker gives to an async handler, whose calls notice a forgotten `await`.

`AsyncJob` itself keeps its plain `async def` methods, from which tests derive their mocks.
"""

import functools
from collections.abc import Callable
from types import MethodType
from typing import Any

from .._job import AsyncJob
from .._records import Input
from .._steps.unawaited_calls import UnawaitedCalls


class _WatchedMethod(functools.partial[Any]):
    """It is a `partial`, because `inspect.iscoroutinefunction` looks through only that wrapper."""

    def __get__(self, job: object, owner: type | None = None) -> Any:
        return self if job is None else MethodType(self, job)

    def __call__(self, job: WatchedJob[Any], /, *arguments: Any, **options: Any) -> Any:
        coroutine = getattr(super(WatchedJob, job), self.func.__name__)(*arguments, **options)
        name = arguments[0] if arguments else options.get("name")
        return coroutine if job._unawaited is None else job._unawaited.watched(coroutine, name)


def _watched(method: Callable[..., Any]) -> Any:
    return functools.update_wrapper(_WatchedMethod(method), method)


class WatchedJob(AsyncJob[Input]):
    step = _watched(AsyncJob.step)
    save = _watched(AsyncJob.save)
    sleep = _watched(AsyncJob.sleep)
    sleep_until = _watched(AsyncJob.sleep_until)
    wait_for = _watched(AsyncJob.wait_for)
    children = _watched(AsyncJob.children)
    restart = _watched(AsyncJob.restart)

    #: It exists while the handler is running.
    _unawaited: UnawaitedCalls | None = None

    def __repr__(self) -> str:
        return f"<AsyncJob {self.address}>"

    async def _call(self, handler: Callable[[Any], Any]) -> Any:
        calls = self._unawaited = UnawaitedCalls(self._note_mistake)
        try:
            return await super()._call(handler)
        finally:
            calls.end_moment()
            self._unawaited = None

    def _check_unawaited(self) -> None:
        calls = self._unawaited
        # A handler that has caught a failure may leave its earlier calls unawaited.
        if calls and calls.unstarted_waits and not self._lazy_steps.get().branches.has_raised:
            calls.require_started_waits()

    def _note_mistake(self, error: Exception) -> None:
        self._lazy_steps.get().note_mistake(error)
