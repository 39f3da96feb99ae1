"""Runs a handler through the code of a worker, with responses that come from this process."""

import asyncio
import contextlib
import contextvars
from collections.abc import Iterator

from .._async_transport import AsyncTransport
from .._attempt import Attempt, Reporter, Terms
from .._clock import monotonic
from .._definition import Definition
from .._errors import invalid
from .._options import Fields
from .._requests import Operation, Pause, Request
from .._transport import Transport
from .._worker.own_loop import close_loop, outlast_exits
from .._worker.runners import TaskRunner, ThreadRunner
from .._worker.wrappers import Handler, awaitable_handler


class LocalReporter:
    """A run without a worker has neither a lease nor a timeout, and nothing stops it."""

    def report_late_success(self, attempt: Attempt, fields: Fields) -> None:
        raise AssertionError("a run without a lease has lost it")

    def is_stopping(self) -> bool:
        return False

    is_draining = is_signalled = is_stopping

    def ask_for_signals(self) -> None:
        pass

    def restart_timeout(self, attempt: Attempt) -> None:
        pass


class LocalRun(Attempt):
    has_cluster = False

    def __init__(
        self, reporter: Reporter, queue: Definition, handler: Handler, job: Fields, terms: Terms
    ) -> None:
        super().__init__(reporter, queue, job, terms)
        self.handler = handler
        self.started_at = monotonic()
        self.child_queues: dict[str, Definition] = {}

    def give_steps(self, names: frozenset[str]) -> None:
        self.given_steps = names
        for name in names:
            self.match.required.pop(name, None)

    def prepare_child(self, queue: Definition) -> Operation[None]:
        self.child_queues[queue.name] = queue
        yield from ()

    def prepare_recipient(self, recipient: Definition) -> Operation[None]:
        yield from ()

    def respond(self, route: str, fields: Fields) -> Fields:
        raise NotImplementedError

    async def respond_async(self, route: str, fields: Fields) -> Fields:
        return self.respond(route, fields)

    def run_blocking(self) -> None:
        contextvars.copy_context().run(_BlockingRunner(self)._run, self)

    async def run_async(self) -> None:
        await _AsyncRunner(self)._run(self)


@contextlib.contextmanager
def own_loop(action: str, alternative: str) -> Iterator[asyncio.AbstractEventLoop]:
    """Gives a new event loop. `alternative` is the function for a caller that has one."""
    with contextlib.suppress(RuntimeError):
        asyncio.get_running_loop()
        raise invalid(action, f"an event loop is running. Await {alternative} instead")
    loop = asyncio.new_event_loop()
    outlast_exits(loop)
    try:
        yield loop
    finally:
        # A failed handler may have left a wait behind.
        close_loop(loop)


def _parts_of(request: Request | Pause) -> tuple[str, Fields]:
    assert isinstance(request, Request) and request.fields is not None
    return request.path.rpartition("/")[2], request.fields


class _Transport(Transport):
    def __init__(self, run: LocalRun) -> None:
        self._local = run

    def send(self, request: Request | Pause) -> Fields:
        return self._local.respond(*_parts_of(request))


class _AsyncTransport(AsyncTransport):
    def __init__(self, run: LocalRun) -> None:
        self._local = run

    async def send(self, request: Request | Pause) -> Fields:
        return await self._local.respond_async(*_parts_of(request))


class _BlockingRunner(ThreadRunner):
    def __init__(self, run: LocalRun) -> None:
        self._handler, self._transport = run.handler, _Transport(run)


class _AsyncRunner(TaskRunner):
    def __init__(self, run: LocalRun) -> None:
        self._handler, self._transport = awaitable_handler(run.handler), _AsyncTransport(run)
