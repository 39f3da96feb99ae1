"""Decides what the failure of a workflow's step means, and when its handler learns of it."""

import asyncio
import contextlib
import math
import sys
import weakref
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from typing import NoReturn

from .._attempt import Attempt
from .._causes import chain_of, members_of
from .._errors import Release, Retry, StepError, Suspended
from .._verdicts import Verdict, is_final_failure, verdict_of, verdict_of_all
from .deferred_failures import DeferredFailures
from .failed_steps import FailedStep, FailedSteps, failure_of
from .task_groups import errors_of, failing_groups

#: Identifies the run in which this branch has received a result that no interrupted run had.
_past_interruption: ContextVar[object] = ContextVar("trilog_past_interruption", default=None)


class WorkflowRun:
    def __init__(self, attempt: Attempt, deferred: DeferredFailures) -> None:
        self._attempt = attempt
        self._identity = object()
        self.failed = FailedSteps(deferred)
        #: The error of the step for which the run has ended, so that the step is repeated.
        self.ending: BaseException | None = None
        #: Whether the handler can still react to a `StepError`.
        self.may_raise = True
        #: The task groups whose errors have cancelled steps.
        self._groups: weakref.WeakSet[object] = weakref.WeakSet()
        #: The errors of task groups that had used up their retries when a clean-up began.
        self.exhausted: list[BaseException] = []

    def note_result(self, index: float = math.inf) -> None:
        """Is called in the branch that receives a result. A new one has no index in the record."""
        if index >= self._attempt.job.get("interrupted_after", math.nan):
            _past_interruption.set(self._identity)

    @contextlib.contextmanager
    def catching(self, name: str, retries: float) -> Iterator[Callable[[], None]]:
        """Sets the failure of a step aside. The block announces when the step's function begins."""
        self.failed.go_on()
        attempt, is_last, earlier = self._attempt, False, self.failed.deferred.get(name)
        may_have_run = "interrupted_after" in attempt.job and (
            _past_interruption.get() is not self._identity
        )

        def begin() -> None:
            nonlocal is_last
            if earlier is not None:
                code = self.failed.deferred.codes.by_step.get(name)
                raise StepError(name, earlier.name, earlier.message, code=code)
            if attempt.is_draining:
                raise Release(delay=0)
            # A sibling that is stored meanwhile makes the attempts start again.
            is_last = attempt.number > min(retries, attempt.terms["retries"])

        try:
            yield begin
        except Exception as error:
            verdict = verdict_of(attempt, error)
            if verdict.route == "release" and not isinstance(verdict.cause, Release):
                # The signal that stops the worker may have cut the step's work off.
                attempt.unstored_steps.add(name)
            is_final = verdict.route == "reject" or (verdict.route == "retry" and is_last)
            may_have_run |= name in attempt.unstored_steps
            if earlier is not None and isinstance(error, StepError):
                verdict = Verdict("retry" if earlier.finality == "exhausted" else "reject", error)
                may_have_run, is_final = earlier.may_have_succeeded, True
            failure = failure_of(verdict.cause, may_have_succeeded=may_have_run)
            self.failed.add(FailedStep(name, verdict, is_final, failure))
            del verdict  # The traceback of its error holds this frame.

    def cancel(self, name: str) -> bool:
        """Is called in the cancelled task of a step. Returns whether the step may run again."""
        self._groups.update(failing_groups())
        return self.failed.cancel(name)

    def retry_failing_group(self) -> None:
        """Ends the run if a task group is unwinding for an error that a retry may cure.

        A call in a `finally` block would otherwise give up the healthy steps that it has cancelled.
        """
        errors = self._errors_of_groups() if self._attempt.end_reason is None else []
        if errors and not any(map(self._outlasts_retry, errors)):
            self.ending = verdict_of_all(self._attempt, errors).cause
            del errors  # Their tracebacks may come to hold this frame.
            raise Suspended
        if self._attempt.is_last:
            self.exhausted += [one for error in errors for one in members_of(error)]

    def is_exhausted(self, error: BaseException | None) -> bool:
        """A stored clean-up starts the attempts again, but must not give this error new retries.

        Their replays would only fail at the steps that the group has cancelled.
        """
        if error is None or not self.exhausted or not self._is_failure(error):
            return False
        causes = [cause for member in members_of(error) for cause in chain_of(member)]
        return any(
            one is other
            for cause in causes
            for one in members_of(cause)
            for other in self.exhausted
        )

    def _errors_of_groups(self) -> list[BaseException]:
        if not (handled := chain_of(sys.exc_info()[1])) and not self._groups:
            return []
        groups = list(self._groups)
        if any(isinstance(error, asyncio.CancelledError) for error in handled):
            groups += failing_groups()
        errors = [error for group in groups for error in errors_of(group)]
        for error in handled if self.failed.has_cancelled else ():
            members = list(members_of(error))
            # The handler may compensate for a timeout, because a replay raises that again.
            if error not in members and not any(isinstance(one, TimeoutError) for one in members):
                errors += members
        return errors

    def _outlasts_retry(self, error: BaseException) -> bool:
        if not isinstance(error, Exception):
            return True
        causes = [cause for member in members_of(error) for cause in chain_of(member)]
        is_stored = any(isinstance(cause, StepError) for cause in causes)
        return is_stored or self.dies_of(error) or is_final_failure(self._attempt, error)

    def is_behind(self, name: str | None = None) -> bool:
        """Whether the failure of another step than this one must be raised first."""
        return self._is_raising and self.failed.next_to_raise not in (None, name)

    def is_due(self, name: str) -> bool:
        return self._is_raising and self.failed.next_to_raise == name

    @property
    def _is_raising(self) -> bool:
        return self.may_raise and self.ending is None and self._attempt.end_reason is None

    def end_for_retry(self) -> NoReturn:
        """Ends an idle run. Its worker reports the error once the handler has unwound."""
        if self.ending is None:
            step = self.failed.to_repeat()
            self.ending = Release(delay=0) if step is None else step.verdict.cause
            del step
        raise Suspended

    def dies_of(self, error: BaseException | None) -> bool:
        """Whether the handler has raised an error instead of going on from a failure."""
        return self.failed.has_unpassed and self._is_failure(error)

    def _is_failure(self, error: BaseException | None) -> bool:
        if not isinstance(error, Exception):
            return False
        return not isinstance(verdict_of(self._attempt, error).cause, Retry | Release)
