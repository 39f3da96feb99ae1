"""Remembers the errors of a run's steps, and finds a permanent one that another has hidden."""

import asyncio
import contextlib
import itertools
import math
import sys
from dataclasses import dataclass
from typing import Any

from .._verdicts import chain_of, members_of


@dataclass(frozen=True)
class _Period:
    """The moments at which a step began and failed, in the order of a run's events."""

    began: int
    failed: int

    def overlaps(self, other: _Period) -> bool:
        return self is not other and self.began < other.failed and other.began < self.failed


@dataclass(eq=False)
class _Rejection:
    error: BaseException
    period: _Period
    task: asyncio.Task[Any] | None
    is_caught: bool = False

    @property
    def has_ended_its_branch(self) -> bool:
        if (task := self.task) is not None:
            return task.done() and not task.cancelled() and task.exception() is self.error
        # A traceback begins in the function that has caught the error. A pool's fills a future.
        frames = self.error.__traceback__
        return frames is not None and "set_exception" in frames.tb_frame.f_code.co_names


def is_exception_retrieved(task: asyncio.Task[Any]) -> bool:
    """Only this private attribute shows that something has asked a task for its exception."""
    return not getattr(task, "_log_traceback", True)


class Failures:
    def __init__(self) -> None:
        self._moments = itertools.count()
        #: The last failure of each type. Exceptions would keep the variables of their steps alive.
        self._periods: dict[type[BaseException], _Period] = {}
        self._rejections: list[_Rejection] = []
        self._handler_ended: float = math.inf

    def begin(self) -> int:
        """Returns the moment of a step. A branch that answers an error with one has caught it."""
        handled = list(members_of(error)) if (error := sys.exception()) is not None else []
        for rejection in self._rejections:
            rejection.is_caught |= any(rejection.error is one for one in handled)
        return next(self._moments)

    def add(self, error: BaseException, began: int, *, is_permanent: bool) -> None:
        period = self._periods[type(error)] = _Period(began, next(self._moments))
        if is_permanent:
            task = None
            with contextlib.suppress(RuntimeError):  # A blocking handler has no event loop.
                task = asyncio.current_task()
            self._rejections.append(_Rejection(error, period, task))

    def end_handler(self) -> None:
        self._handler_ended = next(self._moments)
        for one in self._rejections:
            if one.task is not None and one.task.done():
                one.is_caught |= is_exception_retrieved(one.task)

    def is_from_step(self, error: BaseException | None) -> bool:
        return any(type(one) in self._periods for one in chain_of(error))

    def take_hidden_by(self, error: BaseException | None) -> BaseException | None:
        """Returns a permanent error that the handler's own has overtaken, and forgets them all."""
        rejections, self._rejections = self._rejections, []
        if not isinstance(error, Exception):
            return None
        seen = [member for one in chain_of(error) for member in members_of(one)]
        causes = [self._periods[type(one)] for one in seen if type(one) in self._periods]
        for one in rejections:
            if one.is_caught or any(one.error is other for other in seen):
                continue
            is_late = one.period.failed > self._handler_ended
            if (is_late or any(map(one.period.overlaps, causes))) and one.has_ended_its_branch:
                return one.error
        return None
