"""Turns what a handler sends into the messages of a request, and creates their recipients."""

from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import cast

from .._attempt import Attempt
from .._definition import Definition
from .._errors import invalid
from .._options import Fields, SendAtEndOptions, SendOptions
from .._requests import Operation
from .messages import Scope, Scopes, encoded, recipient_of, require_json


class Outgoing:
    def __init__(
        self,
        attempt: Attempt,
        scopes: Scopes,
        checked: Callable[[], AbstractContextManager[None]],
        before_own_message: Callable[[], None],
    ) -> None:
        """`checked` encloses the checks whose refusals are mistakes of usage."""
        self._attempt, self._scopes, self._checked = attempt, scopes, checked
        #: Precedes a message that the handler sends outside its steps.
        self._before_own_message = before_own_message
        #: The queues and events that the handler has passed as objects, by their names.
        self._recipients: dict[str, Definition] = {}

    @property
    def messages(self) -> list[Fields]:
        """The messages to send if this attempt completes the job."""
        return self.traced(self._scopes.attempt.messages)

    def send(
        self, topic: object, value: object, options: SendOptions, scope: Scope | None = None
    ) -> None:
        message, size = self.message(topic, value, options)
        with self._checked():
            scope = scope or self._scopes.implied()
            if scope is self._scopes.attempt:
                self._before_own_message()
            self._scopes.add(scope, message, size)

    def send_at_end(
        self, topic: object, value: object, if_dead: bool, options: SendAtEndOptions, scope: Scope
    ) -> None:
        with self._checked():
            if not isinstance(if_dead, bool):
                raise invalid("use option if_dead", "it is neither True nor False")
            if "delay" in options or "expires_in" in options:
                reason = (
                    "a clean-up message (sendAtEnd or send_at_end) can have neither a delay nor "
                    "an expiry, because those would count from now and not from the end of the "
                    "job. Let the job that receives it sleep instead"
                )
                raise invalid(f"send a message in step {scope.step_name!r}", reason)
        message, size = self.message(topic, value, cast(SendOptions, options), is_at_end=True)
        with self._checked():
            self._scopes.add(scope, message, size, "at_end_or_death" if if_dead else "at_end")

    def message(
        self, topic: object, value: object, options: SendOptions, *, is_at_end: bool = False
    ) -> tuple[Fields, int]:
        if recipient := recipient_of(topic):
            recipient.require_effective(options)
            # An invalid input depends on data, so it is no mistake of usage.
            topic, value = (
                recipient.name,
                recipient.encode(value, f"send this input to {recipient.name}"),
            )
            self._recipients[recipient.name] = recipient
        elif isinstance(topic, str) and topic in self._attempt.queue.queue_names:
            with self._checked():
                require_json(topic, value)
        with self._checked():
            message, size = encoded(topic, value, options, has_stable_key=recipient is not None)
        return self.created(message, is_at_end=is_at_end), size

    def prepare_completion(self) -> Operation[None]:
        """Creates the queues and events to which the completion of the job will send messages."""
        return self.prepare_topics(self._scopes.attempt.messages)

    def prepare_topics(self, messages: list[Fields]) -> Operation[None]:
        for topic in sorted({one["topic"] for one in messages}):
            if recipient := self._recipients.get(topic) or self._attempt.queue.events.get(topic):
                yield from self._attempt.prepare_recipient(recipient)

    def traced(self, messages: list[Fields]) -> list[Fields]:
        trace = self._attempt.trace
        return messages if trace is None else trace.with_contexts(messages)

    def created(self, message: Fields, *, is_at_end: bool = False) -> Fields:
        trace = self._attempt.trace
        return message if trace is None else trace.create(message, is_at_end=is_at_end)
