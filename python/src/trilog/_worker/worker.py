"""The worker, which runs handlers and supervises the process that holds their leases."""

import asyncio
import dataclasses
import functools
import json
import logging
import math
import os
import re
import socket
import subprocess
import sys
import threading
import time
from typing import Any

from .._child_queues import warn_about_child_queues
from .._definition import Definition
from .._errors import TrilogError, invalid
from .._json import dumps
from .._options import Duration, seconds_of
from .._queue import BaseQueue, checked_concurrency
from .._redirection import redirected
from .channel import Channel
from .dispatcher import Dispatcher
from .hooks import Hooks
from .runners import Handler, TaskRunner, ThreadRunner, is_async

log = logging.getLogger("trilog")

_TICK_SECONDS = 0.05
_GRACE_SECONDS = 30
#: Kubernetes kills a container 30 seconds after SIGTERM, and the jobs must be released before that.
_KUBERNETES_GRACE_SECONDS = 25
#: A stop waits this long for the end of its polls, whose responses may have jobs to release.
_LAST_POLL_SECONDS = 3.0
#: After a second signal, it waits only for the round trip to a healthy server.
_ROUND_TRIP_SECONDS = 0.25
#: The hooks get this long for the last failures, even if the time to stop is over.
_LAST_HOOK_SECONDS = 1
#: The client's timeout in the lease process, after which it says that it waits for the cluster.
_SETUP_TIMEOUT = 3
# A terminal and systemd signal all processes of a worker, but this one must outlast the handlers.
_LEASE_PROGRAM = """# The lease process of a trilog worker.
import sys
sys.path[:] = sys.argv[1:]
import signal
signal.signal(signal.SIGINT, signal.SIG_IGN)
signal.signal(signal.SIGTERM, signal.SIG_IGN)
from trilog._worker.lease_process import main
main()
"""


class Worker:
    """Runs the handlers of queues, and applies their settings when it starts. It runs only once.

    `concurrency` replaces that of each handler. While jobs are short, up to `prefetch` of each
    queue are fetched ahead. A stop lets running jobs continue for `grace`, which defaults to 30
    seconds, or to 25 in Kubernetes. `name` appears in stored errors, and defaults to the host's
    name and the process id.
    """

    def __init__(
        self,
        *queues: BaseQueue[Any, Any],
        concurrency: int | None = None,
        prefetch: int = 1_000,
        grace: Duration | None = None,
        name: str | None = None,
    ) -> None:
        if not queues:
            raise invalid("start a worker", "it has no queue")
        if type(prefetch) is not int or prefetch < 0:
            raise invalid("use option prefetch", "it is not a whole number of 0 or more")
        if name is not None and not (isinstance(name, str) and re.fullmatch("[!-~]{1,100}", name)):
            reason = "it must have 1 to 100 printable ASCII characters without spaces"
            raise invalid("use option name", reason)
        self._name = name
        self._queues = [queue._definition for queue in queues]
        self._handlers: list[Handler] = []
        for queue in self._queues:
            if queue.handler is None:
                reason = "it has no handler. Declare one with its decorator `handler`"
                raise invalid(f"start a worker of queue {queue.name}", reason)
            self._handlers.append(queue.handler)
            warn_about_child_queues(queue)
        self._concurrencies = [
            queue.concurrency if concurrency is None else checked_concurrency(concurrency)
            for queue in self._queues
        ]
        self._prefetch = prefetch
        if grace is None:
            is_in_pod = bool(os.environ.get("KUBERNETES_SERVICE_HOST"))
            grace = _KUBERNETES_GRACE_SECONDS if is_in_pod else _GRACE_SECONDS
        self._grace = seconds_of("grace", grace)
        self._abort_at = math.inf
        self._abandon_polls_at = math.inf
        self._failure: TrilogError | None = None
        self._preparing = set(range(len(queues)))
        self._taking = set(range(len(queues)))
        self._has_run = False
        self._is_exiting = False
        self._has_announced_stop = False
        #: Is set once all queues exist and have their settings, so that the worker receives jobs.
        self.ready = threading.Event()

    def run(self) -> None:
        """Blocks until the worker has stopped. Raises `TrilogError` if it cannot continue."""
        hooks = [hook for queue in self._queues for hook in queue.hooks.values()]
        if any(map(is_async, self._handlers)) or any(map(is_async, hooks)):
            asyncio.run(self.run_async())
        else:
            self._run(None)

    async def run_async(self) -> None:
        """Like `run`, with `async` handlers in this event loop. Cancelling it stops the worker."""
        loop = asyncio.get_running_loop()
        running = loop.run_in_executor(None, self._run, loop)
        try:
            await asyncio.shield(running)
        except asyncio.CancelledError:
            self.stop()
            await running
            raise

    def stop(self, grace: Duration | None = None) -> None:
        """Begins to stop, and returns at once. Any thread and any signal handler may call it.

        Jobs that are still running after `grace` return to their queue, and lose no attempt.
        """
        seconds = self._grace if grace is None else seconds_of("grace", grace)
        now = time.monotonic()
        is_urgent = seconds == 0 and self._abort_at < math.inf
        poll_seconds = _ROUND_TRIP_SECONDS if is_urgent else _LAST_POLL_SECONDS
        self._abandon_polls_at = min(self._abandon_polls_at, now + poll_seconds)
        self._abort_at = min(self._abort_at, now + seconds)

    def _run(self, loop: asyncio.AbstractEventLoop | None) -> None:
        if self._has_run:
            raise invalid("run the worker", "it has run already. Create a new one")
        self._has_run = True
        words = [sys.executable, "-c", _LEASE_PROGRAM, *map(str, sys.path)]
        process = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert process.stdin is not None and process.stdout is not None
        channel = Channel(process.stdout, process.stdin)
        self._connect(channel, loop)
        listener = threading.Thread(target=self._listen, args=(channel,), daemon=True)
        listener.start()
        try:
            self._supervise()
        except BaseException:
            # A KeyboardInterrupt releases the jobs at once.
            self.stop(0)
            self._supervise()
            raise
        finally:
            self._is_exiting = True
            for number in self._taking.copy():
                channel.send(number, "abandon_poll")
            channel.send(0, "exit")
            has_reported = process.wait() == 0
            listener.join()
            channel.close()
            self._await_hooks()
            for runner in self._runners:
                runner.close()
        if self._failure is not None:
            raise self._failure
        if not has_reported:
            reason = "the cluster is unavailable. Their jobs will run again"
            raise TrilogError("unavailable", f"Cannot report the last outcomes: {reason}")

    def _await_hooks(self) -> None:
        earliest_end = time.monotonic() + _LAST_HOOK_SECONDS
        while not all(dispatcher.hooks.is_idle for dispatcher in self._dispatchers):
            if time.monotonic() >= max(self._abort_at, earliest_end):
                return log.warning("The worker stops before on_error or on_dead has returned")
            time.sleep(_TICK_SECONDS)

    def _connect(self, channel: Channel, loop: asyncio.AbstractEventLoop | None) -> None:
        self._dispatchers: list[Dispatcher] = []
        self._runners: list[TaskRunner | ThreadRunner] = []
        plans = []
        host = re.sub("[^!-~]", "_", socket.gethostname())[:80]
        options = {"prefetch": self._prefetch, "name": self._name or f"{host}-{os.getpid()}"}
        for number, queue in enumerate(self._queues):
            handler, concurrency = self._handlers[number], self._concurrencies[number]
            tell = functools.partial(channel.send, number)
            dispatcher = Dispatcher(
                queue, concurrency, tell, lambda: self._abort_at < math.inf, Hooks(queue, loop)
            )
            self._dispatchers.append(dispatcher)
            self._runners.append(
                TaskRunner(dispatcher, handler, loop)
                if loop is not None and is_async(handler)
                else ThreadRunner(dispatcher, handler)
            )
            # The lease process must not import the application, not even for an enum's member.
            connection = dataclasses.replace(redirected(queue.connection), timeout=_SETUP_TIMEOUT)
            declared = [queue.name, queue.partitions, queue.settings]
            name, partitions, settings = json.loads(dumps(declared, "start the worker"))
            bare = Definition(connection, name, None, None, partitions, settings)
            plan = {"queue": bare, "concurrency": concurrency, "has_hooks": bool(queue.hooks)}
            plans.append({**plan, **options})
        channel.send(os.getpid(), plans)

    def _listen(self, channel: Channel) -> None:
        try:
            channel.await_greeting()
            self._handle_events(channel)
        finally:
            is_busy = self._taking or not all(one.is_idle for one in self._dispatchers)
            if is_busy and not self._is_exiting:
                reason = "it has lost the process that renews its leases"
                self._fail(TrilogError("internal", f"Cannot continue the worker: {reason}"))
            self._taking.clear()

    def _handle_events(self, channel: Channel) -> None:
        for number, event, *details in channel.receive():
            if event == "jobs":
                self._dispatchers[number].add(*details)
                self._runners[number].start_jobs()
            elif event == "lost":
                self._dispatchers[number].lose(*details)
            elif event == "reported":
                self._dispatchers[number].hooks.after_report(*details)
            elif event == "log":
                log.log(details[0], "%s", details[1])
            elif event == "ready":
                self._announce(number)
            elif event == "drained":
                self._taking.discard(number)
            elif event == "failed":
                self._fail(TrilogError(*details))

    def _announce(self, number: int) -> None:
        name, concurrency = self._queues[number].name, self._concurrencies[number]
        log.info("The worker of queue %s is ready, with a concurrency of %d", name, concurrency)
        self._preparing.discard(number)
        if not self._preparing:
            self.ready.set()

    def _fail(self, error: TrilogError) -> None:
        self._failure = self._failure or error
        self.stop(0)

    def _supervise(self) -> None:
        """Returns once the worker is stopping, waits for no more jobs, and holds none."""
        is_stopping = False
        while True:
            if self._abort_at < math.inf and not is_stopping:
                is_stopping = True
                for dispatcher in self._dispatchers:
                    dispatcher.stop()
                if not self._has_announced_stop:
                    self._has_announced_stop = True
                    log.info("The worker is stopping")
            is_drained = not self._taking or time.monotonic() >= self._abandon_polls_at
            for dispatcher, runner in zip(self._dispatchers, self._runners, strict=True):
                if time.monotonic() >= self._abort_at:
                    dispatcher.abort_all()
                dispatcher.supervise()
                runner.start_jobs()
            if is_stopping and is_drained and all(one.is_idle for one in self._dispatchers):
                return
            time.sleep(_TICK_SECONDS)
