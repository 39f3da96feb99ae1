"""Takes a wait from its call to its answer, or to the suspension of its job."""

import contextlib
from collections.abc import Iterator
from typing import Any

from .._attempt import Attempt
from .._errors import Suspended, TrilogError, invalid
from .._options import Fields
from .._requests import Operation
from .branches import watch_branch
from .names import Ended
from .steps import OpenWait, Steps
from .waits import Wait, require_room_for_children


class WaitCalls:
    def __init__(self, attempt: Attempt, steps: Steps) -> None:
        self._attempt, self._steps = attempt, steps

    def claim(self, wait: Wait) -> Ended | Fields:
        """Returns the step of a wait that has ended, and otherwise the fields of its request."""
        action, is_in_step = f"begin wait {wait.name!r}", self._steps.scopes.is_called_by_step
        try:
            with self._steps.checked():
                ended = self._steps.names.claim("begin wait", wait.name, wait.kind)
                if is_in_step:
                    raise invalid(action, "a step cannot wait. Move the wait out of the step")
                if ended is not None:
                    return ended
                if (other := self._steps.open_wait) is not None and not other.is_unneeded:
                    reason = f"the job is already in wait {other.name!r}. Await one at a time"
                    raise invalid(action, reason)
                self._steps.check_transaction(action)
                return wait.fields()
        except TrilogError as error:
            if is_in_step:
                raise
            # The run ends as at any wait, so that `except Exception` does not undo its steps.
            raise Suspended from error

    @contextlib.contextmanager
    def waiting(self, name: str) -> Iterator[None]:
        """Encloses a wait, from its call until its response."""
        self._steps.go_on(name)
        wait = self._steps.open_wait = OpenWait(name, watch_branch())
        try:
            yield
        except BaseException:
            self._steps.names.release(name)
            raise
        finally:
            if self._steps.open_wait is wait:
                self._steps.open_wait = None

    def store(self, wait: Wait, fields: Fields) -> Operation[Any]:
        """Returns the answer of a wait, or suspends the job."""
        if not self._steps.may_go_on:
            raise Suspended
        if (own := self._steps.open_wait) is None or own.name != wait.name or own.is_unneeded:
            raise Suspended
        own.follows_failure = False
        yield from self._steps.store_failures()
        if (workflow := self._steps.workflow) is not None and workflow.failed.to_repeat is not None:
            workflow.end_for_retry()
        require_room_for_children(wait)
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
                if self._steps.workflow is None:
                    self._steps.advise_suspended(wait.name, fields)
                self._steps.warn_if_path_changed()
                self._attempt.end(None, {}, Suspended())
                raise Suspended
        finally:
            self._attempt.is_waiting = False
        self._attempt.require_running()
        self._attempt.log.record_passed_wait()
        self._steps.note_result()
        return response["value"]
