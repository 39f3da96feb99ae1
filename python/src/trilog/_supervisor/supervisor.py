"""Connects handler processes with the queues that they declare. Its owner starts and ends them."""

import asyncio
import functools
import logging
import signal
import socket
import traceback
from collections import Counter
from collections.abc import Callable, Coroutine
from typing import Any

from .. import _clock
from .._async_transport import AsyncTransport
from .._connection import Connection
from .._errors import TrilogError
from .._worker.options import WorkerOptions
from .._worker.protocol import FLUSH_SECONDS, START_SECONDS, FromHandlers, Plan
from .._worker.stop import LAST_POLL_SECONDS
from .._worker.stop_signals import STOP_SIGNALS
from .handler_process import Assignment, HandlerProcess, SlotShare
from .leases import Leases
from .log_relay import LogRelay
from .opening import open_in_turns
from .proximity import Proximity
from .served_queue import ServedQueue
from .turns import Turns


class Supervisor:
    def __init__(self, options: WorkerOptions, on_failure: Callable[[TrilogError], None]) -> None:
        """`on_failure` gets the first error after which the worker cannot continue."""
        self._options = options
        self._on_failure = on_failure
        self._turns = Turns(START_SECONDS)
        self._transports: dict[str, AsyncTransport] = {}
        #: The queues that the newest process has declared, and all that have not ended yet.
        self._declared: dict[tuple[str, int], ServedQueue] = {}
        self._queues: set[ServedQueue] = set()
        self._assignments: dict[HandlerProcess, list[tuple[ServedQueue, Assignment]]] = {}
        self._proximities: dict[str, Proximity] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._is_stopping = False
        self._signalled_at: float | None = None
        self.log = LogRelay()
        self.failure: TrilogError | None = None
        asyncio.get_running_loop().set_exception_handler(self._on_loop_error)

    def record_signals(self) -> None:
        """Unlike a callback of the loop, this handler runs before the next message is handled."""
        loop = asyncio.get_running_loop()

        def record(*_: object) -> None:
            self._signalled_at = _clock.monotonic()
            loop.call_soon_threadsafe(lambda: self._pass_on_signal(*self._assignments))

        for number in STOP_SIGNALS:
            signal.signal(number, record)

    def _pass_on_signal(self, *processes: HandlerProcess) -> None:
        if self._signalled_at is not None:
            for process in processes:
                process.link.send(("signalled", self._signalled_at))

    def connect(
        self, connection: socket.socket, on_message: Callable[[FromHandlers], None]
    ) -> HandlerProcess:
        """The owner gets every message too, after the supervisor has handled it."""

        def handle(process: HandlerProcess, message: FromHandlers) -> None:
            self._handle(process, message)
            on_message(message)

        return HandlerProcess(connection, handle)

    def _handle(self, process: HandlerProcess, message: FromHandlers) -> None:
        assignments = self._assignments.get(process)
        match message:
            case "start", number, name, _ if assignments:
                queue, assignment = assignments[number]
                queue.ledger.start(assignment, name)
            case "end", number, name, route, fields, run_seconds if assignments:
                queue, assignment = assignments[number]
                queue.ledger.end(assignment, name, route, fields, run_seconds)
            case "late", number, name, fields, cluster if assignments:
                assignments[number][0].ledger.add_late_success(name, fields, cluster)
            case "vacate" | "regain" as kind, number, name if assignments:
                queue, assignment = assignments[number]
                queue.ledger.set_vacated(assignment, name, kind == "vacate")
            case "await_turn", number if assignments:
                assignments[number][1].awaits_turn = True
            case "turn", number if assignments:
                queue, assignment = assignments[number]
                queue.begin_turn(assignment)
            case "resize", number, size if assignments:
                queue, assignment = assignments[number]
                assert assignment.share is not None
                assignment.share.size = size
                queue.wake()
            case "progress", number, name, value if assignments:
                queue, assignment = assignments[number]
                queue.ledger.set_progress(assignment, name, value)
            case "line", number, address, line if assignments:
                assignments[number][0].log_lines.add(address, line)
            case ("pong",):
                process.is_responsive = True
                self.wake(process)
            case ("ask",):
                self._pass_on_signal(process)
                process.link.send(("answer",))
            case ("logged",):
                self.log.confirm(process)
            case "hello", plans:
                self.log.add(process)
                if not process.is_retired:
                    self._attach(process, plans)

    def _attach(self, process: HandlerProcess, plans: list[Plan]) -> None:
        """A process that has imported newer code may declare other queues or settings."""
        earlier, self._declared = self._declared, {}
        occurrences: Counter[str] = Counter()
        shares: dict[int, SlotShare] = {}
        self._assignments[process] = []
        for number, plan in enumerate(plans):
            bare = plan.queue
            declared = bare.name, bare.start, bare.partitions, bare.settings, bare.version
            declaration = repr((_key_of(bare.connection), *declared))
            occurrences[declaration] += 1
            key = declaration, occurrences[declaration]
            queue = self._declared[key] = earlier[key] if key in earlier else self._serve(plan)
            queue.ledger.assignments.append(assignment := Assignment(process, number, plan))
            self._assignments[process].append((queue, assignment))
            if plan.slots is not None:
                first, size = plan.slots
                assignment.share = shares.setdefault(first, SlotShare(size))
                assignment.share.assignments.append(assignment)
            queue.wake()
        if self._options.max_jobs or self._options.max_memory:
            open_in_turns(self._assignments[process])
        self._stop_unused_queues()

    def _serve(self, plan: Plan) -> ServedQueue:
        connection = plan.queue.connection
        if (key := _key_of(connection)) not in self._transports:
            self._transports[key] = AsyncTransport(connection, is_limited=False)
            self._proximities[key] = Proximity(self._transports[key], self._spawn)
        leases = Leases(plan.queue, self._transports[key], self.log.warn)
        on_ready = functools.partial(self._announce, plan)
        proximity = self._proximities[key]
        queue = ServedQueue(leases, self._options, self._turns, proximity, self._spawn, on_ready)
        self._queues.add(queue)
        queue.ended.add_done_callback(lambda _: self._queues.discard(queue))
        return queue

    def _announce(self, plan: Plan) -> None:
        text = f"is ready, with a concurrency of {plan.concurrency}"
        if plan.slots is not None:
            size = plan.slots[1]
            text = f"is ready, with {min(plan.concurrency, size)} of {size} shared slots"
        if self._options.processes > 1:
            text += f" in each of {self._options.processes} processes"
        self.log.write(logging.INFO, f"The worker of {plan.queue.label} {text}")
        if all(queue.is_ready for queue in self._declared.values()):
            for process in self._assignments:
                process.link.send(("ready",))

    def _stop_unused_queues(self) -> None:
        for queue in self._queues.difference(self._declared.values()):
            if not queue.ledger.assignments:
                queue.stop(_clock.monotonic() + LAST_POLL_SECONDS)

    def wake(self, process: HandlerProcess) -> None:
        """Follows a change after which the process may accept jobs again."""
        for queue, _ in self._assignments.get(process, ()):
            queue.wake()

    def started_jobs(self, process: HandlerProcess) -> set[str]:
        """Returns those that have no outcome yet."""
        assignments = self._assignments.get(process, ())
        return {name for _, one in assignments for name in one.open - one.unstarted}

    def fail_job(self, process: HandlerProcess, number: int, name: str, message: str) -> None:
        queue, assignment = self._assignments[process][number]
        queue.ledger.fail(assignment, name, message)

    def detach(self, process: HandlerProcess, crash: str | None = None) -> None:
        """Releases the jobs of a process. The text of a `crash` fails those that had started."""
        process.is_retired = True
        for queue, assignment in self._assignments.pop(process, ()):
            queue.ledger.remove(assignment, crash)
        self._stop_unused_queues()

    def stop(self, abandon_polls_at: float) -> None:
        """Takes no more jobs. The owner also retires all processes."""
        if self._queues and not self._is_stopping:
            self.log.write(logging.INFO, "The worker is stopping")
        self._is_stopping = True
        for queue in self._queues:
            queue.stop(abandon_polls_at)

    async def finish(self) -> None:
        """Reports the last outcomes, once the worker has stopped and all processes are detached."""
        if self._queues:
            await asyncio.wait([queue.polling for queue in self._queues])
        if self._queues:
            await asyncio.wait([queue.ended for queue in self._queues], timeout=FLUSH_SECONDS)
        if any(queue.ledger.reports.pending for queue in self._queues):
            reason = "the cluster is unavailable. Their jobs will run again"
            self.fail(TrilogError("unavailable", f"Cannot report the last outcomes: {reason}"))
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        for transport in self._transports.values():
            await transport.close()

    def fail(self, error: BaseException) -> None:
        if not isinstance(error, TrilogError):
            details = "".join(traceback.format_exception(error))
            error = TrilogError("internal", f"Cannot supervise the worker: {details}")
        if self.failure is None:
            self.failure = error
            self._on_failure(error)

    def _spawn(self, coroutine: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = asyncio.create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._after_task)
        return task

    def _after_task(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (error := task.exception()):
            self.fail(error)

    def _on_loop_error(self, loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        """After a failed callback, the supervisor could hold the leases of its jobs for ever."""
        if "handle" in context and "exception" in context:
            self.fail(context["exception"])
        else:
            loop.default_exception_handler(context)


def _key_of(connection: Connection) -> str:
    return repr((connection.urls, connection.headers, connection.tls_ca))
