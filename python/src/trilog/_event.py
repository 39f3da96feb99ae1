"""The event, which is a topic, and its subscriptions, each of which is a work group on it."""

import re
import weakref
from dataclasses import dataclass, field
from typing import Any, Generic, Literal, TypeForm, TypeVar, Unpack, overload

from ._async_transport import AsyncTransport
from ._deadline import within
from ._definition import Definition, require_no_queue, topics_of_group
from ._errors import TrilogError, invalid, sentence_of
from ._options import AddOptions, Duration, Fields, Settings, message_of, settings_fields
from ._queue import (
    BULK_TIMEOUT,
    AsyncManagedQueue,
    BaseQueue,
    ManagedQueue,
    delete_topic,
    log_warnings,
    own_history_topics,
)
from ._records import Input, Output
from ._requests import Operation, Request, addition, change
from ._sentences import sentence
from ._terms import in_queue_terms
from ._transport import Transport

#: Where a new subscription begins to read its event's topic.
Start = Literal["latest", "earliest"]
Declared = TypeVar("Declared", bound=BaseQueue[Any, Any])

#: A program may declare a queue for each of its customers, so only this many are remembered.
_MAX_QUEUES = 1_000

#: The events of all clients by their `id`, because a dataclass cannot be a member of a set.
_all_events: weakref.WeakValueDictionary[int, EventDefinition] = weakref.WeakValueDictionary()


class SubscriptionOptions(Settings, total=False):
    """The settings of a subscription, and the options that the cluster does not store."""

    #: With "earliest", a new subscription also gets the events that the topic still has.
    start: Start
    #: As in `Client.queue`.
    invalid_input_grace: Duration


@dataclass(frozen=True)
class Published:
    """An event that is stored."""

    #: `topic/partition/offset`, which names the event's job in each subscription.
    address: str
    #: Whether an event with the same id already existed, in which case this is that event.
    duplicate: bool


@dataclass
class _Subscriptions:
    #: What `publish` creates, by the names of the groups.
    definitions: dict[str, Definition] = field(default_factory=dict)
    #: What a worker of the event may run.
    objects: list[BaseQueue[Any, Any]] = field(default_factory=list)


class Declarations:
    """The names that one client has declared. Two modules need not share an event's object."""

    def __init__(self) -> None:
        self._queues: set[str] = set()
        self._events: dict[str, _Subscriptions] = {}
        #: The first declaration of each event.
        self.events: dict[str, Definition] = {}

    def add_queue(self, queue: Definition) -> None:
        name = queue.name
        queue.events, queue.queue_names = self.events, self._queues
        if name in self._events:
            raise invalid(f"use queue {name}", "an event has this name. Choose another one")
        if len(self._queues) < _MAX_QUEUES:
            self._queues.add(name)

    def add_event(self, event: EventDefinition) -> None:
        name = event.name
        _require_name("event", name)
        if name in self._queues:
            raise invalid(f"use event {name}", "a queue has this name. Choose another one")
        if f"{name}.".startswith("sqs."):
            reason = (
                "that name is reserved, because the groups of SQS queues begin with sqs and a "
                "dot. Choose a name that is not sqs, and does not begin with sqs and a dot"
            )
            raise invalid(f"use event {name}", reason)
        event.subscriptions = self._events.setdefault(name, _Subscriptions())
        event.events, event.queue_names = self.events, self._queues
        if self.events.setdefault(name, event) is event:
            _all_events[id(event)] = event


def _require_name(kind: str, name: object) -> None:
    if not isinstance(name, str) or not re.fullmatch(r"[A-Za-z0-9._-]{1,249}", name):
        reason = "a name has 1 to 249 letters, digits, dots, underscores and dashes"
        raise invalid(f"use {kind} {name!r}", reason)


@dataclass
class EventDefinition(Definition):
    """An event has a topic, and no group of its own."""

    subscriptions: _Subscriptions = field(default_factory=_Subscriptions)

    @property
    def label(self) -> str:
        return f"event {self.name}"

    @property
    def owns_topic(self) -> bool:
        return False

    def in_own_terms(self, message: str, verb: str = "use") -> str:
        return in_queue_terms("event", self.name, message, verb)

    def create(self) -> Operation[None]:
        yield from super().create()
        for subscription in list(self.subscriptions.definitions.values()):
            yield from subscription.create()

    def reset(self) -> None:
        for definition in (self, *self.subscriptions.definitions.values()):
            definition.is_created = False

    def create_or_fail(self) -> Operation[None]:
        return self.create_topics()


class BaseEvent(Generic[Input]):
    """What both forms of an event share."""

    def __init__(self, definition: EventDefinition) -> None:
        self._definition = definition
        #: The name of the event, which is also that of its topic.
        self.name: str = definition.name

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.name}>"

    def _define(
        self, name: str, version: int | None, output: Any, options: SubscriptionOptions
    ) -> Definition:
        _require_name("subscription", name)
        if "." in name:
            reason = (
                "its name contains a dot, which separates an event's name from a "
                "subscription's name. Choose a name without a dot"
            )
            raise invalid(f"use subscription {name}", reason)
        event, group, settings = self._definition, f"{self.name}.{name}", {**options}
        _require_name("subscription", group)
        start: Any = settings.pop("start", "latest")
        grace: Any = settings.pop("invalid_input_grace", None)
        if start not in ("latest", "earliest"):
            raise invalid("use option start", 'it is neither "latest" nor "earliest"')
        fields = settings_fields(settings)
        own = Definition(event.connection, group, event.input, output, event.partitions, fields)
        own.event, own.start = self.name, start
        own.set_own_options(version, grace)
        own.client_middleware, own.strict_values = event.client_middleware, event.strict_values
        own.events, own.queue_names = event.events, event.queue_names
        return own

    def _declare(self, subscription: Declared) -> Declared:
        declared = self._definition.subscriptions
        declared.definitions.setdefault(subscription.name, subscription._definition)
        # A program may declare a subscription again for each call that manages it.
        declared.objects = [
            *(
                other
                for other in declared.objects
                if other.name != subscription.name or other._definition.handler is not None
            ),
            subscription,
        ]
        return subscription

    def _handled_subscriptions(self) -> list[BaseQueue[Any, Any]]:
        objects = self._definition.subscriptions.objects
        return [one for one in objects if one._definition.handler is not None]

    def _create(self) -> Operation[None]:
        yield from require_no_queue(self.name)
        yield from self._definition.create_or_fail()
        for subscription in list(self._definition.subscriptions.definitions.values()):
            yield from subscription.create_or_fail()

    def _publish(self, data: object, options: AddOptions) -> Operation[Published]:
        text = self._definition.encode(data, "publish an event with this data")
        message = message_of(text, options, AddOptions)
        if "singleton" in message:
            reason = "an event reaches several subscriptions. Add the job to a queue instead"
            raise invalid("use option singleton", reason)
        if not self._definition.connection.is_traced:
            stored = yield from self._store(message)
            return Published(stored["address"], stored["duplicate"])
        from . import _tracing

        with _tracing.sending(self.name, [message]) as span:
            stored = yield from self._store(message)
            _tracing.describe_job(span, {**stored, "id": message.get("id")})
            span.set_attribute("messaging.trilog.duplicate", stored["duplicate"])
            return Published(stored["address"], stored["duplicate"])

    def _store(self, message: Fields) -> Operation[Fields]:
        path = self._definition.topic_path("messages")
        return self._definition.send(addition(path, message), "publish")


def declared_events() -> list[BaseEvent[Any]]:
    """Returns the events that any client of this process has declared."""
    return [BaseEvent(definition) for definition in list(_all_events.values())]


def runnable_queues(given: BaseQueue[Any, Any] | BaseEvent[Any]) -> list[BaseQueue[Any, Any]]:
    """For a worker, an event stands for those of its subscriptions that have a handler."""
    if not isinstance(given, BaseEvent):
        return [given]
    if not (handled := given._handled_subscriptions()):
        reason = "no subscription of it has a handler. Import the modules that declare them"
        raise invalid(f"start a worker of event {given.name}", reason)
    return handled


def _delete(subscription: Definition, event: EventDefinition) -> Operation[bool]:
    with subscription.own_errors("delete"):
        return (yield from _delete_parts(subscription, event))


def _delete_parts(subscription: Definition, event: EventDefinition) -> Operation[bool]:
    topics = yield from topics_of_group(subscription.name)
    subscription.require_no_other_topic("delete", topics)
    existed = True
    history: list[str] = []
    try:
        group = yield Request("GET", subscription.group_path())
        history = own_history_topics(subscription.name, group)
        # The group comes first, because its workers may refuse the deletion.
        response = yield change("DELETE", subscription.group_path(), None, BULK_TIMEOUT)
        log_warnings(response)
    except TrilogError as error:
        if error.code != "no_such_group":
            raise
        # The repetition of a request whose response was lost finds nothing to delete.
        existed = bool(topics)
    event.subscriptions.definitions.pop(subscription.name, None)
    subscription.is_created = False
    for at, topic in enumerate(history):
        try:
            yield from delete_topic(topic)
        except TrilogError as error:
            # A repeated call would find no group, and so no history.
            advice = f"Delete {' and '.join(history[at:])} with trilog topic delete"
            reason = sentence(f"its history may remain. {advice}. ", sentence_of(error))
            message = sentence(f"Cannot finish the deletion of {subscription.label}: ", reason)
            raise TrilogError("outcome_unknown", message) from error
    return existed


class Subscription(ManagedQueue[Input, Output]):
    """One handler of an event. Use `Event.subscription` to declare it.

    It has a job for each published event, with its own attempts, steps and result. Its `cancel`
    never frees the id of an event.
    """

    def __init__(
        self, transport: Transport, definition: Definition, event: EventDefinition
    ) -> None:
        super().__init__(transport, definition)
        self._event = event

    def create(self) -> None:
        """Creates the subscription and its topic if they are missing, or raises the refusal."""
        self._run(self._definition.create_or_fail())

    def delete(self) -> bool:
        """Deletes the subscription with its jobs and results. Returns whether it existed.

        Its history is deleted too, if the topics have their default names. The event and its other
        subscriptions remain, and `publish` no longer creates this one.
        """
        return self._run(_delete(self._definition, self._event))


class AsyncSubscription(AsyncManagedQueue[Input, Output]):
    """The asyncio form of `Subscription`. Use `AsyncEvent.subscription` to declare it."""

    def __init__(
        self, transport: AsyncTransport, definition: Definition, event: EventDefinition
    ) -> None:
        super().__init__(transport, definition)
        self._event = event

    async def create(self) -> None:
        """See `Subscription.create`."""
        await self._run(self._definition.create_or_fail())

    async def delete(self) -> bool:
        """See `Subscription.delete`."""
        return await self._run(_delete(self._definition, self._event))


class Event(BaseEvent[Input]):
    """A kind of event, whose topic is created on first use. Use `Client.event` to declare it."""

    def __init__(self, transport: Transport, definition: EventDefinition) -> None:
        super().__init__(definition)
        self._transport = transport

    @overload
    def subscription(
        self,
        name: str,
        *,
        version: int | None = 1,
        output: type[Output] | None = None,
        **options: Unpack[SubscriptionOptions],
    ) -> Subscription[Input, Output]: ...
    @overload
    def subscription(
        self,
        name: str,
        *,
        version: int | None = 1,
        output: TypeForm[Output] = ...,
        **options: Unpack[SubscriptionOptions],
    ) -> Subscription[Input, Output]: ...
    def subscription(
        self,
        name: str,
        *,
        version: int | None = 1,
        output: Any = None,
        **options: Unpack[SubscriptionOptions],
    ) -> Subscription[Input, Any]:
        """Declares a subscription, which is the work group `EVENT.NAME`. Its name has no dot.

        It is created by `create`, by this client's next `publish`, or by its first worker. Its
        options and defaults are those of `Client.queue`. `workflow` is another name for this
        method.
        """
        definition = self._define(name, version, output, options)
        return self._declare(Subscription(self._transport, definition, self._definition))

    workflow = subscription

    def create(self) -> None:
        """Creates the topic and the subscriptions that this client has declared, if missing.

        It raises `not_authorized` if the user lacks a permission for that.
        """
        self._transport.run(self._create())

    def publish(
        self, data: Input, *, timeout: Duration | None = None, **options: Unpack[AddOptions]
    ) -> Published:
        """Stores an event once for all subscriptions, and returns when it is durable.

        It first creates the subscriptions that this client has declared.
        """
        return self._transport.run(within(timeout, self._publish(data, options)))


class AsyncEvent(BaseEvent[Input]):
    """The asyncio form of `Event`. Use `AsyncClient.event` to declare it."""

    def __init__(self, transport: AsyncTransport, definition: EventDefinition) -> None:
        super().__init__(definition)
        self._transport = transport

    @overload
    def subscription(
        self,
        name: str,
        *,
        version: int | None = 1,
        output: type[Output] | None = None,
        **options: Unpack[SubscriptionOptions],
    ) -> AsyncSubscription[Input, Output]: ...
    @overload
    def subscription(
        self,
        name: str,
        *,
        version: int | None = 1,
        output: TypeForm[Output] = ...,
        **options: Unpack[SubscriptionOptions],
    ) -> AsyncSubscription[Input, Output]: ...
    def subscription(
        self,
        name: str,
        *,
        version: int | None = 1,
        output: Any = None,
        **options: Unpack[SubscriptionOptions],
    ) -> AsyncSubscription[Input, Any]:
        """See `Event.subscription`."""
        definition = self._define(name, version, output, options)
        return self._declare(AsyncSubscription(self._transport, definition, self._definition))

    workflow = subscription

    async def create(self) -> None:
        """See `Event.create`."""
        await self._transport.run(self._create())

    async def publish(
        self, data: Input, *, timeout: Duration | None = None, **options: Unpack[AddOptions]
    ) -> Published:
        """See `Event.publish`."""
        return await self._transport.run(within(timeout, self._publish(data, options)))
