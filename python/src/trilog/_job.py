"""The running job that a handler receives."""

import asyncio
import contextlib
import copy
import functools
import inspect
import math
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from datetime import datetime
from typing import Any, Generic, NoReturn, TypeForm, TypeVar, Unpack, overload

from ._async_transport import AsyncTransport
from ._attempt import Attempt
from ._attempt_log import text_of
from ._errors import invalid
from ._json import as_json, time_of
from ._options import Duration, Fields, SendOptions
from ._records import (
    Child,
    ChildOutcome,
    Destination,
    Input,
    NewMessage,
    Parent,
    Sent,
    Signal,
    Step,
)
from ._requests import Operation, T
from ._steps import uncalled_steps, waits
from ._steps.failed_children import FailedChildren
from ._steps.lazy_steps import LazySteps
from ._steps.messages import SENT_HEADER
from ._steps.names import Ended
from ._steps.omitted_results import OmittedResults
from ._steps.step_timeout import run_within
from ._steps.steps import Steps
from ._steps.task_order import TaskOrder, has_ready_work
from ._steps.thread_order import ThreadOrder
from ._steps.wait_calls import RESTART, WaitCalls
from ._stop_failures import await_signals, await_signals_async
from ._transport import Transport
from ._verdicts import is_final_failure

Typed = TypeVar("Typed")

_MAX_PROGRESS_BYTES = 1_024
_OPTION_HEADERS = {
    "trilog-id",
    "trilog-priority",
    "trilog-not-before",
    "trilog-expires",
    "trilog-parent",
    "trilog-only-group",
    "trilog-copy-group",
    "trilog-rerun-of",
    SENT_HEADER,
}


class BaseJob(Generic[Input]):
    """What both forms of a job share."""

    def __init__(self, attempt: Attempt, data: Input) -> None:
        self._attempt = attempt
        self._lazy_steps = LazySteps(attempt, data)
        #: The input, converted to the queue's `input` type.
        self.data: Input = self._lazy_steps.data
        #: The address, `topic/partition/offset`, which names the job in commands and in the API.
        self.address: str = attempt.job["address"]
        #: The id with which the job was added, or None.
        self.id: str | None = attempt.job["id"]
        #: The key with which the job was added, or None.
        self.key: str | None = attempt.job["key"]
        #: A key for other systems, which only this job has. It changes only with a restart.
        self.idempotency_key: str = attempt.job["idempotency_key"]
        if attempt.queue.hooks:
            attempt.view = self

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.address}>"

    @property
    def attempt(self) -> int:
        """The number of this attempt, from 1. It starts again whenever a new step is stored."""
        return self._attempt.number

    @property
    def is_last_attempt(self) -> bool:
        """Whether the job becomes dead if this attempt fails."""
        return self._attempt.is_last

    @property
    def version(self) -> int:
        """The version of the code with which the job began or last restarted.

        It is 0 if the job began without one. A handler keeps the old path for earlier versions.
        """
        return self._attempt.match.version

    @property
    def restarts(self) -> int:
        """How often the job has called `restart`."""
        return self._attempt.match.restarts

    @property
    def headers(self) -> dict[str, str]:
        """The headers, without those that store the options of `add`."""
        headers = self._attempt.job.get("headers", {})
        return {name: text for name, text in headers.items() if name not in _OPTION_HEADERS}

    @property
    def enqueued_at(self) -> datetime:
        """The time at which the job was added."""
        return time_of(self._attempt.job["time"])

    @property
    def parent(self) -> Parent | None:
        """The job that has created this one with `children`."""
        parent = self._attempt.job.get("parent")
        return None if parent is None else Parent(parent["group"], parent["address"])

    @property
    def aborted(self) -> threading.Event:
        """Is set if the job times out, is cancelled or loses its lease, or the worker stops."""
        self._attempt.has_told_handler = True
        return self._attempt.aborted

    def is_final_failure(self, error: BaseException) -> bool:
        """Whether the job becomes dead if its handler raises this error. It is for middleware."""
        return is_final_failure(self._attempt, error)

    def progress(self, value: object) -> None:
        """Reports any JSON value of up to 1 KiB, and raises for other values.

        The Jobs page draws `{"percent": 50}` as a bar.
        """
        plain = as_json(value, "report progress", _MAX_PROGRESS_BYTES)
        self._attempt.progress = {"progress": plain}
        self._attempt.reporter.report_progress(self._attempt, plain)

    def log(self, *values: object) -> None:
        """Adds a line to the job's log, from values such as `print` takes. It never raises.

        A line has up to 2 KiB, and an attempt keeps its first 48 KiB and its last 16 KiB. If the
        queue has no history, the line is printed to the standard error. A handler with steps does
        not repeat the lines that precede a stored step.
        """
        self._attempt.log.add(" ".join(map(text_of, values)), self._attempt.number)

    def saved(self, name: str, default: Any = None) -> Any:
        """Returns the value that this or an earlier attempt has last saved."""
        cursor = self._steps.saved(name)
        # A loop may change the value in place, and its next save must differ from the stored one.
        return default if cursor is None else copy.deepcopy(cursor.value)

    def waive(self, name: str) -> bool:
        """Lets the job go on without calling a stored step or wait, and returns whether it has one.

        If the handler calls it after all, it is replayed.
        """
        return self._steps.waive(name)

    def send(self, topic: Destination[Sent], value: Sent, **options: Unpack[SendOptions]) -> None:
        """Sends a message exactly once: with the enclosing step or its next save.

        Outside steps, the message leaves before the next wait, or when the job is done.

        For a queue or an event, it encodes, validates and creates what `add` or `publish` would.
        To the name of a topic, text and bytes are sent unchanged, and other values as JSON. Inside
        a step, prefer the `send` of the argument that its function receives.
        """
        self._steps.outgoing.send(topic, value, options)

    @property
    def _steps(self) -> Steps:
        if "steps" not in self._attempt.job:
            # A step would have its effect, and could not be stored.
            reason = "its group has been created again without steps. Restart the worker"
            error = invalid(f"use the steps of {self._attempt.queue.label}", reason)
            self._attempt.end("retry", {"error": str(error)}, error)
            raise error
        return self._lazy_steps.get()

    @property
    def _waits(self) -> WaitCalls:
        return WaitCalls(self._attempt, self._steps)

    def _outcomes_of(self, wait: waits.Wait, answer: list[Fields]) -> list[ChildOutcome[Any]]:
        steps = self._steps
        with steps.retrying_errors():
            outcomes = waits.outcomes_of(wait, answer)
        if not steps.has_passed(wait.name):
            steps.failed_children = FailedChildren(wait.name, outcomes)
        return outcomes


class Job(BaseJob[Input]):
    """The job of a blocking handler."""

    def __init__(self, transport: Transport, attempt: Attempt, data: Input) -> None:
        super().__init__(attempt, data)
        self._run = transport.run
        self._handler_thread = threading.get_ident()
        if (steps := self._lazy_steps.created) is not None:
            steps.uncalled.on_called = self._order.wake

    @functools.cached_property
    def _order(self) -> ThreadOrder:
        lazy = self._lazy_steps
        new = ThreadOrder(self._handler_thread, lazy.next_position, lazy.warn_about_slow_step)
        # Two threads may make their first calls together.
        order: ThreadOrder = vars(self).setdefault("_order", new)
        return order

    @overload
    def step(
        self,
        name: str,
        run: Callable[[Step], object],
        *,
        output: type[Typed],
        retries: int | None = None,
    ) -> Typed: ...
    @overload
    def step(
        self,
        name: str,
        run: Callable[[Step], object],
        *,
        output: TypeForm[Typed],
        retries: int | None = None,
    ) -> Typed: ...
    @overload
    def step(self, name: str, run: Callable[[Step], T], *, retries: int | None = None) -> T: ...
    def step(
        self,
        name: str,
        run: Callable[[Step], object],
        *,
        output: Any = None,
        retries: int | None = None,
        timeout: None = None,
    ) -> Any:
        """Calls `run` and stores its value, which later attempts get without calling it.

        The value has passed through JSON on the first run too. `output` converts it to a type.
        A value that does not have that type is not stored, and fails the step.

        A step that fails raises `Suspended` and is retried. After the queue's retries or its own
        fewer `retries`, or after a `PermanentError`, it raises `StepError`.

        The value has up to 4 MiB as JSON, and those of all steps 64 MiB. Only `AsyncJob.step`
        takes a `timeout`.
        """
        if timeout is not None:
            reason = (
                "a thread cannot be stopped. Give the requests that the step makes their own "
                "timeouts, or declare the handler with async def"
            )
            with self._steps.checked():
                raise invalid(f"use the timeout of step {name!r} in a blocking handler", reason)
        if threading.get_ident() != self._handler_thread:
            self._steps.branches.in_threads.add(name)
        if ended := self._steps.claim_step(name, run, retries):
            value = self._replayed(name, ended)
        elif self._steps.sets_failure_aside:
            value = self._try_step(name, run, output, math.inf if retries is None else retries)
        else:
            # Middleware may call a step before the handler begins.
            if self._attempt.match.uncalled:
                self._await_stored_calls()
            with self._order.running() as begin_write:
                self._write_first()
                value = self._run_step(name, run, output, begin_write)
        return self._steps.converted(name, value, output)

    def _run_step(
        self, name: str, run: Callable[[Step], object], output: Any, begin_write: Callable[[], None]
    ) -> Any:
        with self._steps.running(name) as step:
            operation = step.store(run(step.argument), output)
            begin_write()
            value = self._run(operation)["value"]
        self._steps.note_result()
        return value

    def _try_step(
        self, name: str, run: Callable[[Step], object], output: Any, retries: float
    ) -> Any:
        steps, patience = self._steps, self._order.patience_of_new_step
        with steps.trying(name) as workflow:
            self._await_stored_calls()
            with self._order.running() as begin_write, workflow.catching(name, retries) as begin:
                if steps.has_failures:
                    self._order.write(lambda: self._run(steps.store_failures()))
                self._write_first()
                begin()
                try:
                    return self._run_step(name, run, output, begin_write)
                except Exception as error:
                    await_signals(self._attempt, error)
                    raise
            with self._order.idle(
                patience, for_wait=True, is_behind=lambda: workflow.is_behind(name)
            ):
                self._run(steps.after_failure(name))

    def _write_first(self) -> None:
        if self._steps.needs_first_write:
            self._order.write(lambda: self._run(self._steps.write_first()))

    def _await_stored_calls(self) -> None:
        """Returns once the handler has called the stored entries that its job requires."""
        steps = self._steps
        if steps.uncalled.has_required():
            self._hold(steps.is_holding_calls)
        if steps.uncalled.has_required():
            with self._order.idle(for_wait=True):
                steps.require_stored_calls()
        while steps.lacks_slot():
            steps.regain_slot(self._order.wake)
            self._order.hold(steps.lacks_slot, uncalled_steps.PATIENCE)

    def _hold(self, is_held: Callable[[], bool]) -> None:
        """Gives the other branches time for their calls, without occupying a slot."""
        self._order.hold(is_held, uncalled_steps.SECONDS_IN_SLOT)
        if is_held():
            self._steps.vacate_slot()
            self._order.hold(is_held, uncalled_steps.PATIENCE)

    def save(self, name: str, value: object, *, messages: Iterable[NewMessage] = ()) -> None:
        """Stores a cursor, which is a JSON value that the job can overwrite.

        `messages` are sent exactly once, if this value is stored. So are those that the step has
        sent since it first read the cursor. Of concurrent saves, the one called last counts.

        A handler may use cursors only inside a step. A save raises `Suspended` once the worker is
        stopping or the job is being cancelled.
        """
        with self._steps.retrying_errors():
            messages = list(messages)
            operation = self._steps.save(name, value, messages)
            # A replay repeats the saves that preceded a failed step.
            if not self._steps.names.is_stored(name):
                self._await_stored_calls()
            with self._order.running() as begin_write:
                begin_write()
                self._run(operation)
        self._steps.yield_step()
        if self._steps.must_drain:
            with self._order.idle(for_wait=True, is_behind=self._steps.is_behind):
                self._run(self._steps.end_for_retry())

    def sleep(self, name: str, duration: Duration) -> None:
        """Waits without holding a worker. Like every wait, it raises `Suspended`.

        Afterwards the handler starts again, and passes the wait. A negative duration counts as 0.
        """
        self._wait(waits.sleep(name, duration))

    def sleep_until(self, name: str, time: datetime) -> None:
        """Like `sleep`, but until a time, which needs a time zone."""
        self._wait(waits.sleep_until(name, time))

    def wait_for(
        self,
        name: str,
        *,
        signals: Iterable[str] | None = None,
        timeout: Duration | None = None,
        refuse_late: bool | None = None,
    ) -> Signal | None:
        """Waits for one of `signals`, by default the one called `name`. A timeout gives None.

        A signal that arrives after the timeout fails with `job_finished`, unless the job's next
        wait accepts it. If the job sleeps or waits for something else before it waits for these
        signals again, pass `refuse_late=False`, which is the default only for a timeout of 0.
        """
        return waits.signal_of(self._wait(waits.wait_for(name, signals, timeout, refuse_late)))

    def children(
        self,
        name: str,
        children: Iterable[Child[T]],
        *,
        timeout: Duration | None = None,
        repairable: bool | None = None,
    ) -> list[ChildOutcome[T]]:
        """Creates up to 1,000 jobs exactly once, and waits until all of them have ended.

        Those that have not ended after `timeout` are cancelled. With `repairable`, a dead child has
        not ended, so that retrying it continues this job. That holds by default, unless the child
        has raised a `PermanentError` or an exception that its queue's `retry_for` excludes.

        If a child is not done, read its `state` or `error` before you go on, or this job is dead
        with a `ChildError`.
        """
        wait = waits.children(name, children, timeout, repairable)
        answer = self._wait(wait)
        omitted = OmittedResults(self._attempt, self._steps, name, answer)
        while omitted.missing:
            omitted.add(Job.step(self, omitted.step_name, lambda _: self._run(omitted.read())))
        return self._outcomes_of(wait, answer)

    def restart(self, state: Input) -> NoReturn:
        """Begins the same job again, with `state` as its data and no steps.

        Like a wait, it raises `Suspended`, and it sends the messages of this run. The state is
        checked as an input, and has up to 256 KiB. The job keeps its id, key, parent, signals and
        messages for its end, takes the version of its next worker, and gets new idempotency keys.
        """
        self._send_when_idle(RESTART, self._waits.restart(self._waits.claim_restart(state)))
        raise AssertionError("a restart has returned")

    def _wait(self, wait: waits.Wait) -> Any:
        claimed = self._waits.claim(wait)
        if not isinstance(claimed, Ended):
            return self._send_when_idle(wait.name, self._waits.store(wait, claimed))
        if self._waits.refuses_signal(wait, claimed):
            self._await_stored_calls()
        return self._replayed(wait.name, claimed)

    def _send_when_idle(self, name: str, operation: Operation[T]) -> T:
        idle = self._order.idle(for_wait=True, is_behind=self._steps.is_behind)
        with self._steps.retrying_errors(), self._waits.waiting(name):
            self._await_stored_calls()
            with idle:
                return self._run(operation)

    def _replayed(self, name: str, ended: Ended) -> Any:
        self._attempt.log.record_stored_call()
        self._steps.uncalled.note_call(name)
        self._order.turn(ended.position)
        return self._steps.received(name, ended)

    def _call(self, handler: Callable[[Any], Any]) -> Any:
        """Runs the handler, and ends once it has nothing left to start."""
        lazy = self._lazy_steps
        if lazy.stores_defaults_first:
            self._run(lazy.get().store_defaults())
        result, error = None, None
        try:
            with lazy.scopes.in_handler():
                result = handler(self)
            lazy.note_return()
            if lazy.end_if_unused():
                return result
            self._await_stored_calls()
        except BaseException as raised:
            error = raised
        steps = lazy.get()
        try:
            if steps.is_fatal_mismatch(error):
                self._hold(steps.is_holding_calls)
            with self._order.idle(steps.end_handler(error), is_behind=steps.is_behind):
                error = steps.overlooked_failure() if error is None else error
                if steps.has_failures:
                    self._run(steps.store_last_failures(error))
                steps.end_run(error)
        finally:
            # Its traceback holds this frame, and a cycle would keep the handler's variables.
            del error
        if steps.scopes.attempt.messages:
            self._run(steps.outgoing.prepare_completion())
        return result


async def _value_of(run: Callable[[Step], Any], step: Step) -> Any:
    value = run(step)
    return await value if inspect.isawaitable(value) else value


class AsyncJob(BaseJob[Input]):
    """The job of an `async` handler, whose task is cancelled when the job is `aborted`."""

    def __init__(self, transport: AsyncTransport, attempt: Attempt, data: Input) -> None:
        super().__init__(attempt, data)
        self._run = transport.run
        self._handler_task = asyncio.current_task()
        if (steps := self._lazy_steps.created) is not None:
            steps.uncalled.on_called = self._order.wake

    @functools.cached_property
    def _order(self) -> TaskOrder:
        lazy = self._lazy_steps
        return TaskOrder(self._handler_task, lazy.next_position, lazy.warn_about_slow_step)

    @overload
    async def step(
        self,
        name: str,
        run: Callable[[Step], Any],
        *,
        output: type[Typed],
        retries: int | None = None,
        timeout: Duration | None = None,
    ) -> Typed: ...
    @overload
    async def step(
        self,
        name: str,
        run: Callable[[Step], Any],
        *,
        output: TypeForm[Typed],
        retries: int | None = None,
        timeout: Duration | None = None,
    ) -> Typed: ...
    @overload
    async def step(
        self,
        name: str,
        run: Callable[[Step], Awaitable[T]],
        *,
        retries: int | None = None,
        timeout: Duration | None = None,
    ) -> T: ...
    @overload
    async def step(
        self,
        name: str,
        run: Callable[[Step], T],
        *,
        retries: int | None = None,
        timeout: Duration | None = None,
    ) -> T: ...
    async def step(
        self,
        name: str,
        run: Callable[[Step], Any],
        *,
        output: Any = None,
        retries: int | None = None,
        timeout: Duration | None = None,
    ) -> Any:
        """See `Job.step`. `run` may be `async`.

        If a handler cancels a step, as `asyncio.timeout` does, and goes on to another call, the
        step does not run again. It raises `TimeoutError` in later runs, and may have succeeded.

        `timeout` fails one try with a `TimeoutError`, and cancels the task in which `run` then
        runs. A late value and its messages are discarded, but a late effect is possible.
        """
        seconds = self._steps.timeout_of(name, timeout)
        if ended := self._steps.claim_step(name, run, retries):
            value = await self._replayed(name, ended)
        elif self._steps.sets_failure_aside:
            limit = math.inf if retries is None else retries
            value = await self._try_step(name, run, output, limit, seconds)
        else:
            if self._attempt.match.uncalled:
                await self._await_stored_calls()
            async with self._accepting_cancellation(), self._order.running():
                await self._write_first()
                value = await self._run_step(name, run, output)
        return self._steps.converted(name, value, output)

    async def _run_step(
        self, name: str, run: Callable[[Step], Any], output: Any, timeout: float | None = None
    ) -> Any:
        with self._steps.running(name) as step:
            work = _value_of(run, step.argument)
            value = await (work if timeout is None else run_within(timeout, step.scope, work))
            operation = step.store(value, output)
            value = (await self._order.write(lambda: self._run(operation)))["value"]
        self._steps.note_result()
        return value

    async def _try_step(
        self,
        name: str,
        run: Callable[[Step], Any],
        output: Any,
        retries: float,
        timeout: float | None,
    ) -> Any:
        steps = self._steps
        with steps.trying(name) as workflow:
            await self._await_stored_calls()
            async with self._order.running():
                if self._order.is_parallel:
                    steps.branches.watch(name)
                with workflow.catching(name, retries) as begin:
                    if steps.has_failures:
                        await self._order.write(lambda: self._run(steps.store_failures()))
                    await self._write_first()
                    begin()
                    try:
                        return await self._run_step(name, run, output, timeout)
                    except Exception as error:
                        await await_signals_async(self._attempt, error)
                        raise
            if workflow.failed.must_defer:
                await self._order.write(lambda: self._run(steps.defer_failures()))
            async with self._order.idle(for_wait=True, is_behind=lambda: workflow.is_behind(name)):
                await self._run(steps.after_failure(name))

    async def _write_first(self) -> None:
        if self._steps.needs_first_write:
            await self._order.write(lambda: self._run(self._steps.write_first()))

    async def _await_stored_calls(self) -> None:
        """See `Job._await_stored_calls`."""
        steps = self._steps
        if steps.uncalled.has_required():
            await self._hold(steps.is_holding_calls)
        if steps.uncalled.has_required():
            async with self._order.idle(for_wait=True):
                steps.require_stored_calls()
        while steps.lacks_slot():
            steps.regain_slot(self._order.wake_from_any_thread)
            await self._order.hold(steps.lacks_slot, uncalled_steps.PATIENCE)

    async def _hold(self, is_held: Callable[[], bool]) -> None:
        """See `Job._hold`."""
        await self._order.hold(is_held, uncalled_steps.SECONDS_IN_SLOT)
        if is_held():
            self._steps.vacate_slot()
            await self._order.hold(is_held, uncalled_steps.PATIENCE)

    async def save(self, name: str, value: object, *, messages: Iterable[NewMessage] = ()) -> None:
        """See `Job.save`."""
        with self._steps.retrying_errors():
            async with self._accepting_cancellation():
                messages = list(messages)
                operation = self._steps.save(name, value, messages)
                if not self._steps.names.is_stored(name):
                    await self._await_stored_calls()
                async with self._order.running():
                    await self._order.write(lambda: self._run(operation))
        self._steps.yield_step()
        if self._steps.must_drain:
            async with self._order.idle(for_wait=True, is_behind=self._steps.is_behind):
                await self._run(self._steps.end_for_retry())

    async def sleep(self, name: str, duration: Duration) -> None:
        """See `Job.sleep`."""
        await self._wait(waits.sleep(name, duration))

    async def sleep_until(self, name: str, time: datetime) -> None:
        """See `Job.sleep_until`."""
        await self._wait(waits.sleep_until(name, time))

    async def wait_for(
        self,
        name: str,
        *,
        signals: Iterable[str] | None = None,
        timeout: Duration | None = None,
        refuse_late: bool | None = None,
    ) -> Signal | None:
        """See `Job.wait_for`."""
        return waits.signal_of(
            await self._wait(waits.wait_for(name, signals, timeout, refuse_late))
        )

    async def children(
        self,
        name: str,
        children: Iterable[Child[T]],
        *,
        timeout: Duration | None = None,
        repairable: bool | None = None,
    ) -> list[ChildOutcome[T]]:
        """See `Job.children`."""
        wait = waits.children(name, children, timeout, repairable)
        answer = await self._wait(wait)
        omitted = OmittedResults(self._attempt, self._steps, name, answer)
        while omitted.missing:
            step = AsyncJob.step(self, omitted.step_name, lambda _: self._run(omitted.read()))
            omitted.add(await step)
        return self._outcomes_of(wait, answer)

    async def restart(self, state: Input) -> NoReturn:
        """See `Job.restart`."""
        await self._send_when_idle(RESTART, self._waits.restart(self._waits.claim_restart(state)))
        raise AssertionError("a restart has returned")

    async def _wait(self, wait: waits.Wait) -> Any:
        claimed = self._waits.claim(wait)
        if not isinstance(claimed, Ended):
            return await self._send_when_idle(wait.name, self._waits.store(wait, claimed))
        if self._waits.refuses_signal(wait, claimed):
            await self._await_stored_calls()
        return await self._replayed(wait.name, claimed)

    async def _send_when_idle(self, name: str, operation: Operation[T]) -> T:
        idle = self._order.idle(for_wait=True, is_behind=self._steps.is_behind)
        with self._steps.retrying_errors(), self._waits.waiting(name):
            await self._await_stored_calls()
            async with self._accepting_cancellation(), idle:
                return await self._run(operation)

    @contextlib.asynccontextmanager
    async def _accepting_cancellation(self) -> AsyncIterator[None]:
        """Lets the cancellation of an aborted handler overtake the error of its call.

        The calls of an ended attempt fail at once. A loop that catches their errors would otherwise
        never be cancelled, and would block the event loop.
        """
        try:
            yield
        except Exception:
            if self._attempt.end_reason is not None:
                await asyncio.sleep(0)
            raise

    async def _replayed(self, name: str, ended: Ended) -> Any:
        self._attempt.log.record_stored_call()
        try:
            await self._await_earlier_calls(name, ended)
            # A task that is cancelled before it has begun would never call its stored step.
            has_uncalled = self._steps.uncalled.has_required()
            await self._order.turn(ended.position, after_new_tasks=has_uncalled)
        except asyncio.CancelledError:
            self._steps.names.release(name)
            raise
        if self._order.is_parallel:
            self._steps.uncalled.note_parallel_tasks()
        return self._steps.received(name, ended)

    async def _await_earlier_calls(self, name: str, ended: Ended) -> None:
        """A job with a version would be held for the entries of a task that is cancelled early."""
        steps, uncalled = self._steps, self._steps.uncalled
        try:
            if uncalled.is_early(name, ended):
                await self._hold(lambda: uncalled.is_early(name, ended) and steps.may_go_on)
                uncalled.keeps_order &= not uncalled.is_early(name, ended)
        finally:
            uncalled.note_call(name)

    def _check_unawaited(self) -> None:
        """Follows the handler's return. Only `WatchedJob` knows the calls that it has left."""

    async def _call(self, handler: Callable[[Any], Any]) -> Any:
        """See `Job._call`."""
        lazy = self._lazy_steps
        if lazy.stores_defaults_first:
            await self._run(lazy.get().store_defaults())
        result, error = None, None
        try:
            with lazy.scopes.in_handler():
                result = await handler(self)
            lazy.note_return()
            # A task that the handler has just created may not have called its step yet.
            if self._attempt.end_reason is None and has_ready_work(asyncio.get_running_loop()):
                await asyncio.sleep(0)
            self._check_unawaited()
            if lazy.end_if_unused():
                return result
            await self._await_stored_calls()
        except GeneratorExit:
            raise
        except BaseException as raised:
            error = raised
        steps = lazy.get()
        try:
            if steps.is_fatal_mismatch(error):
                await self._hold(steps.is_holding_calls)
            async with self._order.idle(steps.end_handler(error), is_behind=steps.is_behind):
                error = steps.overlooked_failure() if error is None else error
                if steps.has_failures:
                    await self._run(steps.store_last_failures(error))
                steps.end_run(error)
        finally:
            del error
        if steps.scopes.attempt.messages:
            await self._run(steps.outgoing.prepare_completion())
        return result
