"""Decides to which step or attempt a message belongs, and so when it is sent."""

import contextlib
import json
import math
from collections.abc import Iterator, Mapping
from contextvars import ContextVar, Token
from typing import Literal

from .._definition import Definition
from .._errors import TrilogError, invalid
from .._json import dumps
from .._options import Fields, SendOptions, message_of

MAX_MESSAGES = 1_000
MAX_MESSAGE_BYTES = 256 * 1024
#: With the value `key`, it asks the server for an idempotency key that outlasts a restore.
SENT_HEADER = "trilog-sent"


def recipient_of(destination: object) -> Definition | None:
    """Returns the declaration of a queue or an event. A subscription takes no messages."""
    definition = getattr(destination, "_definition", None)
    return definition if isinstance(definition, Definition) and not definition.event else None


def encoded(
    topic: object, value: object, options: SendOptions, *, has_stable_key: bool
) -> tuple[Fields, int]:
    """Returns a message of the API, and a lower bound for the size that the server counts."""
    if not isinstance(topic, str):
        reason = (
            "its destination must be a queue, an event or the name of a topic. Pass the result "
            "of client.queue or client.event as the first argument"
        )
        raise invalid("send the message", reason)
    body = value if isinstance(value, str | bytes) else dumps(value, "send the message")
    message = {"topic": topic, **message_of(body, options, SendOptions)}
    # Invalid headers are left for the server to refuse.
    if has_stable_key and isinstance(headers := message.get("headers", {}), Mapping):
        message["headers"] = {**headers, SENT_HEADER: "key"}
    message = json.loads(dumps(message, "send the message"))
    try:
        # A server would refuse the whole report, with the outcomes of other jobs.
        json.dumps(message, ensure_ascii=False).encode()
    except UnicodeEncodeError as error:
        raise invalid("send the message", str(error)) from error
    return message, len(body)


def require_json(queue: str, value: object) -> None:
    """A job of a declared queue would die of any other value."""
    if isinstance(value, str | bytes) and value:
        try:
            json.loads(value)
        except ValueError, RecursionError:
            reason = (
                "its value is not JSON. Pass the queue object to send instead of the queue's name, "
                "so that the value is encoded as JSON"
            )
            raise invalid(f"send a job to queue {queue}", reason) from None


class MessageList:
    """Messages that are stored together, so that one request must carry them."""

    def __init__(self) -> None:
        self.messages: list[Fields] = []
        self._sizes: list[int] = []
        self._size = 0

    def add(self, message: Fields, size: int) -> None:
        if len(self.messages) == MAX_MESSAGES or self._size + size > MAX_MESSAGE_BYTES:
            limit = f"the limit is {MAX_MESSAGES:,} messages and 256 KiB"
            reason = f"{limit}. Send some in each of several steps or saves"
            raise TrilogError("message_too_large", f"Cannot send the messages of the job: {reason}")
        self.messages.append(message)
        self._sizes.append(size)
        self._size += size

    def add_all(self, other: MessageList) -> None:
        for message, size in zip(other.messages, other._sizes, strict=True):
            self.add(message, size)

    def take(self, start: int) -> MessageList:
        """Removes the messages from this position on, and returns them."""
        taken = MessageList()
        taken.messages, taken._sizes = self.messages[start:], self._sizes[start:]
        end = start + len(taken.messages)
        del self.messages[start:end], self._sizes[start:end]
        taken._size = sum(taken._sizes)
        self._size -= taken._size
        return taken


class Scope(MessageList):
    """The messages of one step, or of the attempt outside its steps."""

    def __init__(self, owner: Scopes, step_name: str | None, outer: Scope | None = None) -> None:
        super().__init__()
        self.owner = owner
        self.step_name = step_name
        self._outer = outer
        self.state: Literal["open", "returned", "raised"] = "open"
        #: The messages of `send_at_end`, by their parameters in the API.
        self.at_end: dict[str, MessageList] = {}
        #: Whether the try has ended, although the task of its function may still be running.
        self.is_cut_off = False
        #: Whether a save has ended the step halfway, because the run is draining.
        self.has_yielded = False
        #: Whether it has had a message since the last `drop`, even one that a save has taken.
        self.has_sent = False
        #: For each cursor that its code has read, the number of messages before the first read.
        self.reads: dict[str, int] = {}

    def add(self, message: Fields, size: int) -> None:
        super().add(message, size)
        self.has_sent = True

    def take(self, start: int) -> MessageList:
        self.reads = {cursor: min(count, start) for cursor, count in self.reads.items()}
        return super().take(start)

    def drop(self) -> MessageList:
        """Forgets its messages, because they have been sent or are about to be."""
        self.has_sent = False
        return self.take(0)

    def position_after_read(self, cursor: str) -> float:
        """Returns the position of the first message whose code a cursor lets a later run skip."""
        outside = math.inf if self._outer is None else self._outer.position_after_read(cursor)
        return self.reads.get(cursor, 0 if outside < math.inf else math.inf)


#: The scope whose code is running. Steps run in parallel, so an attribute could not tell.
_context: ContextVar[Scope | None] = ContextVar("trilog_scope", default=None)


class Scopes:
    def __init__(self) -> None:
        self.attempt = Scope(self, None)
        #: The steps whose messages are neither stored nor discarded yet.
        self._unstored: list[Scope] = []
        self.has_handler_begun = False
        self._is_job_done = False

    @property
    def caller(self) -> Scope | None:
        """The scope of the calling code, or None if it is unknown.

        A pool or a limiter runs a task without a context, or in that of an earlier task.
        """
        scope = _context.get()
        return scope if scope and scope.owner is self and scope.state == "open" else None

    @property
    def cut_off_caller(self) -> Scope | None:
        """The step whose function makes this call after its timeout."""
        scope = _context.get()
        return scope if scope and scope.owner is self and scope.is_cut_off else None

    @property
    def is_called_outside_steps(self) -> bool:
        """A caller without a context counts as inside if any step is running."""
        return self.caller is self.attempt or not self.open_steps()

    @property
    def is_called_by_step(self) -> bool:
        return self.caller not in (None, self.attempt)

    @contextlib.contextmanager
    def in_handler(self) -> Iterator[None]:
        self.has_handler_begun = True
        token = _context.set(self.attempt)
        try:
            yield
        finally:
            _reset(token)

    @contextlib.contextmanager
    def in_step(self, name: str) -> Iterator[Scope]:
        """Encloses the function of a step and the storing of its value."""
        scope = Scope(self, name, self.caller)
        self._unstored.append(scope)
        token = _context.set(scope)
        try:
            yield scope
        except BaseException:
            scope.state = "raised"
            raise
        finally:
            self._unstored.remove(scope)
            _reset(token)

    def implied(self) -> Scope:
        """Returns the scope that `job.send` means, unless that is ambiguous."""
        if caller := self.caller or self.cut_off_caller:
            return caller
        steps = self.open_steps()
        if len(steps) < 2:
            return steps[0] if steps else self.attempt
        reason = (
            f"job.send was called through a pool, a limiter or a callback while steps "
            f"{steps[0].step_name!r} and {steps[1].step_name!r} were running. "
            "Use step.send, of the argument that a step's function receives"
        )
        raise invalid("tell which step sends a message", reason)

    def add(self, scope: Scope, message: Fields, size: int, at_end: str | None = None) -> None:
        """`at_end` is the parameter of a message that waits for the end of the job."""
        # The messages of a step that has lost a race are discarded with its value.
        if self._is_job_done and scope is self.attempt:
            reason = (
                "the job has already completed. Wait for the code that sends the message before "
                "the handler returns"
            )
            raise TrilogError("fenced", f"Cannot send a message to {message['topic']!r}: {reason}")
        if scope.state == "returned":
            reason = "its function has returned already. Wait for the code that sends the message"
            raise invalid(f"send a message in step {scope.step_name!r}", reason)
        if at_end is not None:
            scope.at_end.setdefault(at_end, MessageList()).add(message, size)
        else:
            scope.add(message, size)

    def _candidates(self) -> list[Scope]:
        """Returns the scopes to which the calling code may belong."""
        caller = self.caller
        return [caller] if caller else self.open_steps() or [self.attempt]

    def note_read(self, cursor: str) -> None:
        for scope in self._candidates():
            scope.reads.setdefault(cursor, len(scope.messages))

    def sender_before_save(self, cursor: str) -> Scope | None:
        """Returns the caller's scope if it has sent messages since it first read the cursor."""
        readers = [one for one in self._candidates() if one.position_after_read(cursor) < math.inf]
        if not any(one.position_after_read(cursor) < len(one.messages) for one in readers):
            return None
        if len(readers) == 1:
            return readers[0]
        reason = (
            "it was called through a pool, a limiter or a callback while several steps were "
            "running, so its messages are unknown. Pass them to job.save, in its option messages"
        )
        raise invalid(f"save cursor {cursor!r}", reason)

    def complete(self) -> None:
        """Is called when the attempt is about to complete its job."""
        self._is_job_done = True

    def open_steps(self) -> list[Scope]:
        # Other threads may change the list meanwhile.
        return [scope for scope in self._unstored.copy() if scope.state == "open"]


def _reset(token: Token[Scope | None]) -> None:
    # The collector may close a coroutine in another context.
    with contextlib.suppress(ValueError):
        _context.reset(token)
