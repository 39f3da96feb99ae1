"""Takes a wait or a restart from its call to its answer, or to the end of the delivery."""

import asyncio
import contextlib
import json
from collections.abc import Iterator
from typing import Any, NoReturn

from .._attempt import Attempt
from .._errors import ChildError, Suspended, TrilogError, invalid
from .._options import Fields
from .._requests import Operation
from .branches import watch_branch, watch_races
from .names import Ended, other_kind_error
from .steps import OpenWait, Steps
from .task_groups import failing_groups
from .waits import Wait, require_room_for_children
from .writes import storable

#: Until it is sent, a restart counts as the open wait with this name.
RESTART = "restart"


class WaitCalls:
    def __init__(self, attempt: Attempt, steps: Steps) -> None:
        self._attempt, self._steps = attempt, steps

    def claim(self, wait: Wait) -> Ended | Fields:
        """Returns the step of a wait that has ended, and otherwise the fields of its request."""
        action, is_in_step = f"begin wait {wait.name!r}", self._steps.scopes.is_called_by_step
        with self._checked():
            ended = self._steps.names.claim("begin wait", wait.name, wait.kind)
            if is_in_step:
                raise invalid(action, "a step cannot wait. Move the wait out of the step")
            if self._attempt.match.open_waits.get(wait.name, wait.kind) != wait.kind:
                raise other_kind_error("begin wait", wait.name)
            if ended is not None:
                return ended
            if (other := self._steps.open_wait) is not None and not other.is_unneeded:
                reason = f"the job is already in wait {other.name!r}. Await one at a time"
                raise invalid(action, reason)
            self._steps.check_transaction(action)
            self._steps.require_checked_children()
            fields = wait.fields()
        self._steps.uncalled.note_call(wait.name)
        return fields

    def refuses_signal(self, wait: Wait, ended: Ended) -> bool:
        """A handler would take a signal that it does not know for one that it does."""
        if not self._steps.version.is_strict or ended.kind != "signal" or ended.value is None:
            return False
        with self._checked():
            signal, accepted = ended.value["name"], wait.fields()["signals"]
        uncalled = self._steps.uncalled
        return signal not in accepted and uncalled.note_unaccepted_signal(wait.name, signal)

    def claim_restart(self, state: object) -> Any:
        """Returns the state in JSON's types, once it has been checked like an input."""
        action, is_in_step = "restart the job", self._steps.scopes.is_called_by_step
        with self._checked():
            if is_in_step:
                raise invalid(action, "a step cannot do that. Move the call out of the step")
            if (other := self._steps.open_wait) is not None and not other.is_unneeded:
                raise invalid(action, f"it is in wait {other.name!r}. Await that wait first")
            self._steps.require_checked_children()
            self._steps.check_transaction(action)
        with self._steps.retrying_errors():
            plain = json.loads(self._attempt.queue.encode(state, f"{action} with this state"))
            return storable(self._attempt, plain, "store the state of the restart").get("value")

    @contextlib.contextmanager
    def _checked(self) -> Iterator[None]:
        self._steps.require_timely_call()
        is_in_step = self._steps.scopes.is_called_by_step
        try:
            with self._steps.checked():
                yield
        except (TrilogError, ChildError) as error:
            if is_in_step:
                raise
            # The run ends as at any wait, so that `except Exception` does not undo its steps.
            raise Suspended from error

    @contextlib.contextmanager
    def waiting(self, name: str) -> Iterator[None]:
        """Encloses a wait, from its call until its response."""
        self._steps.note_wait(name)
        self._steps.go_on(name)
        wait = self._steps.open_wait = OpenWait(name, watch_branch(), watch_races())
        try:
            yield
        except BaseException as error:
            is_cancelled = isinstance(error, asyncio.CancelledError)
            if is_cancelled and not wait.follows_failure and not failing_groups():
                self._steps.cancelled_wait = name
            self._steps.names.release(name)
            raise
        finally:
            if self._steps.open_wait is wait:
                self._steps.open_wait = None

    def _prepare(self, name: str) -> Operation[None]:
        """Ends the run, which is idle, if the call must not be sent."""
        if not self._steps.may_go_on:
            raise Suspended
        if (own := self._steps.open_wait) is None or own.name != name or own.is_unneeded:
            raise Suspended
        own.follows_failure = False
        yield from self._steps.store_failures()
        workflow = self._steps.workflow
        if workflow.failed.to_repeat() or self._attempt.is_cancelling:
            workflow.end_for_retry()

    def restart(self, state: object) -> Operation[NoReturn]:
        yield from self._prepare(RESTART)
        fields = {"state": state, "messages": self._steps.outgoing.messages}
        self._attempt.is_waiting = True
        try:
            yield from self._steps.store("restart", None, fields)
            self._attempt.end(None, {}, Suspended())
        finally:
            self._attempt.is_waiting = False
        raise Suspended

    def store(self, wait: Wait, fields: Fields) -> Operation[Any]:
        """Returns the answer of a wait, or suspends the job."""
        yield from self._prepare(wait.name)
        require_room_for_children(wait)
        yield from self._steps.send_before(wait.name)
        if self._attempt.is_cancelling:
            self._steps.workflow.end_for_retry()
        try:
            return (yield from self._send(wait, fields))
        except TrilogError as error:
            if not wait.children or error.code not in ("no_such_topic", "no_such_group"):
                raise
        # Like `add`, the call creates a queue again if it has been deleted.
        for child in wait.children:
            child._queue.is_created = False
        return (yield from self._send(wait, fields))

    def _send(self, wait: Wait, fields: Fields) -> Operation[Any]:
        for child in wait.children:
            yield from self._attempt.prepare_child(child._queue)
        if wait.children:
            outgoing = self._steps.outgoing
            created = outgoing.traced(list(map(outgoing.created, fields["children"])))
            fields = {**fields, "children": created}
        self._attempt.is_waiting = True
        try:
            response = yield from self._steps.store("wait", wait.name, fields)
            if response["suspended"]:
                self._attempt.end(None, {}, Suspended())
                raise Suspended
        finally:
            self._attempt.is_waiting = False
        self._attempt.require_running()
        self._attempt.log.record_passed_wait()
        self._steps.note_result()
        return response["value"]
