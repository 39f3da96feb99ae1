"""Runs one server of a submission on its own event loop, and collects its effects."""

import asyncio
import contextlib
import inspect
import json
import math
import traceback
from base64 import b64decode, b64encode
from typing import Any

from course import Command, Message, Snapshot

from .loop import Future, SimulatedLoop
from .simulation import clock
from .submission import MethodError, Submission, stack_of

LONG_TIMER = 9.999
"""No scenario waits ten seconds for a timer. The margin allows for rounding."""

WAIT_KINDS = {
    "acquire": "lock",
    "call": "call",
    "sleep": "sleep",
}
"""The kinds of waits in ../../guest.ts, by the name of the innermost function of a task."""


def encode(message: object, role: str) -> bytes:
    if not isinstance(message, dict):
        raise TypeError(f"{role} must be a dict, not {type(message).__name__}")
    return json.dumps(message, separators=(",", ":")).encode()


class Peer:
    def __init__(self, server: Server, number: int) -> None:
        self.server = server
        self.number = number

    def __hash__(self) -> int:
        return self.number

    async def call(self, request: Message) -> Message | None:
        data = encode(request, "a request")
        result = self.server.loop.create_future()
        self.server.open_calls[result.number] = result
        self.server.emit("request", data, number=result.number, peer=self.number)
        response: Message | None = await result
        return response


class Persister:
    def __init__(self, server: Server, state: bytes, snapshot: str) -> None:
        self.server = server
        self.state = state
        self.snapshot = snapshot

    def read_state(self) -> bytes:
        return self.state

    def read_snapshot(self) -> str:
        return self.snapshot

    def save(self, state: bytes, snapshot: str | None = None) -> None:
        if not isinstance(state, bytes) or not isinstance(snapshot, str | None):
            raise TypeError("save takes the state as bytes, and the snapshot as a str")
        self.state = state
        self.snapshot = self.snapshot if snapshot is None else snapshot
        self.server.emit("save", state, snapshot=b64encode(self.snapshot.encode()).decode())


class Server:
    def __init__(self, submission: Submission, wall_offset: float) -> None:
        self.submission = submission
        self.wall_offset = wall_offset
        self.raft_class = submission.load()
        self.modules = submission.modules
        self.raft: Any = None
        self.loop = SimulatedLoop()
        self.loop.on_timer = self.check_timer
        self.open_calls: dict[int, Future] = {}
        self.effects: list[dict[str, Any]] = []

    def step(self, event: dict[str, Any]) -> dict[str, Any]:
        self.enter(event["nowMs"] / 1000)
        self.effects = []
        if event["kind"] != "tick":
            self.loop.call_soon(self.deliver, event)
        sleep = self.loop.run_until_idle(self.report_state)
        sleep_ms = None if sleep == math.inf else math.ceil(sleep * 1e6 - 0.01) / 1000
        return {"effects": self.effects, "sleepMs": sleep_ms}

    def check_timer(self, delay: float) -> None:
        if not LONG_TIMER < delay < math.inf:
            return
        stack = reversed(list(traceback.walk_stack(inspect.currentframe())))
        for frame in self.submission.frames(stack)[:1]:
            text = (
                f"a timer at {frame['file']}:{frame['line']} lasts 10 s or more: "
                "asyncio counts time in seconds, so 100 ms is 0.1"
            )
            self.emit("warning", text.encode())

    def may_read(self, now: float) -> bool:
        """Ask without running any task, because the scenario is in the middle of a check."""
        self.enter(now)
        asyncio._set_running_loop(self.loop)
        try:
            return bool(self.call("may_read"))
        finally:
            asyncio._set_running_loop(None)

    def waits(self) -> list[dict[str, Any]]:
        stacks = [list(stack_of(task)) for task in self.loop.tasks]
        return [
            {
                "kind": WAIT_KINDS.get(stack[-1].f_code.co_name, "signal"),
                "frames": frames,
            }
            for stack in stacks
            if (frames := self.submission.frames((frame, frame.f_lineno) for frame in stack))
        ]

    def stop(self) -> None:
        """End the tasks now, because the garbage collector would run their cleanup at any time."""
        self.enter(self.loop.now)
        for task in list(self.loop.tasks):
            # The server has crashed, so nothing that its cleanup does or raises has any effect.
            with contextlib.suppress(Exception, asyncio.CancelledError):
                if (coroutine := task.get_coro()) is not None:
                    coroutine.close()
        self.loop.close()

    def enter(self, now: float) -> None:
        self.submission.activate(self.modules)
        self.loop.now = clock.now = now
        clock.wall_offset = self.wall_offset
        clock.reads = 0

    def emit(self, kind: str, data: bytes = b"", **fields: object) -> None:
        self.effects.append({"kind": kind, "data": b64encode(data).decode(), **fields})

    def deliver(self, event: dict[str, Any]) -> None:
        kind, number, data = event["kind"], event.get("number", 0), b64decode(event["data"])
        if kind == "make":
            peers = [Peer(self, peer) for peer in range(event["servers"])]
            persister = Persister(self, data, b64decode(event["snapshot"]).decode())
            self.raft = self.raft_class(peers, number, persister, self.apply, event["lease"])
        elif kind == "request":
            self.loop.create_task(self.respond(number, json.loads(data)))
        elif kind == "start":
            index, term, is_leader = self.call_for_tuple("start", 3, data.decode())
            self.emit("started", number=int(index), term=int(term), isLeader=bool(is_leader))
        elif kind == "snapshot":
            self.call("snapshot", number, data.decode())
        elif not (result := self.open_calls.pop(number)).cancelled():
            result.set_result(json.loads(data) if kind == "response" else None)

    async def respond(self, number: int, request: Message) -> None:
        response = self.raft.handle(request)
        if inspect.isawaitable(response):
            response = await response
        try:
            self.emit("response", encode(response, "a response"), number=number)
        except TypeError as error:
            raise MethodError(self.raft.handle, f"handle returned no message: {error}") from error

    def report_state(self) -> None:
        if self.raft is not None and not self.loop.errors:
            term, is_leader = self.call_for_tuple("get_state", 2)
            self.emit("state", term=int(term), isLeader=bool(is_leader))

    def apply(self, message: Command | Snapshot) -> None:
        if not isinstance(message, Command | Snapshot):
            raise TypeError(f"apply takes a Command or a Snapshot, not {type(message).__name__}")
        if isinstance(message, Snapshot):
            kind, text = "snapshot", message.snapshot
        else:
            kind, text = "command", message.command or ""
        if not isinstance(text, str):
            raise TypeError(
                f"the applied {kind} must be the str that the service gave to the server, "
                f"not {type(text).__name__}"
            )
        self.emit(kind, text.encode(), number=int(message.index), term=int(message.term))

    def call(self, method: str, *args: object) -> Any:
        function = getattr(self.raft, method)
        if inspect.iscoroutinefunction(function):
            raise MethodError(function, f"{method} must return at once, so it cannot be async")
        return function(*args)

    def call_for_tuple(self, method: str, length: int, *args: object) -> Any:
        result = self.call(method, *args)
        if not isinstance(result, tuple) or len(result) != length:
            message = f"{method} returned {result!r:.100}, but must return {length} values"
            raise MethodError(getattr(self.raft, method), message)
        return result
