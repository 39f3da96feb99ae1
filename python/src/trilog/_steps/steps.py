"""Runs the steps and cursors of one attempt and decides how it ends, for both forms of a job.

The caller supplies the order of the calls, which differs between threads and tasks.
"""

import asyncio
import contextlib
import functools
import itertools
import logging
import math
import sys
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import Any, Literal, NoReturn

from .._attempt import Attempt
from .._causes import chain_of, members_of
from .._clock import monotonic
from .._errors import PermanentError, Release, Retry, StepError, Suspended, TrilogError, invalid
from .._json import as_json, convert
from .._logs import escaped
from .._options import Duration, Fields, seconds_of
from .._records import NewMessage, Step
from .._requests import Operation
from .._verdicts import is_final_failure, verdict_of
from . import deferred_failures, failure_codes, input_defaults, sent_messages, transactions
from .advice import Advice
from .branch_failures import BranchFailures
from .failed_children import FailedChildren
from .failed_steps import failed_steps_in, replayed_error_of
from .input_defaults import InputDefaults
from .messages import MessageList, Scope, Scopes
from .names import Ended, Names, require_name, step_key
from .outgoing import Outgoing
from .run_version import RunVersion
from .task_groups import failing_groups
from .uncalled_steps import UncalledSteps
from .workflow_run import WorkflowRun
from .writes import fatal, storable, storable_step

log = logging.getLogger("trilog")

#: How many seconds a run waits for a step whose value its handler no longer needs.
LOSER_PATIENCE = 5.0
#: The same for a step that a timeout seems to have beaten, but which may be needed after all.
SUSPECTED_LOSER_PATIENCE = 30.0
#: A run that has waited this long for a step says so, because the step may hang.
SLOW_STEP_SECONDS = 60.0
_STOPS = (asyncio.CancelledError, KeyboardInterrupt, SystemExit)


@dataclass
class OpenWait:
    """A wait that the handler has called, and that has no answer yet."""

    name: str
    is_abandoned: Callable[[], bool]
    has_lost_race: Callable[[], bool]
    #: Whether the handler has received a `StepError` since the call, and so may not need it.
    follows_failure: bool = False

    @property
    def is_unneeded(self) -> bool:
        return self.follows_failure and self.is_abandoned()


class Steps:
    def __init__(self, attempt: Attempt, scopes: Scopes, defaults: InputDefaults | None) -> None:
        self._attempt = attempt
        delivered = attempt.job.get("steps", [])
        self.names = Names(delivered)
        self.scopes = scopes
        self.outgoing = Outgoing(attempt, self.scopes, self.checked, self.require_checked_children)
        listed = self.names.value_of_cursor(sent_messages.CURSOR)
        self.sent = sent_messages.SentMessages(scopes.attempt, listed)
        self.branches = BranchFailures()
        #: The outcomes of the last wait for children, unless the job has gone on from them.
        self.failed_children: FailedChildren | None = None
        self._save_numbers = itertools.count(1)
        self.open_wait: OpenWait | None = None
        #: A wait whose task the handler has cancelled before the wait could begin.
        self.cancelled_wait: str | None = None
        #: The names that the handler has waived.
        self.waived: set[str] = set()
        #: The called and the waived names at a refusal, after which `finally` blocks add others.
        self.names_at_refusal: tuple[tuple[str, ...], tuple[str, ...]] | None = None
        #: The cursors that it has used outside steps, which a job with a version must not.
        self.cursors_outside_steps: dict[str, None] = {}
        #: Those that it has read before it replayed the step that precedes them in the record.
        self._read_before_step: set[str] = set()
        #: The steps that the handler has cancelled since it last started one.
        self._cancelled_steps: set[str] = set()
        cursor = self.names.value_of_cursor(deferred_failures.CURSOR)
        self._codes = failure_codes.FailureCodes(self.names.value_of_cursor(failure_codes.CURSOR))
        deferred = deferred_failures.DeferredFailures(cursor, self._codes)
        self.workflow = WorkflowRun(attempt, deferred)
        of_earlier_runs = [step for step in delivered if step["name"] not in attempt.given_steps]
        self.uncalled = UncalledSteps(of_earlier_runs, attempt.match)
        self.version = RunVersion(attempt, self.uncalled)
        self._advice = Advice(attempt)
        #: The defaults of the input, until they are stored.
        self._defaults = defaults
        self._phase: Literal["running", "returned", "failed"] = "running"
        #: Whether the run is over, so that it starts and stores nothing more.
        self._is_over = False
        #: The types of the steps' errors. Exceptions would keep their steps' variables alive.
        self._error_types: set[type[BaseException]] = set()
        #: The first mistake of usage. If a step may have made it, no running step can be trusted.
        self._mistake: Exception | None = None
        self._may_mistake_be_in_step = False
        attempt.log.begin_replay(self.names.count, attempt.job.get("in_wait", False))

    def store_defaults(self) -> Operation[None]:
        defaults, self._defaults = self._defaults, None
        stored = self.names.value_of_cursor(input_defaults.CURSOR)
        if defaults is None or (cursor := defaults.cursor_after(stored)) is None:
            return
        try:
            value = as_json(cursor, "store the defaults that the type has added to the input")
        except TrilogError as error:
            if not defaults.are_repeatable:
                advice = "They would change in every replay, so generate such values in a step"
                raise fatal(self._attempt, f"{error}. {advice}") from None
        else:
            fields = {"value": value, "sequence": next(self._save_numbers)}
            yield from self.store("save", input_defaults.CURSOR, fields)

    def end_handler(self, error: BaseException | None) -> float:
        """Returns how many seconds the run waits for the steps that are still running."""
        end_reason = self._attempt.end_reason
        if error is None and isinstance(end_reason, Suspended):
            self._warn(
                "is suspended, so the result of its handler is ignored. Do not catch "
                "trilog.Suspended. A race cannot end a wait, so give the wait its own timeout"
            )
        if error is None and self.may_go_on:
            self._mistake = self._race_mistake()
        if error is None and (wait := self.open_wait) is not None and not wait.follows_failure:
            self._note_unawaited_wait(wait.name)
        is_failure = isinstance(error, Exception) and not isinstance(error, Release | Retry)
        children = self.failed_children
        if is_failure and end_reason is None and children is not None and children.is_result_used:
            # A handler that fails after it has read a missing result would do so in every retry.
            self._mistake = self._mistake or children.error()
        self._phase = "returned" if error is None and self._mistake is None else "failed"
        self._note_error(error)
        self.workflow.may_raise = False
        if isinstance(error, asyncio.CancelledError) and end_reason is not None:
            # No step can be stored any more, and a task that stayed would look like a hung handler.
            return 0
        types = {type(one) for one in chain_of(error)}
        has_timed_out = any(issubclass(one, TimeoutError) for one in types)
        if has_timed_out and types.isdisjoint(self._error_types):
            return SUSPECTED_LOSER_PATIENCE
        running = self.scopes.open_steps() if self._phase == "returned" else []
        have_lost = running and all(self.branches.has_lost(one.step_name) for one in running)
        return LOSER_PATIENCE if have_lost else math.inf

    def _note_unawaited_wait(self, name: str) -> None:
        reason = f"its handler returned during wait {name!r}. Await every wait"
        self._mistake = self._mistake or invalid("finish the job", reason)

    def note_wait(self, name: str) -> None:
        """A task that the handler has not awaited may reach a wait after the handler's return."""
        if self._phase == "returned" and not self._is_over:
            self._note_unawaited_wait(name)

    def _note_error(self, error: BaseException | None) -> None:
        if self._mistake is None and self.workflow.dies_of(error):
            # Nothing more is stored, so that a retry of the dead job runs its steps again.
            self._attempt.has_unstored_failure = self._is_over = True
            self.workflow.failed.reveal_causes()
        self._attempt.has_unstored_failure |= self.workflow.is_exhausted(error)
        if isinstance(error, StepError) and self.names.has_stored_failure(error.step):
            self._advice.ended_with_stored_failure(error.step)

    def overlooked_failure(self) -> BaseException | None:
        """Returns the error of an idle run whose handler has returned without seeing a failure."""
        failed, branches = self.workflow.failed, self.branches
        if self._mistake or self._is_ending or self._attempt.end_reason is not None:
            return None
        if (step := failed.to_repeat(branches.has_lost)) is not None:
            self.workflow.ending = step.verdict.cause
            return step.verdict.cause
        error = branches.unretrieved()
        for step in failed.pending:
            if error is None and step.is_final and not branches.is_excused(step.name):
                error = failed.error_to_raise(step.name)
        self._note_error(error)
        children = self.failed_children
        return error if error is not None or children is None else children.error()

    def has_passed(self, wait: str) -> bool:
        """Whether an earlier run has gone on from this wait."""
        return self.names.is_stored(wait) and self._attempt.match.newest != wait

    def require_checked_children(self) -> None:
        """Precedes a new call of the handler."""
        if self.failed_children is not None and (error := self.failed_children.error()):
            self.note_mistake(error)
            raise error

    def send_before(self, wait: str) -> Operation[None]:
        """Sends the pending messages of an idle run."""
        scope, attempt = self.scopes.attempt, self._attempt
        self.sent.reach(wait)
        is_guarded = attempt.terms.get("guards_library_entries", not attempt.has_cluster)
        while is_guarded and scope.has_sent and not attempt.is_cancelling:
            fields = {"value": self.sent.add(wait)}
            yield from self._save_with(sent_messages.CURSOR, fields, scope, scope.drop())

    def warn_about_slow_step(self) -> None:
        for scope in self.scopes.open_steps()[:1] if self._attempt.end_reason is None else ():
            self._warn(
                f"has waited a minute for step {scope.step_name!r}, which is still "
                "running. The job can neither be suspended nor fail until that step ends. If the "
                "step can hang, give its work a timeout"
            )

    def is_behind(self) -> bool:
        """Whether the final failure of a step must be raised before the run waits or ends."""
        return self.workflow.is_behind()

    @property
    def has_failures(self) -> bool:
        return bool(self.workflow.failed or self.workflow.failed.deferred)

    def store_failures(self, *, with_pending: bool = False) -> Operation[None]:
        """Is called before anything else when the handler goes on from a `StepError`."""
        failed = self.workflow.failed
        failures = failed.to_store(with_pending=with_pending)
        if failures and not with_pending:
            yield from self._save_deferred(failed.deferred)
        for name, failure in failures:
            self._codes.set(name, failure)
        yield from self._save_codes()
        for name, failure in failures:
            yield from self.store("step", name, {"error": failure_codes.without_code(failure)})
            failed.mark_stored(name)
            reason = escaped(f"{failure['name']}: {failure['message']}")
            self._warn(
                f"continues after the failure of step {name!r}, which will not be retried: {reason}"
            )

    def store_last_failures(self, error: BaseException | None) -> Operation[None]:
        """A job that is done stores them for its history, and a retried one for its next run."""
        workflow, failed = self.workflow, self.workflow.failed
        error = self._mistake or workflow.ending or error
        if self._attempt.end_reason is not None or self._may_mistake_be_in_step:
            return
        if self._attempt.match.uncalled:
            return
        if error is None:
            yield from self.store_failures(with_pending=True)
            return
        if not isinstance(error, Exception):
            return
        # A settled failure may be rethrown before any call has stored it.
        is_settled = any(map(failed.deferred.is_settled, failed_steps_in(error)))
        if is_settled and not self._is_over and not self._is_ending:
            yield from self.store_failures()
        if self._is_over or is_final_failure(self._attempt, error):
            failed.deferred.drop_unsettled()
        else:
            if failed.has_gone_on and not self._is_ending:
                yield from self.store_failures()
            failed.defer()
        yield from self._save_deferred(failed.deferred)

    def defer_failures(self) -> Operation[None]:
        """A sibling may hang until the attempt times out, after which nothing can be saved."""
        if self.may_go_on and self._attempt.end_reason is None and self.workflow.failed.must_defer:
            self.workflow.failed.defer()
            # The end of the run repeats a write that has failed, and reports its error.
            with contextlib.suppress(TrilogError):
                yield from self._save_deferred(self.workflow.failed.deferred)

    def _save_deferred(self, deferred: deferred_failures.DeferredFailures) -> Operation[None]:
        """A job that dies still updates this cursor, although its run is over."""
        yield from self._save_codes()
        if (value := deferred.to_save()) is not None:
            yield from self._save_own(deferred_failures.CURSOR, value)
            deferred.mark_saved()

    def _save_codes(self) -> Operation[None]:
        if self._codes.is_changed:
            yield from self._save_own(failure_codes.CURSOR, self._codes.cursor)
            self._codes.is_changed = False

    def _save_own(self, cursor: str, value: object) -> Operation[None]:
        self._attempt.require_running()
        fields = {"value": value, "sequence": next(self._save_numbers)}
        yield from self.version.write("save", cursor, fields)

    def end_run(self, error: BaseException | None) -> None:
        """Raises what fails the attempt. The handler must have nothing left to start."""
        self._is_over = True
        is_stopped = isinstance(error, _STOPS)
        error = self._prevailing(error, is_stopped=is_stopped)
        if self._mistake is not None and not is_stopped:
            raise self._mistake
        if error is not None:
            try:
                raise error
            finally:
                del error  # Its traceback holds this frame.

    def _prevailing(self, error: BaseException | None, *, is_stopped: bool) -> BaseException | None:
        workflow = self.workflow
        ending, workflow.ending, workflow.may_raise = workflow.ending, None, False
        self.branches.clear()
        workflow.exhausted.clear()
        workflow.failed.clear()
        return error if ending is None or is_stopped else ending

    def _is_permanent(self, error: BaseException | None) -> bool:
        return isinstance(error, Exception) and verdict_of(self._attempt, error).route == "reject"

    @contextlib.contextmanager
    def checked(self) -> Iterator[None]:
        """Encloses the checks of a call. What they refuse fails the attempt, even if caught."""
        try:
            yield
        except TrilogError as error:
            if error.code == "invalid_argument":
                self.note_mistake(error)
            raise

    def note_mistake(self, error: Exception) -> None:
        self._mistake = self._mistake or error
        self._may_mistake_be_in_step |= self.scopes.caller is not self.scopes.attempt
        self.workflow.may_raise = False

    def claim_step(self, name: str, run: object, retries: int | None) -> Ended | None:
        self.require_timely_call()
        with self.checked():
            ended = self.names.claim("run step", name, "step")
            if self.version.is_strict and self.scopes.is_called_by_step:
                reason = (
                    "it is inside another step, so a replay would never call it. Make the outer "
                    "step a plain function"
                )
                raise invalid(f"run step {name!r}", reason)
            if ended is not None:
                return ended
            if not callable(run):
                raise invalid(f"run step {name!r}", "its second argument is not a function")
            self.check_transaction(f"run step {name!r}")
            if not self.scopes.is_called_by_step:
                self.require_checked_children()
            if retries is None:
                return None
            if type(retries) is not int or retries < 0:
                raise invalid("use option retries", "it is not a whole number of 0 or more")
        if not self.sets_failure_aside:
            self._advice.ignored_option("retries", name)
        elif retries > self._attempt.terms["retries"]:
            self._advice.excess_retries(name, self._attempt.terms["retries"])
        return None

    def timeout_of(self, name: str, timeout: Duration | None) -> float | None:
        if timeout is None:
            return None
        with self.checked():
            if (seconds := seconds_of("timeout", timeout)) == 0:
                raise invalid("use option timeout", "it is 0. Omit it to set no limit")
        if not self.sets_failure_aside:
            self._advice.ignored_option("timeout", name)
        return seconds

    def require_timely_call(self) -> None:
        """What a step does after its timeout must not count for the attempt."""
        if (scope := self.scopes.cut_off_caller) is not None:
            message = (
                f"Cannot continue step {scope.step_name!r}: this attempt of the step has timed out"
            )
            raise TrilogError("fenced", message)

    def waive(self, name: str) -> bool:
        with self.checked():
            require_name("waive a step", name)
        self.waived.add(name)
        self.sent.waive(name)
        self.uncalled.note_call(name)
        return self.names.is_stored(name) or name in self._attempt.match.open_waits

    def check_transaction(self, action: str) -> None:
        if (alias := transactions.open_transaction()) is not None:
            place = f"inside a transaction of database {alias}"
            raise invalid(action, f"it is called {place}. {transactions.HAZARD}")

    def received(self, name: str, ended: Ended) -> Any:
        """Returns the value of a stored step or wait, or raises its stored failure."""
        self._attempt.log.record_stored_result()
        self.note_result(ended.index)
        if ended.kind != "step":
            self.sent.reach(name)
        if ended.error is None:
            return ended.value
        self._note_step_error(name)
        raise replayed_error_of(name, {**ended.error, "code": self._codes.by_step.get(name)})

    def note_result(self, index: float = math.inf) -> None:
        # The thread of a pool would pass its context on to the pool's next task.
        if self.scopes.caller is self.scopes.attempt:
            self.workflow.note_result(index)

    def _note_step_error(self, name: str) -> None:
        self.names.note_failure(name)
        self.branches.note_raise(name, self.names.called)
        if self.open_wait is not None and not self._attempt.is_waiting:
            self.open_wait.follows_failure = True

    def converted(self, name: str, value: object, kind: Any) -> Any:
        """A type that a deployment has changed must not look like a failed step."""
        with self.checked():
            return convert(kind, value, f"use the value of step {name!r}")

    @property
    def sets_failure_aside(self) -> bool:
        """Whether the calling code is the handler, and is outside its steps."""
        is_handler = self.scopes.has_handler_begun and not self.scopes.is_called_by_step
        return is_handler and self.scopes.cut_off_caller is None

    def is_holding_calls(self) -> bool:
        """Whether a new call must wait, because a parallel branch may yet call a stored step."""
        return self.uncalled.has_required() and self.may_go_on and self._attempt.end_reason is None

    def require_stored_calls(self) -> None:
        """Ends an idle run that would go on without calling an entry that its job requires."""
        if self.uncalled.has_required():
            if self.may_go_on:
                self.names_at_refusal = tuple(self.names.called), tuple(self.waived)
                self.workflow.ending = self.uncalled.refuse()
            raise Suspended

    def is_fatal_mismatch(self, error: BaseException | None) -> bool:
        """Whether the job is held for this error, unless other branches call the whole record."""
        if not self._attempt.match.uncalled or not isinstance(error, Exception):
            return False
        return self._attempt.is_last or self._is_permanent(error)

    def vacate_slot(self) -> None:
        """No step can be running, because every new one is held back."""
        self._attempt.match.on_timeout = self.uncalled.refuse
        if (owner := self._attempt.slot_owner) is not None:
            owner.vacate_slot(self._attempt)

    def regain_slot(self, wake: Callable[[], object]) -> None:
        if (owner := self._attempt.slot_owner) is not None:
            owner.regain_slot(self._attempt, wake)

    def lacks_slot(self) -> bool:
        owner = self._attempt.slot_owner
        is_vacated = owner is not None and owner.lacks_slot(self._attempt)
        return is_vacated and self._attempt.end_reason is None

    def write_first(self) -> Operation[None]:
        """Stores the defaults and the version before a new step, unless it cannot start anyway."""
        is_draining = self.sets_failure_aside and self._attempt.is_draining
        is_refused = self._mistake is not None or self._is_ending or is_draining
        if is_refused:
            return
        yield from self.store_defaults()
        if not self.version.is_stored:
            yield from self.store("version", None, {})

    @property
    def needs_first_write(self) -> bool:
        return not self.version.is_stored or self._defaults is not None

    def go_on(self, name: str) -> None:
        """Is called before a new step, save or wait, which may compensate for a cancelled step."""
        if self.sets_failure_aside and self.may_go_on:
            self.workflow.retry_failing_group()
            if (mistake := self._race_mistake()) is not None:
                with self.checked():
                    raise mistake
            for cancelled in self.workflow.failed.overtake(name):
                self.names.note_failure(cancelled)

    def _race_mistake(self) -> TrilogError | None:
        """A wait begins only when no step is running, so it loses every race with one."""
        name, wait = self.cancelled_wait, self.open_wait
        if wait is not None and not wait.follows_failure and wait.has_lost_race():
            name = name or (None if failing_groups() else wait.name)
        if name is None or self._attempt.end_reason is not None:
            return None
        remedy = (
            "which it can never win, because a wait begins only when no step is running. Give the "
            "wait or the step a timeout, or check for a signal between steps with timeout=0"
        )
        if self.version.is_strict:
            return invalid(f"begin wait {name!r}", f"it is in a race, {remedy}")
        self._advice.once("raced wait", f"has wait {name!r} in a race, {remedy}")
        return None

    @contextlib.contextmanager
    def trying(self, name: str) -> Iterator[WorkflowRun]:
        """Encloses a step of the handler, until its caller has its value or an exception."""
        self.go_on(name)
        try:
            yield self.workflow
        except asyncio.CancelledError:
            # `Suspended` makes a task group cancel the other steps that the next run repeats.
            is_run_ending = self._is_ending or self._attempt.end_reason is not None
            if not is_run_ending and self.workflow.cancel(name):
                self.names.release(name)
            raise

    def after_failure(self, name: str) -> Operation[NoReturn]:
        """Raises the `StepError` of a step that was set aside, or ends the run, which is idle."""
        if self._mistake is not None:
            raise self._mistake
        if not self.workflow.is_due(name):
            yield from self.end_for_retry()
        self.note_result()
        self._note_step_error(name)
        raise self.workflow.failed.error_to_raise(name)

    @contextlib.contextmanager
    def retrying_errors(self) -> Iterator[None]:
        """Encloses a wait or a save, whose error a job cannot store.

        Its handler would otherwise compensate for a call that may succeed in the next run.
        """
        try:
            yield
        except Exception as error:
            if not self.sets_failure_aside or self._mistake is not None:
                raise
            if not self._is_over:
                self.workflow.ending = self.workflow.ending or error
            raise Suspended from None

    @property
    def must_drain(self) -> bool:
        # In a job with a version, a save without a context is inside a step too.
        return self.sets_failure_aside and not self.version.is_strict and self._attempt.is_draining

    def yield_step(self) -> None:
        """Follows a save. A long loop inside a step would otherwise outlast any grace period."""
        if not self._attempt.is_draining:
            return
        if (scope := self.scopes.caller) is not None and scope is not self.scopes.attempt:
            scope.has_yielded = True
            raise Suspended

    def end_for_retry(self) -> Operation[NoReturn]:
        if self._phase != "running" or self._is_ending or self._attempt.end_reason is not None:
            raise Suspended
        # Whatever the cluster refuses, the step that runs again meets too.
        with contextlib.suppress(TrilogError):
            yield from self.store_failures()
        self.workflow.end_for_retry()

    @contextlib.contextmanager
    def running(self, name: str) -> Iterator[RunningStep]:
        """Encloses the function of a step and the storing of its value."""
        trace = self._attempt.trace
        unstored, step = self._attempt.unstored_steps, None
        self._attempt.log.end_replay()
        try:
            self._require_to_start(name)
            if not self.scopes.is_called_by_step:
                # The handler has gone on without the losers of a race.
                losers, self._cancelled_steps = self._cancelled_steps, set()
                unstored -= losers
            unstored.add(name)
            with (
                self.scopes.in_step(name) as scope,
                contextlib.nullcontext() if trace is None else trace.step(name),
            ):
                try:
                    yield (step := RunningStep(self, name, scope))
                except BaseException as error:
                    if scope.has_yielded and not isinstance(error, (*_STOPS, GeneratorExit)):
                        raise Release(delay=0) from None
                    raise
        except BaseException as error:
            has_raised = isinstance(error, Exception)
            if not has_raised:
                self._cancelled_steps.add(name)
            elif step is not None and not step.may_have_succeeded(error):
                unstored.discard(name)
            if not (has_raised and self.sets_failure_aside):
                self.names.release(name)
            self._error_types.add(type(error))
            raise

    def _require_to_start(self, name: str) -> None:
        # A wait also ends `finally` and `with` blocks, whose steps rightly follow it.
        is_unwinding = not isinstance(sys.exc_info()[1], Exception | None)
        if isinstance(self._attempt.end_reason, Suspended) and not is_unwinding:
            self._warn(
                f"was suspended before it called step {name!r}, so that step will run only after "
                "the wait. In code that runs in parallel with a wait, wait for only steps, and "
                "move other slow work into a step"
            )
        if self._mistake is not None:
            raise self._mistake
        if self._is_ending and not self.scopes.is_called_by_step:
            raise Suspended
        self._require_attempt()

    @property
    def may_go_on(self) -> bool:
        return self._phase == "running" and self._mistake is None and not self._is_ending

    @property
    def _is_ending(self) -> bool:
        return self.workflow.ending is not None

    def _require_attempt(self) -> None:
        self._attempt.require_running()
        if self._is_over:
            raise TrilogError("fenced", "Cannot continue the job: its attempt has ended")

    def saved(self, name: str) -> Ended | None:
        cursor = self._claim_cursor("read cursor", name)
        if name in self.cursors_outside_steps:
            self.sent.reach(name)
        self.scopes.note_read(name)
        if cursor is not None:
            self._attempt.log.record_stored_cursor()
            # A stored cursor lets an unchanged handler resume behind any step.
            self.uncalled.excuse_all()
            if self._step_replayed_before(cursor) is None:
                self._read_before_step.add(name)
        return cursor

    def _claim_cursor(self, action: str, name: str) -> Ended | None:
        self.require_timely_call()
        with self.checked():
            cursor = self.names.claim(action, name, "cursor")
            if not self.scopes.is_called_outside_steps:
                return cursor
            self.cursors_outside_steps[name] = None
            if not self.version.is_strict:
                return cursor
            reason = (
                "outside a step, a cursor could make a replay skip stored steps. Move its loop "
                "into one step, or pass the position to job.restart"
            )
            raise invalid(f"{action} {name!r}", reason)

    def _step_replayed_before(self, cursor: Ended) -> str | None:
        """Returns the handler's last call, if that is the step before this cursor in the record."""
        if self.names.last_replayed is None:
            return None
        name, ended = self.names.last_replayed
        return name if ended.kind == "step" and ended.index == cursor.index - 1 else None

    def _advise_on_repeated_name(self, name: str, cursor: Ended | None, value: object) -> None:
        """A cursor skips the earlier rounds of its loop, so no run sees that they share a name."""
        is_suspect = name in self._read_before_step and name in self.cursors_outside_steps
        self._read_before_step.discard(name)
        step = self._step_replayed_before(cursor) if is_suspect and cursor else None
        if step is not None and cursor is not None and cursor.value != value:
            self._advice.replayed_before_save(step, name)

    def save(self, name: str, value: object, messages: Iterable[NewMessage]) -> Operation[None]:
        """Copies the value and the messages at once. The caller runs one write at a time."""
        listed = MessageList()
        cursor = self._claim_cursor("save cursor", name)
        with self.checked():
            given = list(messages)
            if not all(isinstance(message, NewMessage) for message in given):
                reason = "its messages are not a list of trilog.NewMessage(topic, value)"
                raise invalid(f"save cursor {name!r}", reason)
            self.check_transaction(f"save cursor {name!r}")
            sender = self.scopes.sender_before_save(name)
        for one in given:
            listed.add(*self.outgoing.message(one._recipient or one.topic, one.value, one.options))
        fields = storable(self._attempt, value, f"store the value of cursor {name!r}")
        self._advise_on_repeated_name(name, cursor, fields.get("value"))
        self._require_to_start(name)
        self._attempt.log.end_replay()
        self.go_on(name)
        self.workflow.failed.go_on()
        # A save that leaves its cursor as it is makes no later run skip a message.
        if sender is None or (cursor is not None and cursor.value == fields.get("value")):
            return self._save(name, fields, None, MessageList(), listed)
        taken = sender.take(int(sender.position_after_read(name)))
        return self._save(name, fields, sender, taken, listed)

    def _save(
        self,
        name: str,
        fields: Fields,
        sender: Scope | None,
        taken: MessageList,
        given: MessageList,
    ) -> Operation[None]:
        yield from self.store_failures()
        yield from self._save_with(name, fields, sender, taken, given)
        self.names.set_cursor(name, fields.get("value"))

    def _save_with(
        self, name: str, fields: Fields, sender: Scope | None, *lists: MessageList
    ) -> Operation[None]:
        """The first list has been taken from `sender`, whose code may catch an error and go on."""
        try:
            listed = MessageList()
            for one in lists:
                listed.add_all(one)
            sent = {"messages": self.outgoing.traced(listed.messages)} if listed.messages else {}
            sequence = next(self._save_numbers)
            yield from self.store("save", name, {**fields, **sent, "sequence": sequence})
        except TrilogError:
            if sender is not None:
                sender.add_all(lists[0])
            raise

    def _warn(self, predicate: str) -> None:
        log.warning("Job %s %s", self._attempt.job["address"], predicate)

    def store(self, route: str, name: str | None, fields: Fields) -> Operation[Fields]:
        if route != "restart":
            yield from self.store_defaults()
        for parameter in ("messages", "at_end", "at_end_or_death"):
            if messages := fields.get(parameter):
                yield from self.outgoing.prepare_topics(messages)
        if self._mistake is not None and self._may_mistake_be_in_step:
            raise self._mistake
        self._require_attempt()
        return (yield from self.version.write(route, name, fields))


class RunningStep:
    """A step from the call of its function until its value is stored."""

    def __init__(self, steps: Steps, name: str, scope: Scope) -> None:
        self._steps = steps
        self.scope = scope
        self._started_at = monotonic()
        key = step_key(steps._attempt.job["idempotency_key"], name)
        send = functools.partial(steps.outgoing.send, scope=scope)
        send_at_end = functools.partial(steps.outgoing.send_at_end, scope=scope)
        self._has_returned = False
        #: What the function receives.
        self.argument = Step(name, key, send, send_at_end)

    def may_have_succeeded(self, error: BaseException) -> bool:
        """A request that has timed out looks like any other error, and may have had its effect."""
        if self._has_returned or self.scope.is_cut_off or self.scope.has_yielded:
            return True
        is_certain = all(isinstance(one, PermanentError | Release) for one in members_of(error))
        return self._steps.version.is_strict and not is_certain

    def store(self, value: object, kind: Any) -> Operation[Fields]:
        """Copies the value at once. The response has an earlier value if one was stored before."""
        steps, name = self._steps, self.argument.name
        if self.scope.has_yielded:
            raise Suspended
        self.scope.state, self._has_returned = "returned", True
        action = f"store the value of step {name!r}"
        stored = storable_step(steps._attempt, value, action, kind)
        # A stored value that its type refuses would fail every retry, without a new call.
        convert(kind, stored.get("value"), action)
        fields = {
            **stored,
            "run_seconds": round(monotonic() - self._started_at, 3),
            "messages": steps.outgoing.traced(self.scope.messages),
            **{key: steps.outgoing.traced(one.messages) for key, one in self.scope.at_end.items()},
        }
        return steps.store("step", name, fields)
