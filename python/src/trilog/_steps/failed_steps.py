"""Keeps the failed steps of a workflow's run until it raises their errors or needs a retry."""

import threading
from collections.abc import Callable
from dataclasses import dataclass

from .._causes import members_of
from .._errors import Retry, StepError
from .._options import Fields
from .._verdicts import Verdict
from .deferred_failures import DeferredFailures
from .failure_codes import code_of

#: A server stores twice as many units of UTF-16, so it never shortens these texts further.
_MAX_NAME_CHARACTERS = 64
_MAX_MESSAGE_CHARACTERS = 1_024
#: What a job stores about a step that its handler has cancelled. No class has a dot in its name.
_CANCELLATION: Fields = {
    "name": "asyncio.CancelledError",
    "message": "The handler has cancelled the step, and has continued without it",
    "may_have_succeeded": True,
}


def failure_of(error: BaseException, *, may_have_succeeded: bool) -> Fields:
    """Returns what a job stores about the error of a step."""
    try:
        text = str(error)
    except Exception:
        text = ""
    name = error.name if isinstance(error, StepError) else type(error).__name__
    return {
        "name": name[:_MAX_NAME_CHARACTERS],
        "message": text[:_MAX_MESSAGE_CHARACTERS].encode(errors="replace").decode(),
        "may_have_succeeded": may_have_succeeded,
        **code_of(error),
    }


def step_error_of(step: str, failure: Fields) -> StepError:
    name, message = failure["name"], failure["message"]
    code, may_have_succeeded = failure.get("code"), failure["may_have_succeeded"]
    return StepError(step, name, message, code=code, may_have_succeeded=may_have_succeeded)


def failed_steps_in(raised: BaseException) -> list[str]:
    """Returns the steps whose errors are this one, or among its causes, contexts and members."""
    seen: dict[int, BaseException] = {}
    waiting = [raised]
    while waiting:
        if id(error := waiting.pop()) not in seen:
            seen[id(error)] = error
            linked = (error.__cause__, error.__context__, *members_of(error))
            waiting += [one for one in linked if one is not None]
    return [error.step for error in seen.values() if isinstance(error, StepError)]


def _as_cancellation(failure: Fields) -> Fields:
    """The task of this step was cancelled instead of receiving its error, as a replay may be."""
    reason = f"{failure['name']}: {failure['message']}"
    message = f"The handler has cancelled the step after it had failed: {reason}"
    return {**failure, "name": _CANCELLATION["name"], "message": message[:_MAX_MESSAGE_CHARACTERS]}


def is_cancellation(failure: Fields) -> bool:
    return bool(failure["name"] == _CANCELLATION["name"])


def replayed_error_of(step: str, failure: Fields) -> Exception:
    """A timeout around a cancelled step has raised `TimeoutError`, so a replay raises it too."""
    if is_cancellation(failure):
        return TimeoutError(f"An earlier run has cancelled step {step!r}")
    return step_error_of(step, failure)


@dataclass(eq=False)
class FailedStep:
    name: str
    verdict: Verdict
    is_final: bool
    failure: Fields
    #: The exception that the handler has received.
    raised: StepError | None = None
    #: Whether the handler has gone on, so that the failure is stored or is about to be.
    is_passed: bool = False


class FailedSteps:
    """The threads of a handler share it."""

    def __init__(self, deferred: DeferredFailures) -> None:
        self._lock = threading.RLock()
        self.deferred = deferred
        #: The steps whose callers are waiting for the run to become idle, oldest first.
        self._pending: dict[str, FailedStep] = {}
        #: The final failures that are stored if the handler goes on.
        self._unstored: dict[str, FailedStep] = {}
        #: The cancelled steps, and whether the handler has gone on, so that they must be stored.
        self._cancelled: dict[str, bool] = {}

    def __bool__(self) -> bool:
        return bool(self._pending or self._unstored) or any(self._cancelled.values())

    def add(self, step: FailedStep) -> None:
        with self._lock:
            step.is_passed = self.deferred.is_settled(step.name)
            self._pending[step.name] = step

    @property
    def next_to_raise(self) -> str | None:
        """The earliest final failure, unless a step awaits a retry."""
        with self._lock:
            are_final = all(step.is_final for step in self._pending.values())
            return next(iter(self._pending), None) if are_final else None

    def error_to_raise(self, name: str) -> StepError:
        with self._lock:
            step = self._unstored[name] = self._pending.pop(name)
            step.raised = step_error_of(name, step.failure)
            step.raised._awaits_repair = step.verdict.route != "reject" and not step.is_passed
        return step.raised

    def cancel(self, name: str) -> bool:
        """Is called if the task of a step is cancelled. Returns whether the step may run again.

        A task group cancels the siblings of a failed step. They must not run in a replay, which
        may have compensated for the whole group.
        """
        with self._lock:
            step = self._pending.pop(name, None)
            if step is None or not step.is_final:
                self._cancelled[name] = False
                return True
            self._unstored[name] = step
            return False

    def overtake(self, name: str) -> list[str]:
        """Precedes the handler's call `name`, and returns the cancelled steps that it gives up."""
        with self._lock:
            self._cancelled = {other: True for other in self._cancelled if other != name}
            return list(self._cancelled)

    @property
    def has_cancelled(self) -> bool:
        """Whether the handler's next call would give up a cancelled step."""
        with self._lock:
            return not all(self._cancelled.values())

    @property
    def has_unpassed(self) -> bool:
        with self._lock:
            return any(one.raised and not one.is_passed for one in self._unstored.values())

    def go_on(self) -> None:
        with self._lock:
            for step in self._unstored.values():
                step.is_passed = True

    @property
    def has_gone_on(self) -> bool:
        """Whether a raised failure or a step that the handler has given up is not stored yet."""
        with self._lock:
            is_raised = any(step.raised for step in self._unstored.values())
            return is_raised or any(self._cancelled.values())

    def to_store(self, *, with_pending: bool = False) -> list[tuple[str, Fields]]:
        """Returns the raised failures, and those that the handler no longer awaits.

        A compensation for one failure may cover the others, so it settles them all.
        """
        with self._lock:
            finals = [step for step in self._pending.values() if step.is_final]
            given_up = [name for name, is_passed in self._cancelled.items() if is_passed]
            self.go_on()
            is_raised = any(step.raised for step in self._unstored.values())
            if is_raised and len(finals) + len(self._unstored) > 1:
                for step in (*finals, *self._unstored.values()):
                    step.is_passed = True
                    self.deferred.add(step.name, step.failure, "settled")
            failures = [
                (step.name, step.failure if step.raised else _as_cancellation(step.failure))
                for step in self._unstored.values()
            ]
            failures += [(step.name, step.failure) for step in finals if with_pending]
            return failures + [(name, _CANCELLATION) for name in given_up]

    @property
    def must_defer(self) -> bool:
        """Whether a final failure is waiting for the retry of another step."""
        with self._lock:
            return len({step.is_final for step in self._pending.values()}) == 2

    def defer(self) -> None:
        """Keeps the final failures that are not stored for the next run."""
        with self._lock:
            for step in (*self._pending.values(), *self._unstored.values()):
                if step.is_final:
                    is_permanent = step.verdict.route == "reject"
                    self.deferred.add(
                        step.name, step.failure, "permanent" if is_permanent else "exhausted"
                    )

    def mark_stored(self, name: str) -> None:
        with self._lock:
            self._cancelled.pop(name, None)
            self.deferred.note_stored(name)
            if (step := self._unstored.pop(name, None)) is not None and step.raised is not None:
                # No retry can change it any more.
                step.raised._awaits_repair = False

    @property
    def pending(self) -> list[FailedStep]:
        with self._lock:
            return list(self._pending.values())

    def to_repeat(self, is_needless: Callable[[str], bool] | None = None) -> FailedStep | None:
        """The step for which an idle run ends: a requested retry, an error, or else a release."""
        steps = [step for step in self.pending if not step.is_final]
        needed = [step for step in steps if is_needless is None or not is_needless(step.name)]
        return min(needed, key=_rank_of, default=None)

    def reveal_causes(self) -> None:
        """Gives the errors of a dead job their originals, since no later run has to equal this."""
        with self._lock:
            for step in self._unstored.values():
                if step.raised is not None:
                    step.raised.__cause__ = step.verdict.cause

    def clear(self) -> None:
        """The tracebacks of the errors refer to this object."""
        with self._lock:
            self._pending.clear()
            self._unstored.clear()


def _rank_of(step: FailedStep) -> int:
    return 0 if isinstance(step.verdict.cause, Retry) else 1 if step.verdict.route == "retry" else 2
