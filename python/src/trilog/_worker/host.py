"""Runs the jobs that a supervisor sends to this process."""

import asyncio
import logging
import math
import threading
from collections.abc import Callable, Sequence
from typing import Any

from .._async_transport import AsyncTransport
from .._attempt import Attempt
from .._clock import monotonic
from .._definition import Definition
from .._errors import TrilogError, invalid
from .._logs import enable_worker_log
from .._shared_slots import MAX_CONCURRENCY, SharedSlots
from .._steps.asyncio_check import warn_about_unknown_python
from .._transport import Transport
from .channel import Channel
from .context import ApplicationContext
from .dispatcher import Dispatcher
from .hooks import Hooks
from .lifetime import Lifetime
from .options import WorkerOptions, grace_seconds_of
from .protocol import FLUSH_SECONDS, FromSupervisor, Plan
from .runners import TaskRunner, ThreadRunner
from .wrappers import is_async

log = logging.getLogger("trilog")

#: The hooks get this long for the last failures, even if the time to stop is over.
_LAST_HOOK_SECONDS = 1


class Host:
    """One thread calls `connect` and the methods that wait. Any thread may call `stop`."""

    def __init__(
        self, queues: Sequence[Definition], options: WorkerOptions, slots: SharedSlots | None = None
    ) -> None:
        if not queues:
            raise invalid("start a worker", "it has no queue. Pass a queue that has a handler")
        enable_worker_log()
        for queue in queues:
            if queue.handler is None:
                reason = "it has no handler. Declare one with its decorator `handler`"
                raise invalid(f"start a worker of {queue.label}", reason)
        self._queues = queues
        if self.needs_event_loop:
            warn_about_unknown_python()
        self._options = options
        common = slots or (SharedSlots(options.slots) if options.slots else None)
        self._slots = [common or queue.slots for queue in queues]
        self._context = ApplicationContext()
        self._lifetime = Lifetime(options, lambda message: self._channel.send(message))
        self.signals = self._lifetime.signals
        self._dispatchers: list[Dispatcher] = []
        self._runners: list[TaskRunner | ThreadRunner] = []
        self._announced_stop = math.inf
        self._has_finished = False
        self._is_disconnected = False
        self.grace_seconds = grace_seconds_of(options.grace)
        self.failure: TrilogError | None = None
        self.ready = threading.Event()

    @property
    def needs_event_loop(self) -> bool:
        functions = (
            one for queue in self._queues for one in (queue.handler, *queue.hooks.values())
        )
        return any(function is not None and is_async(function) for function in functions)

    @property
    def abort_at(self) -> float:
        """The end of the grace period, which is infinite before a stop."""
        return self._lifetime.stop.abort_at

    @property
    def running_attempts(self) -> list[Attempt]:
        return [attempt for one in self._dispatchers for attempt in one.running_attempts]

    def plans(self) -> list[Plan]:
        plans = []
        for queue, slots in zip(self._queues, self._slots, strict=True):
            default = 1 if slots is None else MAX_CONCURRENCY
            shared = None if slots is None else (self._slots.index(slots), slots.size)
            plans.append(
                Plan.of(queue, self._options.concurrency or queue.concurrency or default, shared)
            )
        return plans

    def stop(self, grace_seconds: float) -> None:
        self._lifetime.stop.request(grace_seconds)
        self._lifetime.alarm.set()

    def connect(
        self,
        channel: Channel,
        plans: list[Plan],
        loop: asyncio.AbstractEventLoop | None,
        on_disconnect: Callable[[], None] = lambda: None,
    ) -> None:
        enable_worker_log()
        self._channel, self._loop = channel, loop
        # The queues of one client share their connections.
        transports: dict[tuple[int, bool], Any] = {}
        for number, (queue, plan) in enumerate(zip(self._queues, plans, strict=True)):
            assert queue.handler is not None
            dispatcher = self._dispatcher_of(number, queue, plan)
            own_loop = loop if is_async(queue.handler) else None
            key = id(queue.connection), own_loop is None
            if key not in transports:
                transports[key] = (AsyncTransport if own_loop else Transport)(queue.connection)
            self._dispatchers.append(dispatcher)
            self._runners.append(
                ThreadRunner(dispatcher, queue.handler, self._context, transports[key])
                if own_loop is None
                else TaskRunner(dispatcher, queue.handler, self._context, transports[key], own_loop)
            )
            dispatcher.start_jobs = self._runners[-1].start_jobs
        threading.Thread(
            target=self._listen, args=(on_disconnect,), name="trilog-listener", daemon=True
        ).start()
        channel.send(("hello", plans))
        for dispatcher in self._dispatchers:
            dispatcher.follow_slots(True)

    def _dispatcher_of(self, number: int, queue: Definition, plan: Plan) -> Dispatcher:
        def on_idle_hooks() -> None:
            if lifetime.is_over:
                lifetime.alarm.set()

        lifetime, is_hard = self._lifetime, self._options.hard_timeout
        hooks = Hooks(queue, self._context, self._loop, on_idle_hooks)
        has_tasks = queue.handler is not None and is_async(queue.handler)
        return Dispatcher(
            queue,
            plan.concurrency,
            number,
            self._channel.send,
            lifetime,
            hooks,
            has_hard_timeout=is_hard,
            has_tasks=has_tasks,
            shared=self._slots[number],
        )

    def run_jobs(self) -> None:
        """Returns once the process is stopping or retired, and holds no jobs."""
        self._supervise_until(
            lambda: self._lifetime.is_over and all(one.is_idle for one in self._dispatchers)
        )

    def await_hooks(self) -> None:
        """`on_dead` needs the cluster's response to the outcome, so this waits for that too."""
        began, all_hooks = monotonic(), [one.hooks for one in self._dispatchers]

        def is_done() -> bool:
            now, limit = monotonic(), min(self._lifetime.stop.abort_at, grace_end)
            limit = max(limit, began + _LAST_HOOK_SECONDS)
            may_be_confirmed = not self._is_disconnected and now < began + FLUSH_SECONDS
            self._lifetime.alarm.set(
                min(limit, began + FLUSH_SECONDS) if may_be_confirmed else limit
            )
            is_unconfirmed = may_be_confirmed and any(one.is_unconfirmed for one in all_hooks)
            if not is_unconfirmed and all(one.is_idle for one in all_hooks):
                return True
            if now >= limit:
                log.warning(
                    "The worker stops before on_error or on_dead has returned, so that hook may "
                    "not finish its work. Keep these hooks short"
                )
            return now >= limit

        grace_end = began + self.grace_seconds
        self._supervise_until(is_done)

    def finish(self) -> None:
        """Tells the supervisor that it may release whatever this process has not ended."""
        self._has_finished = True
        self._channel.send(("finished",))

    def await_disconnection(self) -> None:
        self._supervise_until(lambda: self._is_disconnected)

    def close(self) -> None:
        for dispatcher in self._dispatchers:
            dispatcher.follow_slots(False)
        for runner in self._runners:
            runner.close()

    def _supervise_until(self, is_done: Callable[[], bool]) -> None:
        stop, alarm = self._lifetime.stop, self._lifetime.alarm
        while True:
            if stop.abandon_polls_at < self._announced_stop:
                self._announced_stop = stop.abandon_polls_at
                self._channel.send(("stop", self._announced_stop))
            if monotonic() < stop.abort_at:
                alarm.set(stop.abort_at)
            for dispatcher, runner in zip(self._dispatchers, self._runners, strict=True):
                dispatcher.supervise_seat()
                if not dispatcher.is_idle:
                    dispatcher.supervise()
                    runner.start_jobs()
            if is_done():
                return
            alarm.wait()

    def _listen(self, on_disconnect: Callable[[], None]) -> None:
        try:
            for message in self._channel.receive():
                self._handle(message)
        finally:
            on_disconnect()
            self.signals.disconnect()
            if not self._has_finished:
                reason = "it has lost the process that renews its leases. Start the worker again"
                self._fail(TrilogError("internal", f"Cannot continue the worker: {reason}"))
            self._is_disconnected = True
            self._lifetime.alarm.set()

    def _handle(self, message: FromSupervisor) -> None:
        match message:
            case "jobs", number, jobs, terms:
                self._dispatchers[number].add(jobs, terms)
                self._runners[number].start_jobs()
            case "turn", number, has_jobs:
                self._dispatchers[number].end_turn(has_jobs)
            case "deaths", number, deaths, terms:
                self._dispatchers[number].add_deaths(deaths, terms)
            case "lost", number, names:
                self._dispatchers[number].lose(names)
            case "cancelling", number, names:
                self._dispatchers[number].cancel(names)
            case "reported", number, result:
                self._dispatchers[number].hooks.after_report(result)
            case "log", level, text, fields:
                log.log(level, "%s", text, extra=fields)
                self._channel.send(("logged",))
            case "ping", is_about_progress:
                self._answer_ping(is_about_progress)
            case "signalled", at:
                self.signals.record(at)
            case ("answer",):
                self.signals.record_answer()
            case ("ready",):
                self.ready.set()
            case ("retire",):
                self._lifetime.retire()
            case "stop", grace_seconds:
                self.stop(grace_seconds)
            case ("drain",):
                self._lifetime.stop.drain_at = 0
            case "failed", code, text:
                self._fail(TrilogError(code, text))

    def _answer_ping(self, is_about_progress: bool) -> None:
        """The answer passes through the event loop, which a handler may be blocking."""
        if self._loop is None or (is_about_progress and self._has_healthy_thread):
            return self._channel.send(("pong",))
        try:
            self._loop.call_soon_threadsafe(self._channel.send, ("pong",))
        except RuntimeError:  # The application has closed the loop.
            self._channel.send(("pong",))

    @property
    def _has_healthy_thread(self) -> bool:
        return any(
            attempt.end_reason is None
            for dispatcher, runner in zip(self._dispatchers, self._runners, strict=True)
            if isinstance(runner, ThreadRunner)
            for attempt in dispatcher.running_attempts
        )

    def _fail(self, error: TrilogError) -> None:
        self.failure = self.failure or error
        self.stop(0)
