"""The worker that runs inside an application's process, with its supervisor as a child."""

import asyncio
import contextlib
import dataclasses
import logging
import math
import os
import subprocess
import threading
from collections.abc import Callable
from typing import Any

from .. import _timers
from .._errors import TrilogError, invalid
from .._event import BaseEvent, runnable_queues
from .._options import Duration, seconds_of
from .._queue import BaseQueue
from .._shared_slots import SharedSlots
from . import joins
from .channel import Channel
from .host import Host
from .host_loop import guarding_child_tasks
from .interpreter import start_interpreter
from .options import WorkerOptions, default_name, grace_seconds_of
from .own_loop import run_in_own_loop
from .stop_signals import block_stop_signals, stopping_first, unblock_stop_signals
from .threads import HandlerExecutor, in_thread

log = logging.getLogger("trilog")

#: A stopping worker looks at this interval whether its handlers are waiting for its end.
_JOIN_CHECK_SECONDS = 0.1

# A terminal and systemd signal all processes of a worker, but this one must outlast the handlers.
_SUPERVISOR_CODE = """import signal
for name in {"SIGINT", "SIGTERM", "SIGBREAK"}.intersection(dir(signal)):
    signal.signal(getattr(signal, name), signal.SIG_IGN)
if hasattr(signal, "pthread_sigmask"):
    signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGINT, signal.SIGTERM})
from trilog._supervisor.embedded import main
main(setup)"""


class Worker:
    """Runs the handlers of queues, and applies their settings when it starts. It runs only once.

    `concurrency` replaces that of each handler. While jobs are short, up to `prefetch` of each
    queue are fetched ahead. A stop lets running jobs continue for `grace`, which defaults to 30
    seconds, or to 25 in Kubernetes. `name` appears in stored errors, and defaults to the host's
    name and the process id. An event stands for those of its subscriptions that have a handler.

    `slots` is one limit for all queues, as a number or from `client.slots`. It replaces the slots
    of each handler.

    With `abort_when_cut_off`, a job is aborted once its lease runs out without a renewal. That also
    happens during an outage of the whole cluster, and can cost the job an attempt.
    """

    def __init__(
        self,
        *queues: BaseQueue[Any, Any] | BaseEvent[Any],
        concurrency: int | None = None,
        prefetch: int = 1_000,
        grace: Duration | None = None,
        name: str | None = None,
        abort_when_cut_off: bool = False,
        slots: int | SharedSlots | None = None,
    ) -> None:
        shared = slots if isinstance(slots, SharedSlots | None) else SharedSlots(slots)
        self._options = WorkerOptions(
            concurrency,
            prefetch,
            grace_seconds_of(grace),
            name,
            abort_when_cut_off,
            hard_timeout=False,
        )
        chosen = dict.fromkeys(queue for given in queues for queue in runnable_queues(given))
        self._host = Host([queue._definition for queue in chosen], self._options, shared)
        self._has_run = False
        self._on_stop: Callable[[], object] = lambda: None
        #: Is set once all queues exist and have their settings, so that the worker receives jobs.
        self.ready: threading.Event = self._host.ready

    def run(self) -> None:
        """Blocks until the worker has stopped. Raises `TrilogError` if it cannot continue.

        In the main thread, SIGTERM and Ctrl-C first stop the worker gracefully, and then have their
        usual effect. A signal for which you have set a handler is left to that handler.
        """
        with stopping_first(self.stop):
            if self._host.needs_event_loop:
                run_in_own_loop(self._run_in_own_loop())
            else:
                with self._host.signals.observing():
                    self._run(None)

    async def run_async(self) -> None:
        """Like `run`, with `async` handlers in this event loop. Cancelling it stops the worker.

        An error is also logged, because a web server awaits this task only when it shuts down.
        """
        try:
            with guarding_child_tasks(asyncio.get_running_loop()):
                await self._run_in_this_loop()
        except TrilogError as error:
            log.error("The worker has ended, and runs no more jobs. %s", error)
            raise

    def stop(self, grace: Duration | None = None) -> None:
        """Begins to stop, and returns at once. Any thread and any signal handler may call it.

        Jobs that are still running after `grace` return to their queue, and lose no attempt. Nor
        does a job that fails after the process has received SIGINT or SIGTERM.
        """
        self._host.stop(self._host.grace_seconds if grace is None else seconds_of("grace", grace))
        with contextlib.suppress(RuntimeError):  # The application has closed the loop.
            self._on_stop()

    async def _run_in_this_loop(self) -> None:
        loop = asyncio.get_running_loop()
        running = asyncio.wrap_future(in_thread("trilog-worker", lambda: self._run(loop)))
        self._loop_guard = loop.create_task(self._keep_loop_during_stop(running))
        task = asyncio.current_task()
        assert task is not None
        joins.tasks[self._host] = task
        try:
            with self._host.signals.observing():
                await self._await_end(running)
        except asyncio.CancelledError:
            self.stop()
            await self._await_end(running)
            raise
        finally:
            joins.tasks.pop(self._host, None)

    async def _await_end(self, running: asyncio.Future[None]) -> None:
        """Returns early if the last jobs wait for that. The loop's guard then awaits the rest."""
        loop, stopping = running.get_loop(), asyncio.Event()
        self._on_stop = lambda: loop.call_soon_threadsafe(stopping.set)
        running.add_done_callback(lambda _: stopping.set())
        if self._host.abort_at == math.inf:
            await stopping.wait()
        while not running.done():
            if joins.awaits_itself(self._host):
                return
            await _timers.wait(running, _JOIN_CHECK_SECONDS)
        running.result()

    async def _keep_loop_during_stop(self, running: asyncio.Future[None]) -> None:
        """`asyncio.run` ends by cancelling all tasks, and waits for them but not for threads."""
        while not running.done():
            try:
                await asyncio.wait([running])
            except asyncio.CancelledError:
                if self._host.abort_at == math.inf:
                    raise

    async def _run_in_own_loop(self) -> None:
        asyncio.get_running_loop().set_default_executor(HandlerExecutor())
        await self._run_in_this_loop()

    def _run(self, loop: asyncio.AbstractEventLoop | None) -> None:
        if self._has_run:
            raise invalid("run the worker", "it has run already. Create a new one")
        self._has_run = True
        host, plans = self._host, self._host.plans()
        options = dataclasses.replace(self._options, name=self._options.name or default_name())
        block_stop_signals()
        try:
            supervisor = start_interpreter(
                "The supervisor of a trilog worker.",
                _SUPERVISOR_CODE,
                {"parent": os.getpid(), "options": dataclasses.asdict(options)},
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
            )
        finally:
            unblock_stop_signals()
        channel = Channel(supervisor.connection)
        host.connect(channel, plans, loop)
        try:
            host.run_jobs()
        except BaseException:
            # A KeyboardInterrupt releases the jobs at once.
            self.stop(0)
            host.run_jobs()
            raise
        finally:
            host.finish()
            host.await_disconnection()
            has_reported = supervisor.process.wait() == 0
            channel.close()
            host.await_hooks()
            host.close()
        if host.failure is not None:
            raise host.failure
        if not has_reported:
            reason = "the process that renews its leases has died. Those jobs will run again"
            raise TrilogError("unavailable", f"Cannot report the worker's last outcomes: {reason}")
