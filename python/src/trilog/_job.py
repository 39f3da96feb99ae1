"""The running job that a handler receives."""

import asyncio
import contextlib
import inspect
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator
from datetime import datetime
from typing import Any, Generic, TypeVar, overload

from typing_extensions import TypeForm, Unpack

from . import _steps
from ._async_transport import AsyncTransport
from ._attempt import Attempt
from ._errors import invalid
from ._json import as_json, convert, time_of
from ._options import Duration, SendOptions
from ._records import Child, ChildOutcome, Input, Parent, Signal, Step
from ._requests import T
from ._steps import Steps, Wait
from ._transport import Transport

Typed = TypeVar("Typed")

_MAX_PROGRESS_BYTES = 1_024
#: In this many turns of the event loop, an exception passes through several nested gathers.
_PROPAGATION_TURNS = 16
_OPTION_HEADERS = {"trilog-id", "trilog-priority", "trilog-not-before", "trilog-expires"}


class BaseJob(Generic[Input]):
    """What both forms of a job share."""

    def __init__(self, attempt: Attempt, data: Input) -> None:
        self._attempt = attempt
        self._own_steps = Steps(attempt) if "steps" in attempt.job else None
        #: The number of steps and cursors that are running or being stored.
        self._running = 0
        #: The input, converted to the queue's `input` type.
        self.data = data
        #: The address, `topic/partition/offset`, which names the job in commands and in the API.
        self.address: str = attempt.job["address"]
        self.id: str | None = attempt.job["id"]
        self.key: str | None = attempt.job["key"]
        #: A key for other systems, which is the same in every attempt of this job only.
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
        return self._attempt.aborted

    def progress(self, value: object) -> None:
        """Reports any JSON value of up to 1 KiB. The Jobs page draws `{"percent": 50}` as a bar."""
        plain = as_json(value, "report progress", _MAX_PROGRESS_BYTES)
        self._attempt.reporter.report_progress(self._attempt, plain)

    def saved(self, name: str, default: Any = None) -> Any:
        """Returns the value that this or an earlier attempt has last saved."""
        cursor = self._steps.claim("read cursor", name, "cursor")
        return default if cursor is None else cursor.get("value")

    def send(self, topic: str, value: object, **options: Unpack[SendOptions]) -> None:
        """Sends a message exactly once: with the enclosing step, or else when the job is done.

        Text and bytes are sent unchanged, and other values as JSON.
        """
        self._steps.send(topic, value, options)

    @property
    def _steps(self) -> Steps:
        if self._own_steps is None:
            reason = f"queue {self._attempt.queue.name} does not have steps. Pass steps=True to it"
            raise invalid("use steps, waits or messages", reason)
        return self._own_steps


class Job(BaseJob[Input]):
    """The job of a blocking handler. Steps and waits need a queue with `steps=True`."""

    def __init__(self, transport: Transport, attempt: Attempt, data: Input) -> None:
        super().__init__(attempt, data)
        self._run = transport.run
        if self._own_steps is not None:
            self._changed = threading.Condition()
            self._saving = threading.Lock()

    @overload
    def step(
        self, name: str, run: Callable[[Step], object], *, output: TypeForm[Typed]
    ) -> Typed: ...
    @overload
    def step(self, name: str, run: Callable[[Step], T]) -> T: ...
    def step(self, name: str, run: Callable[[Step], object], *, output: Any = None) -> Any:
        """Calls `run` and stores its value, which later attempts get without calling it.

        The value has passed through JSON on the first run too. `output` converts it to a type.
        """
        stored = self._steps.claim("run step", name, "step")
        if stored is None:
            with self._tracked(), self._steps.running(name) as (step, scope):
                stored = {
                    "value": self._run(self._steps.store_step(name, run(step), scope, output))
                }
        return convert(output, stored.get("value"), f"use the value of step {name!r}")

    def save(self, name: str, value: object) -> None:
        """Stores a cursor, which is a JSON value that the job can overwrite."""
        operation = self._steps.save(name, value)
        with self._tracked(), self._saving:
            self._run(operation)

    def sleep(self, name: str, duration: Duration) -> None:
        """Waits without holding a worker. Like every wait, it raises `Suspended`.

        Afterwards the handler starts again, and passes the wait.
        """
        self._wait(_steps.sleep(name, duration))

    def sleep_until(self, name: str, time: datetime) -> None:
        """Like `sleep`, but until a time, which needs a time zone."""
        self._wait(_steps.sleep_until(name, time))

    def wait_for(
        self, name: str, *, signals: Iterable[str] | None = None, timeout: Duration | None = None
    ) -> Signal | None:
        """Waits for one of `signals`, by default the one called `name`. A timeout gives None."""
        return _steps.signal_of(self._wait(_steps.wait_for(name, signals, timeout)))

    def children(
        self, name: str, children: Iterable[Child[T]], *, timeout: Duration | None = None
    ) -> list[ChildOutcome[T]]:
        """Creates up to 1,000 jobs exactly once, and waits until all of them have ended.

        Those that have not ended after `timeout` are cancelled.
        """
        wait = _steps.children(name, children, timeout)
        return _steps.outcomes_of(wait, self._wait(wait))

    def _wait(self, wait: Wait) -> Any:
        with self._steps.waiting(wait) as stored:
            if stored is not None:
                return stored.get("value")
            # The lock keeps further steps from starting until the wait has its response.
            with self._changed:
                self._settle()
                return self._run(self._steps.store_wait(wait))

    @contextlib.contextmanager
    def _tracked(self) -> Iterator[None]:
        with self._changed:
            self._running += 1
        try:
            yield
        finally:
            with self._changed:
                self._running -= 1
                self._changed.notify_all()

    def _settle(self) -> None:
        """Waits for the steps of other threads, so that the next run repeats none of them."""
        if self._running:
            with self._changed:
                self._changed.wait_for(lambda: self._running == 0)


class AsyncJob(BaseJob[Input]):
    """The job of an `async` handler, whose task is cancelled when the job is `aborted`."""

    def __init__(self, transport: AsyncTransport, attempt: Attempt, data: Input) -> None:
        super().__init__(attempt, data)
        self._run = transport.run
        if self._own_steps is not None:
            self._sending_wait = asyncio.Lock()
            #: An earlier value of a cursor must not overtake a later one.
            self._saving = asyncio.Lock()
            self._idle = asyncio.Event()

    @overload
    async def step(
        self, name: str, run: Callable[[Step], Any], *, output: TypeForm[Typed]
    ) -> Typed: ...
    @overload
    async def step(self, name: str, run: Callable[[Step], Awaitable[T]]) -> T: ...
    @overload
    async def step(self, name: str, run: Callable[[Step], T]) -> T: ...
    async def step(self, name: str, run: Callable[[Step], Any], *, output: Any = None) -> Any:
        """See `Job.step`. `run` may be `async`."""
        stored = self._steps.claim("run step", name, "step")
        if stored is None:
            async with self._tracked():
                with self._steps.running(name) as (step, scope):
                    value = run(step)
                    value = await value if inspect.isawaitable(value) else value
                    stored = {
                        "value": await self._run(self._steps.store_step(name, value, scope, output))
                    }
        return convert(output, stored.get("value"), f"use the value of step {name!r}")

    async def save(self, name: str, value: object) -> None:
        """See `Job.save`."""
        operation = self._steps.save(name, value)
        async with self._tracked(), self._saving:
            await self._run(operation)

    async def sleep(self, name: str, duration: Duration) -> None:
        """See `Job.sleep`."""
        await self._wait(_steps.sleep(name, duration))

    async def sleep_until(self, name: str, time: datetime) -> None:
        """See `Job.sleep_until`."""
        await self._wait(_steps.sleep_until(name, time))

    async def wait_for(
        self, name: str, *, signals: Iterable[str] | None = None, timeout: Duration | None = None
    ) -> Signal | None:
        """See `Job.wait_for`."""
        return _steps.signal_of(await self._wait(_steps.wait_for(name, signals, timeout)))

    async def children(
        self, name: str, children: Iterable[Child[T]], *, timeout: Duration | None = None
    ) -> list[ChildOutcome[T]]:
        """See `Job.children`."""
        wait = _steps.children(name, children, timeout)
        return _steps.outcomes_of(wait, await self._wait(wait))

    async def _wait(self, wait: Wait) -> Any:
        with self._steps.waiting(wait) as stored:
            if stored is not None:
                return stored.get("value")
            # Gathered steps must have time to start, and then to fail the attempt, because a
            # suspension would hide their failure until the wait has ended.
            quiet_turns = 0
            while quiet_turns < _PROPAGATION_TURNS:
                await asyncio.sleep(0)
                quiet_turns = 0 if self._running else quiet_turns + 1
                await self._settle()
            async with self._sending_wait:
                return await self._run(self._steps.store_wait(wait))

    @contextlib.asynccontextmanager
    async def _tracked(self) -> AsyncIterator[None]:
        async with self._sending_wait:
            self._running += 1
            self._idle.clear()
        try:
            yield
        finally:
            self._running -= 1
            if self._running == 0:
                self._idle.set()

    async def _settle(self) -> None:
        """Waits for the steps of other tasks, so that the next run repeats none of them."""
        while self._running:
            await self._idle.wait()
