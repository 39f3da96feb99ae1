"""Starts a server for a test, and controls the jobs on it."""

import contextlib
import os
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Self

from .. import _clock, _redirection
from .._client import Client
from .._errors import TrilogError
from .._event import BaseEvent
from .._http import HttpRequest, Limits, endpoint_of
from .._options import Duration, Fields, seconds_of
from .._queue import AddableQueue, BaseQueue
from .._requests import Request, path_of, request_id
from .._sockets import Sockets
from .._worker.worker import Worker
from ..outbox import Relay
from ..outbox._schema import DEFAULT_TABLE
from ._idleness import activities_of
from ._process import server_process

_WAKE_SIGNAL = "trilog-wake"
_POLL_SECONDS = 0.02
_LOGIN_VARIABLES = ("TRILOG_TLS_CA", "TRILOG_USER", "TRILOG_PASSWORD_FILE", "TRILOG_TOKEN_FILE")


class Server:
    """An empty server on a free port of this machine, for the length of a `with` block.

    Meanwhile every client in this process uses it, whatever address and login it was given, and
    `TRILOG_BOOTSTRAP` names it. `command` is the path of `trilog`, which defaults to
    `TRILOG_BINARY`, then to this environment's `trilog-server`, and then to the PATH. `flags` are
    further flags for `trilog server`.
    """

    #: The address of the server, as `HOST:PORT`.
    address: str
    #: A client of the server.
    client: Client

    def __init__(
        self, *, command: str | os.PathLike[str] | None = None, flags: Sequence[str] = ()
    ) -> None:
        self._command = command
        self._flags = flags
        self._workers: list[Worker] = []
        self._relays: list[Relay] = []

    def __enter__(self) -> Self:
        with contextlib.ExitStack() as stack:
            self.address = stack.enter_context(server_process(self._command, self._flags))
            stack.enter_context(_environment_for(self.address))
            self.client = stack.enter_context(Client(self.address))
            stack.callback(setattr, _redirection, "target", _redirection.target)
            _redirection.target = self.client._transport.connection
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *exception: object) -> None:
        for worker in self._workers:
            worker.stop(0)
        self._stack.close()

    def work(
        self, *queues: BaseQueue[Any, Any] | BaseEvent[Any], concurrency: int | None = None
    ) -> Worker:
        """Starts a worker in a thread, and returns when it is ready. It stops with the server."""
        worker = Worker(*queues, concurrency=concurrency)
        self._workers.append(worker)
        running = self._stack.enter_context(ThreadPoolExecutor(1)).submit(worker.run)
        self._stack.callback(running.result)
        while not worker.ready.wait(_POLL_SECONDS):
            if running.done():
                running.result()
                break
        return worker

    def relay(
        self,
        connect: Callable[[], Any],
        queues: Iterable[AddableQueue[Any, Any] | BaseEvent[Any]],
        *,
        table: str = DEFAULT_TABLE,
    ) -> None:
        """Lets `idle` and `end_delays` move the committed rows of an outbox table to these queues.

        The arguments are those of `Relay`. No row moves between those calls.
        """
        relay = Relay(connect, queues, table=table)
        self._relays.append(relay)
        self._stack.callback(relay.stop)

    def idle(self, *queues: BaseQueue[Any, Any] | str, timeout: Duration = 30) -> None:
        """Waits until no job is ready or running, and everything that jobs have sent has arrived.

        It checks all queues, unless some are given. Delayed, suspended and dead jobs may remain.
        After `timeout` it raises `deadline_exceeded`, and names the queues that are busy.
        """
        deadline = _clock.monotonic() + seconds_of("timeout", timeout)
        self._move_rows()
        while activities := self._activities(queues):
            if _clock.monotonic() >= deadline:
                message = f"Cannot wait until the queues are idle: {', and '.join(activities)}"
                raise TrilogError("deadline_exceeded", message)
            _clock.sleep(_POLL_SECONDS)

    def end_delays(self, *queues: BaseQueue[Any, Any] | str) -> int:
        """Ends the present delays, backoffs and sleeps, and lets other waits time out.

        Returns the number of these jobs. Waits without a deadline continue.
        """
        self._move_rows()
        # All are listed first, or this call could also end the next wait of a woken job.
        waiting = [
            (group["group"], job)
            for group in self._groups(queues)
            for state in ("delayed", "suspended")
            for job in self._jobs(group["group"], state)
            if job["ready_at"] is not None
        ]
        return sum(self._end_delay(group, job) for group, job in waiting)

    def _activities(self, queues: Sequence[BaseQueue[Any, Any] | str]) -> list[str]:
        activities = activities_of(self._metrics(), self._groups(queues), self._metrics())
        # The table is read last, because a job may insert rows just before it ends.
        return activities or (["the outbox table has new rows"] if self._move_rows() else [])

    def _move_rows(self) -> int:
        return sum(relay.flush() for relay in self._relays)

    def _end_delay(self, group: str, job: Fields) -> int:
        address = {"address": job["address"]}
        if job["state"] == "delayed":
            return int(self._send("POST", group, "jobs", "retry", **address)["count"])
        try:
            signal = {**address, **request_id(), "name": _WAKE_SIGNAL}
            return int(self._send("POST", group, "job", "signal", **signal)["stored"])
        except TrilogError as error:
            if error.code != "job_finished":
                raise
            return 0

    def _jobs(self, group: str, state: str) -> Iterator[Fields]:
        query = {"state": state}
        while True:
            page = self._send("GET", group, "jobs", **query)
            yield from page["jobs"]
            if page["next"] is None:
                return
            query["after"] = page["next"]

    def _groups(self, queues: Sequence[BaseQueue[Any, Any] | str]) -> list[Fields]:
        """A misspelt name would otherwise select nothing, and the test would not wait."""
        groups = {group["group"]: group for group in self._send("GET")["groups"]}
        names = [queue if isinstance(queue, str) else queue.name for queue in queues]
        for name in set(names) - groups.keys():
            reason = "the test server does not have it. Add a job or start a worker first"
            raise TrilogError("no_such_group", f"Cannot use queue {name}: {reason}")
        return [groups[name] for name in names or groups]

    def _send(self, method: str, /, *path: str, **fields: object) -> Fields:
        request = Request(method, path_of("groups", *path), fields or None)
        return self.client._transport.send(request)

    def _metrics(self) -> str:
        request = HttpRequest(endpoint_of(f"http://{self.address}"), "GET", "/metrics", {}, None)
        with contextlib.closing(Sockets(None)) as sockets:
            return sockets.exchange(request, Limits(30, 30, 30)).body.decode()


@contextlib.contextmanager
def _environment_for(address: str) -> Iterator[None]:
    """Directs the programs that a test starts to the server too."""
    saved = {name: os.environ.pop(name, None) for name in ("TRILOG_BOOTSTRAP", *_LOGIN_VARIABLES)}
    os.environ["TRILOG_BOOTSTRAP"] = address
    try:
        yield
    finally:
        os.environ.pop("TRILOG_BOOTSTRAP", None)
        os.environ.update({name: text for name, text in saved.items() if text is not None})
