"""Decides to which step or attempt a message belongs, and warns about messages that are lost."""

import contextlib
import functools
import json
import logging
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

log = logging.getLogger("trilog")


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


def warn_unless_json(queue: str, value: object) -> None:
    if isinstance(value, str | bytes) and value:
        try:
            json.loads(value)
        except ValueError, RecursionError:
            _warn_once(queue)


@functools.cache
def _warn_once(queue: str) -> None:
    log.warning(
        "A job has sent queue %s a message that is not JSON, so the new job will fail "
        "permanently. Pass the queue object to send instead of the queue's name, so that the "
        "value is encoded as JSON",
        queue,
    )


class MessageList:
    """Messages that are stored together, so that one request must carry them."""

    def __init__(self) -> None:
        self.messages: list[Fields] = []
        self._size = 0

    def add(self, message: Fields, size: int) -> None:
        if len(self.messages) == MAX_MESSAGES or self._size + size > MAX_MESSAGE_BYTES:
            limit = f"the limit is {MAX_MESSAGES:,} messages and 256 KiB"
            reason = f"{limit}. Send some in each of several steps or saves"
            raise TrilogError("message_too_large", f"Cannot send the messages of the job: {reason}")
        self.messages.append(message)
        self._size += size


class Scope(MessageList):
    """The messages of one step, or of the attempt outside its steps."""

    def __init__(self, owner: Scopes, step_name: str | None) -> None:
        super().__init__()
        self.owner = owner
        self.step_name = step_name
        self.state: Literal["open", "returned", "raised"] = "open"
        #: The messages of `send_at_end`, by their parameters in the API.
        self.at_end: dict[str, MessageList] = {}
        #: Whether the try has ended, although the task of its function may still be running.
        self.is_cut_off = False
        #: Whether a save has ended the step halfway, because the run is draining.
        self.has_yielded = False
        #: The number of messages that were sent after the run had read or saved a cursor.
        self.count_after_cursor = 0
        #: The number of those that a save has followed, so that a later run may skip their code.
        self.count_between_saves = 0


#: The scope whose code is running. Steps run in parallel, so an attribute could not tell.
_context: ContextVar[Scope | None] = ContextVar("trilog_scope", default=None)


class Scopes:
    def __init__(self, job_address: str) -> None:
        self._job_address = job_address
        self.attempt = Scope(self, None)
        #: The steps whose messages are neither stored nor discarded yet.
        self._unstored: list[Scope] = []
        self.has_used_cursor = False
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
        scope = Scope(self, name)
        self._unstored.append(scope)
        token = _context.set(scope)
        try:
            yield scope
        except BaseException:
            scope.state = "raised"
            self._warn_about_discarded([scope])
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
        if self._is_job_done:
            topic = message["topic"]
            self._warn(
                f"has discarded a message to {topic!r}, because the job had already completed. "
                "Wait for the code that sends it before the handler returns"
            )
        elif scope.state == "returned":
            reason = "its function has returned already. Wait for the code that sends the message"
            raise invalid(f"send a message in step {scope.step_name!r}", reason)
        elif at_end is not None:
            scope.at_end.setdefault(at_end, MessageList()).add(message, size)
        else:
            scope.add(message, size)
            scope.count_after_cursor += self.has_used_cursor

    def note_save(self) -> None:
        self.has_used_cursor = True
        caller = self.caller
        for scope in [caller] if caller else [self.attempt, *self.open_steps()]:
            scope.count_between_saves = scope.count_after_cursor

    def discard(self) -> None:
        """Is called when the attempt ends without completing its job."""
        self._warn_about_discarded([self.attempt, *self._unstored])

    def complete(self) -> None:
        """Is called when the attempt is about to complete its job."""
        self._is_job_done = True
        for scope in self.open_steps():
            if scope.messages:
                messages = f"{_counted(len(scope.messages))} of step {scope.step_name!r}"
                self._warn(f"has discarded {messages}, because its handler did not wait for it")

    def open_steps(self) -> list[Scope]:
        # Other threads may change the list meanwhile.
        return [scope for scope in self._unstored.copy() if scope.state == "open"]

    def _warn_about_discarded(self, scopes: list[Scope]) -> None:
        count = sum(scope.count_between_saves for scope in scopes)
        for scope in scopes:
            scope.count_between_saves = 0
        if count:
            self._warn(
                f"has discarded {_counted(count)} that it sent between two calls of job.save. To "
                "store such messages together with the cursor, pass them to job.save, in its "
                "option messages"
            )

    def _warn(self, predicate: str) -> None:
        log.warning("Job %s %s", self._job_address, predicate)


def _reset(token: Token[Scope | None]) -> None:
    # The collector may close a coroutine in another context.
    with contextlib.suppress(ValueError):
        _context.reset(token)


def _counted(count: int) -> str:
    return "1 message" if count == 1 else f"{count:,} messages"
