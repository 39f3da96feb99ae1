"""Runs the steps, cursors and waits of one attempt, for both forms of a job.

The caller supplies the order of the calls, which differs between threads and tasks.
"""

import asyncio
import concurrent.futures
import contextlib
import functools
import itertools
import logging
import math
import sys
from collections.abc import Iterable, Iterator
from typing import Any, Literal

from .._attempt import Attempt
from .._clock import monotonic
from .._cluster import ClusterRestoredError
from .._definition import Definition
from .._errors import PermanentError, Suspended, TrilogError, invalid
from .._json import convert
from .._options import Fields, SendOptions
from .._records import NewMessage, Step
from .._requests import Operation, Request, is_outage
from .._verdicts import chain_of, verdict_of
from .failures import Failures
from .messages import MessageList, Scope, Scopes, encoded, recipient_of, warn_unless_json
from .names import Ended, Names, step_key
from .waits import Wait, require_room_for_children

log = logging.getLogger("trilog")

#: How many seconds a run waits for a step whose value its handler no longer needs.
LOSER_PATIENCE = 5.0
#: The same for a step that a timeout seems to have beaten, but which may be needed after all.
SUSPECTED_LOSER_PATIENCE = 30.0
#: A run that has waited this long for a step says so, because the step may hang.
SLOW_STEP_SECONDS = 60.0
#: Before Python 3.11, these are three classes.
_TIMEOUTS = (TimeoutError, asyncio.TimeoutError, concurrent.futures.TimeoutError)


class Steps:
    def __init__(self, attempt: Attempt) -> None:
        self._attempt = attempt
        self.names = Names(attempt.job["steps"])
        self.scopes = Scopes(self._warn)
        #: The queues and events that the handler has passed as objects, by their names.
        self._recipients: dict[str, Definition] = {}
        self._save_numbers = itertools.count(1)
        self._wait_name: str | None = None
        #: The steps that have failed during the present wait, and that have not been repeated.
        self._failed_during_wait: set[str] = set()
        self._phase: Literal["running", "returned", "failed"] = "running"
        #: Whether the run is over, so that it starts and stores nothing more.
        self._is_over = False
        self._failures = Failures()
        #: The first mistake of usage. If a step may have made it, no running step can be trusted.
        self._mistake: TrilogError | None = None
        self._may_mistake_be_in_step = False
        attempt.log.begin_replay(self.names.count, attempt.job.get("in_wait", False))
        attempt.on_interrupted = self.scopes.discard

    @property
    def messages(self) -> list[Fields]:
        """The messages to send if this attempt completes the job."""
        return self._traced(self.scopes.attempt.messages)

    def end_handler(self, error: BaseException | None) -> float:
        """Returns how many seconds the run waits for the steps that are still running."""
        end_reason = self._attempt.end_reason
        self._failures.end_handler()
        if error is None and isinstance(end_reason, Suspended):
            self._warn(
                "is suspended, so the result of its handler has no effect. Let trilog.Suspended "
                "pass. A race cannot end a wait, so give the wait a timeout of its own"
            )
        if error is None and self._wait_name is not None:
            reason = f"its handler returned during wait {self._wait_name!r}. Await every wait"
            self._mistake = self._mistake or invalid("finish the job", reason)
        self._phase = "returned" if error is None and self._mistake is None else "failed"
        if isinstance(error, asyncio.CancelledError) and end_reason is not None:
            # No step can be stored any more, and a task that stayed would look like a hung handler.
            return 0
        has_timed_out = any(isinstance(one, _TIMEOUTS) for one in chain_of(error))
        if has_timed_out and not self._failures.is_from_step(error):
            return SUSPECTED_LOSER_PATIENCE
        return LOSER_PATIENCE if self._phase == "returned" else math.inf

    def warn_about_slow_step(self) -> None:
        for scope in self.scopes.open_steps()[:1] if self._attempt.end_reason is None else ():
            self._warn(
                f"has waited a minute for step {scope.step_name!r}, and cannot be suspended or "
                "fail before that ends. If the step can hang, give its work a timeout"
            )

    def end_run(self, error: BaseException | None) -> None:
        """Raises what fails the attempt. The handler must have nothing left to start."""
        self._is_over = True
        error = self._prevailing(error)
        is_stopped = isinstance(error, asyncio.CancelledError | KeyboardInterrupt | SystemExit)
        if self._mistake is not None and not is_stopped:
            raise self._mistake
        if error is not None:
            try:
                raise error
            finally:
                del error  # Its traceback holds this frame.

    def _prevailing(self, error: BaseException | None) -> BaseException | None:
        hidden = self._failures.take_hidden_by(error)
        return error if hidden is None or self._is_permanent(error) else hidden

    def _is_permanent(self, error: BaseException | None) -> bool:
        return isinstance(error, Exception) and verdict_of(self._attempt, error).route == "reject"

    def prepare_completion(self) -> Operation[None]:
        """Creates the queues and events to which the completion of the job will send messages."""
        return self._prepare_topics(self.scopes.attempt.messages)

    def _prepare_topics(self, messages: list[Fields]) -> Operation[None]:
        for topic in sorted({one["topic"] for one in messages}):
            if recipient := self._recipients.get(topic) or self._attempt.queue.events.get(topic):
                yield from self._attempt.prepare_recipient(recipient)

    @contextlib.contextmanager
    def _checked(self) -> Iterator[None]:
        """Encloses the checks of a call. What they refuse fails the attempt, even if caught."""
        try:
            yield
        except TrilogError as error:
            if error.code == "invalid_argument":
                self._mistake = self._mistake or error
                self._may_mistake_be_in_step |= self.scopes.caller is not self.scopes.attempt
            raise

    def claim_step(self, name: str, run: object) -> Ended | None:
        with self._checked():
            ended = self.names.claim("run step", name, "step")
            if ended is None and not callable(run):
                raise invalid(f"run step {name!r}", "its second argument is not a function")
            return ended

    @contextlib.contextmanager
    def running(self, name: str) -> Iterator["RunningStep"]:
        """Encloses the function of a step and the storing of its value."""
        trace, began = self._attempt.trace, self._failures.begin()
        self._attempt.log.end_replay()
        try:
            self._require_to_start(name)
            self._failed_during_wait.discard(name)
            with (
                self.scopes.in_step(name) as scope,
                contextlib.nullcontext() if trace is None else trace.step(name),
            ):
                yield RunningStep(self, name, scope)
        except BaseException as error:
            self.names.release(name)
            # The error of an inner step matters only if it fails the outer one too.
            matters = not self._is_over and not self.scopes.is_called_by_step
            self._failures.add(error, began, is_permanent=matters and self._is_permanent(error))
            if self._wait_name is not None and isinstance(error, Exception):
                self._failed_during_wait.add(name)
            raise

    def _require_to_start(self, name: str) -> None:
        # A wait also ends `finally` and `with` blocks, whose steps rightly follow it.
        is_unwinding = not isinstance(sys.exc_info()[1], Exception | None)
        if isinstance(self._attempt.end_reason, Suspended) and not is_unwinding:
            self._warn(
                f"was suspended before it called step {name!r}, which now follows the wait. "
                "In a branch beside a wait, wait for nothing but steps"
            )
        if self._mistake is not None:
            raise self._mistake
        self._require_attempt()

    def _require_attempt(self) -> None:
        self._attempt.require_running()
        if self._is_over:
            raise TrilogError("fenced", "Cannot continue the job: its attempt has ended")

    def saved(self, name: str) -> Ended | None:
        self.scopes.has_used_cursor = True
        with self._checked():
            cursor = self.names.claim("read cursor", name, "cursor")
        if cursor is not None:
            self._attempt.log.record_stored_cursor()
        return cursor

    def save(self, name: str, value: object, messages: Iterable[NewMessage]) -> Operation[None]:
        """Copies the value and the messages at once. The caller runs one write at a time."""
        listed = MessageList()
        with self._checked():
            self.names.claim("save cursor", name, "cursor")
            given = list(messages)
            if not all(isinstance(message, NewMessage) for message in given):
                reason = "its messages are not a list of trilog.NewMessage(topic, value)"
                raise invalid(f"save cursor {name!r}", reason)
        for one in given:
            listed.add(*self._message(one._recipient or one.topic, one.value, one.options))
        fields = self._storable(value, f"store the value of cursor {name!r}")
        self._require_to_start(name)
        self._attempt.log.end_replay()
        self.scopes.note_save()
        # An older server refuses even an empty list.
        sent = {"messages": self._traced(listed.messages)} if listed.messages else {}
        return self._save(name, {**fields, **sent})

    def _save(self, name: str, fields: Fields) -> Operation[None]:
        yield from self._store("save", name, {**fields, "sequence": next(self._save_numbers)})
        self.names.set_cursor(name, fields.get("value"))

    def send(
        self, topic: object, value: object, options: SendOptions, scope: Scope | None = None
    ) -> None:
        message, size = self._message(topic, value, options)
        with self._checked():
            self.scopes.add(scope or self.scopes.implied(), message, size)

    def _message(self, topic: object, value: object, options: SendOptions) -> tuple[Fields, int]:
        if recipient := recipient_of(topic):
            # An invalid input depends on data, so it is no mistake of usage.
            topic, value = (
                recipient.name,
                recipient.encode(value, f"send this input to {recipient.name}"),
            )
            self._recipients[recipient.name] = recipient
        elif isinstance(topic, str) and topic in self._attempt.queue.queue_names:
            warn_unless_json(topic, value)
        with self._checked():
            message, size = encoded(topic, value, options, has_stable_key=recipient is not None)
        return self._created(message), size

    def claim_wait(self, wait: Wait) -> Ended | Fields:
        """Returns the step of a wait that has ended, and otherwise the fields of its request."""
        action, is_in_step = f"begin wait {wait.name!r}", self.scopes.is_called_by_step
        try:
            with self._checked():
                ended = self.names.claim("begin wait", wait.name, wait.kind)
                if is_in_step:
                    raise invalid(action, "a step cannot wait. Move the wait out of the step")
                if ended is None and self._wait_name is not None:
                    reason = f"the job is already in wait {self._wait_name!r}. Await one at a time"
                    raise invalid(action, reason)
                return ended or wait.fields()
        except TrilogError as error:
            if is_in_step:
                raise
            # The run ends as at any wait, so that `except Exception` does not undo its steps.
            raise Suspended from error

    @contextlib.contextmanager
    def waiting(self, name: str) -> Iterator[None]:
        """Encloses a wait, from its call until its response."""
        self._wait_name = name
        try:
            yield
        except BaseException:
            self.names.release(name)
            raise
        finally:
            self._wait_name = None
            self._failed_during_wait.clear()

    def store_wait(self, wait: Wait, fields: Fields) -> Operation[Any]:
        """Returns the answer of a wait, or suspends the job."""
        if self._phase != "running" or self._mistake is not None:
            raise Suspended
        require_room_for_children(wait)
        try:
            return (yield from self._store_wait(wait, fields))
        except TrilogError as error:
            if not wait.children or error.code not in ("no_such_topic", "no_such_group"):
                raise
        # Like `add`, the call creates a queue again if it has been deleted.
        for child in wait.children:
            child._queue.is_created = False
        return (yield from self._store_wait(wait, fields))

    def _store_wait(self, wait: Wait, fields: Fields) -> Operation[Any]:
        for child in wait.children:
            yield from self._attempt.prepare_child(child._queue)
        if wait.children:
            created = self._traced(list(map(self._created, fields["children"])))
            fields = {**fields, "children": created}
        self._attempt.is_waiting = True
        try:
            response = yield from self._store("wait", wait.name, fields)
            if response["suspended"]:
                for name in sorted(self._failed_during_wait):
                    failure = f"step {name!r} had failed"
                    self._warn(f"was suspended although {failure}. It runs after the wait")
                self._attempt.end(None, {}, Suspended())
                raise Suspended
        finally:
            self._attempt.is_waiting = False
        self._attempt.require_running()
        self._attempt.log.record_passed_wait()
        return response["value"]

    def _warn(self, predicate: str) -> None:
        log.warning("Job %s %s", self._attempt.job["address"], predicate)

    def _traced(self, messages: list[Fields]) -> list[Fields]:
        trace = self._attempt.trace
        return messages if trace is None else trace.with_contexts(messages)

    def _created(self, message: Fields) -> Fields:
        trace = self._attempt.trace
        return message if trace is None else trace.create(message)

    def _storable(self, value: object, action: str, kind: Any = None) -> Fields:
        """A retry would return the same value, so a bad one makes the job dead."""
        try:
            values = self._attempt.queue.values
            return {} if value is None else {"value": values.stored(value, kind, action)}
        except TrilogError as error:
            advice = ". Store it elsewhere, and keep a reference to it"
            fatal = PermanentError(f"{error}{advice if error.code == 'value_too_large' else ''}")
            self._attempt.end("reject", {"error": str(fatal)}, fatal)
            raise fatal from error

    def _store(self, route: str, name: str, fields: Fields) -> Operation[Fields]:
        """The worker keeps its jobs during an outage, so the request has no timeout."""
        attempt = self._attempt
        yield from self._prepare_topics(fields.get("messages", []))
        if self._mistake is not None and self._may_mistake_be_in_step:
            raise self._mistake
        self._require_attempt()
        try:
            response = yield Request(
                "POST",
                attempt.queue.work_path(route),
                {"job": attempt.name, "name": name, **fields},
                timeout=math.inf,
                is_obsolete=lambda: attempt.end_reason is not None,
                cluster=attempt.terms.get("cluster"),
            )
        except ClusterRestoredError as error:
            attempt.abort(None, {}, error, monotonic())
            attempt.require_running()
            raise
        except TrilogError as error:
            if error.code == "fenced" and route == "wait" and error._follows_lost_response:
                # The lost attempt has probably suspended the job, which has since finished.
                attempt.end(None, {}, Suspended())
            elif error.code == "fenced":
                attempt.abort(None, {}, error, monotonic())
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


class RunningStep:
    """A step from the call of its function until its value is stored."""

    def __init__(self, steps: Steps, name: str, scope: Scope) -> None:
        self._steps = steps
        self._scope = scope
        self._started_at = monotonic()
        key = step_key(steps._attempt.job["idempotency_key"], name)
        #: What the function receives.
        self.argument = Step(name, key, functools.partial(steps.send, scope=scope))

    def store(self, value: object, kind: Any) -> Operation[Fields]:
        """Copies the value at once. The response has an earlier value if one was stored before."""
        steps, name = self._steps, self.argument.name
        self._scope.state = "returned"
        action = f"store the value of step {name!r}"
        stored = steps._storable(value, action, kind)
        # A stored value that its type refuses would fail every retry, without a new call.
        convert(kind, stored.get("value"), action)
        fields = {
            **stored,
            "run_seconds": round(monotonic() - self._started_at, 3),
            "messages": steps._traced(self._scope.messages),
        }
        return steps._store("step", name, fields)
