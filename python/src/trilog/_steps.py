"""Matches the steps and waits of an attempt with the stored ones, and collects its messages."""

import contextlib
import hashlib
import itertools
import json
import math
import time
import unicodedata
from collections.abc import Iterable, Iterator, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from ._attempt import Attempt
from ._errors import PermanentError, Suspended, TrilogError, invalid
from ._json import convert, dumps
from ._options import Duration, Fields, SendOptions, message_of, seconds_of
from ._records import Child, ChildOutcome, Signal, Step
from ._requests import Operation, Request, is_outage

MAX_NAME_BYTES = 128
MAX_MESSAGES = 1_000
MAX_MESSAGE_BYTES = 256 * 1024


def step_key(job_key: str, name: str) -> str:
    """Applications store these keys, and TypeScript derives the same, so it must never change."""
    return hashlib.sha256(f"{job_key}\n{name}".encode()).hexdigest()[:32]


@dataclass
class Scope:
    """The messages of one step, or of the attempt outside its steps."""

    owner: "Steps"
    started_at: float = field(default_factory=time.monotonic)
    messages: list[Fields] = field(default_factory=list)
    size: int = 0
    is_open: bool = True


#: The step whose function is running. Steps run in parallel, so an attribute could not tell.
_running_step: ContextVar[Scope | None] = ContextVar("trilog_step", default=None)


@dataclass(frozen=True)
class Wait:
    name: str
    kind: str
    fields: Fields
    children: Sequence[Child[Any]] = ()


def sleep(name: str, duration: Duration) -> Wait:
    return Wait(name, "sleep", {"seconds": seconds_of("duration", duration)})


def sleep_until(name: str, moment: datetime) -> Wait:
    if not isinstance(moment, datetime) or moment.utcoffset() is None:
        raise invalid(f"begin wait {name!r}", "its time is not a datetime with a time zone")
    return Wait(name, "sleep", {"until_ms": max(0, math.ceil(moment.timestamp() * 1000))})


def wait_for(name: str, signals: Iterable[str] | None, timeout: Duration | None) -> Wait:
    if isinstance(signals, str):
        raise invalid(f"begin wait {name!r}", "its signals are not a list of names")
    limit = {} if timeout is None else {"seconds": seconds_of("timeout", timeout)}
    return Wait(name, "signal", {"signals": [name] if signals is None else list(signals), **limit})


def children(name: str, given: Iterable[Child[Any]], timeout: Duration | None) -> Wait:
    listed = list(given)
    if not all(isinstance(child, Child) for child in listed):
        reason = "pass a list of the values that queue.child returns"
        raise invalid(f"create the children of {name!r}", reason)
    limit = {} if timeout is None else {"seconds": seconds_of("timeout", timeout)}
    fields = {"children": [child._message for child in listed], **limit}
    return Wait(name, "children", fields, listed)


def signal_of(answer: Fields | None) -> Signal | None:
    return None if answer is None else Signal(answer["name"], answer.get("value"))


def outcomes_of(wait: Wait, answer: list[Fields]) -> list[ChildOutcome[Any]]:
    outcomes = []
    for at, child in enumerate(answer):
        result, omitted = child.get("result"), child.get("omitted", False)
        if child["state"] == "done" and not omitted:
            # A deployment may have changed the list since the children were created.
            topic = child["address"].partition("/")[0]
            listed = itertools.chain(wait.children[at : at + 1], wait.children)
            output = next((one._queue.output for one in listed if one._queue.name == topic), None)
            result = convert(output, result, "use the result of a child")
        outcome = ChildOutcome(
            child["address"], child["state"], result, child.get("error"), omitted
        )
        outcomes.append(outcome)
    return outcomes


class Steps:
    def __init__(self, attempt: Attempt) -> None:
        self._attempt = attempt
        self._ended: dict[str, Fields] = {step["name"]: step for step in attempt.job["steps"]}
        self._used_names: set[str] = set()
        self._wait_name: str | None = None
        self._save_numbers = itertools.count(1)
        #: For each cursor, the number of the call whose value is stored.
        self._stored_saves: dict[str, int] = {}
        #: The messages to send if this attempt completes the job.
        self.scope = Scope(self)

    def claim(self, action: str, name: str, kind: str) -> Fields | None:
        """Reserves a name, and returns its step if that has ended. Only a cursor's may repeat."""
        is_text = isinstance(name, str) and not any(
            unicodedata.category(character) in ("Cc", "Cs") for character in name
        )
        if not is_text or not 1 <= len(name.encode()) <= MAX_NAME_BYTES:
            reason = (
                f"a name must be text of 1 to {MAX_NAME_BYTES} bytes without control characters"
            )
            raise invalid(action, reason)
        ended = self._ended.get(name)
        if ended is not None and ended["kind"] != kind:
            reason = "the job has stored this name for another kind of step. Choose a new name"
            raise invalid(f"{action} {name!r}", reason)
        if name in self._used_names:
            reason = "the handler has used this name already. In a loop, add the item to the name"
            raise invalid(f"{action} {name!r}", reason)
        if kind != "cursor":
            self._used_names.add(name)
        return ended

    @contextlib.contextmanager
    def running(self, name: str) -> Iterator[tuple[Step, Scope]]:
        """Encloses the function of a step and the storing of its value."""
        scope, trace = Scope(self), self._attempt.trace
        token = _running_step.set(scope)
        try:
            self._attempt.require_running()
            with contextlib.nullcontext() if trace is None else trace.step(name):
                yield Step(name, step_key(self._attempt.job["idempotency_key"], name)), scope
        except BaseException:
            self._used_names.discard(name)
            raise
        finally:
            scope.is_open = False
            _running_step.reset(token)

    def store_step(self, name: str, value: object, scope: Scope, kind: Any) -> Operation[Any]:
        """Returns the stored value, which is an earlier one if the step was stored before."""
        scope.is_open = False
        fields = {
            **self._storable(value, f"store the value of step {name!r}", kind),
            "run_seconds": round(time.monotonic() - scope.started_at, 3),
            "messages": self.with_contexts(scope.messages),
        }
        return (yield from self._store("step", name, fields))["value"]

    def save(self, name: str, value: object) -> Operation[None]:
        """Copies the value at once. The caller runs one of these operations at a time."""
        self.claim("save cursor", name, "cursor")
        fields = self._storable(value, f"store the value of cursor {name!r}")
        return self._save(name, fields, next(self._save_numbers))

    def _save(self, name: str, fields: Fields, number: int) -> Operation[None]:
        # Threads do not get a lock in the order in which they have asked for it.
        if number > self._stored_saves.get(name, 0):
            yield from self._store("save", name, {**fields, "sequence": number})
            self._stored_saves[name] = number
            self._ended[name] = {"kind": "cursor", **fields}

    @contextlib.contextmanager
    def waiting(self, wait: Wait) -> Iterator[Fields | None]:
        """Encloses a wait, and gives its step if that has ended."""
        action = f"begin wait {wait.name!r}"
        if self.enclosing_step() is not None:
            raise invalid(action, "a step cannot wait. Move the wait out of the step")
        if self._wait_name is not None:
            raise invalid(action, f"the job is already in wait {self._wait_name!r}")
        ended = self.claim("begin wait", wait.name, wait.kind)
        self._wait_name = wait.name
        try:
            yield ended
        except BaseException:
            self._used_names.discard(wait.name)
            raise
        finally:
            self._wait_name = None

    def require_no_wait(self) -> None:
        """A job that was completed during a wait would silently skip it."""
        if self._wait_name is not None:
            reason = f"its handler returned during wait {self._wait_name!r}. Await every wait"
            raise invalid("finish the job", reason)

    def store_wait(self, wait: Wait) -> Operation[Any]:
        """Returns the answer of a wait, or suspends the job."""
        try:
            return (yield from self._store_wait(wait))
        except TrilogError as error:
            if not wait.children or error.code not in ("no_such_topic", "no_such_group"):
                raise
        # Like `add`, the call creates a queue again if it has been deleted.
        for child in wait.children:
            child._queue.is_created = False
        return (yield from self._store_wait(wait))

    def _store_wait(self, wait: Wait) -> Operation[Any]:
        for child in wait.children:
            yield from self._attempt.prepare_child(child._queue)
        fields = wait.fields
        if wait.children:
            created = self.with_contexts(list(map(self._created, fields["children"])))
            fields = {**fields, "children": created}
        self._attempt.is_waiting = True
        try:
            response = yield from self._store("wait", wait.name, fields)
            if response["suspended"]:
                self._attempt.end(None, {}, Suspended())
                raise Suspended
        finally:
            self._attempt.is_waiting = False
        self._attempt.require_running()
        return response["value"]

    def send(self, topic: str, value: object, options: SendOptions) -> None:
        scope = self.enclosing_step() or self.scope
        body = value if isinstance(value, str | bytes) else dumps(value, "send the message")
        message = {"topic": topic, **message_of(body, options, SendOptions)}
        # The server counts the exact size. This bound keeps the request within its limit.
        size = scope.size + len(body)
        if len(scope.messages) == MAX_MESSAGES or size > MAX_MESSAGE_BYTES:
            reason = (
                f"the limit is {MAX_MESSAGES:,} and 256 KiB. Send some in each of several steps"
            )
            raise TrilogError("message_too_large", f"Cannot send the messages of the job: {reason}")
        scope.messages.append(self._created(json.loads(dumps(message, "send the message"))))
        scope.size = size

    def with_contexts(self, messages: list[Fields]) -> list[Fields]:
        trace = self._attempt.trace
        return messages if trace is None else trace.with_contexts(messages)

    def _created(self, message: Fields) -> Fields:
        trace = self._attempt.trace
        return message if trace is None else trace.create(message)

    def enclosing_step(self) -> Scope | None:
        """A task that a step has left behind keeps the step's context, even in another job."""
        scope = _running_step.get()
        return scope if scope is not None and scope.owner is self and scope.is_open else None

    def _storable(self, value: object, action: str, kind: Any = None) -> Fields:
        """A retry would return the same value, so a bad one makes the job dead."""
        try:
            return (
                {}
                if value is None
                else {"value": self._attempt.queue.values.stored(value, kind, action)}
            )
        except TrilogError as error:
            fatal = PermanentError(str(error))
            self._attempt.end("reject", {"error": str(error)}, fatal)
            raise fatal from error

    def _store(self, route: str, name: str, fields: Fields) -> Operation[Fields]:
        """The worker keeps its jobs during an outage, so the request has no timeout."""
        attempt = self._attempt
        attempt.require_running()
        try:
            response = yield Request(
                "POST",
                attempt.queue.work_path(route),
                {"job": attempt.name, "name": name, **fields},
                timeout=math.inf,
                is_obsolete=lambda: attempt.end_reason is not None,
            )
        except TrilogError as error:
            if error.code == "fenced" and route == "wait" and error._follows_lost_response:
                # The lost attempt has probably suspended the job, which has since finished.
                attempt.end(None, {}, Suspended())
            elif error.code == "fenced":
                attempt.abort(None, {}, error, time.monotonic())
            elif error.code == "value_too_large":
                # The job has exceeded a limit of its steps, and is dead already.
                attempt.end("reject", {"error": str(error)}, PermanentError(str(error)))
            if is_outage(error) or error.code in ("fenced", "value_too_large"):
                attempt.require_running()
            raise
        if "attempt" in response:
            attempt.number = response["attempt"]
            attempt.is_last = attempt.number > attempt.terms["retries"]
        return response
