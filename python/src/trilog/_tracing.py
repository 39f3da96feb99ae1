"""Creates OpenTelemetry's spans. Only a client with `opentelemetry=True` imports this module."""

import contextlib
from collections.abc import Iterator, Mapping
from typing import Any

from opentelemetry import context, propagate, trace
from opentelemetry.context import Context
from opentelemetry.trace import Link, Span, SpanKind, StatusCode

from ._errors import Suspended, TrilogError
from ._options import Fields

_tracer = trace.get_tracer("trilog")

_UNBOUNDED_HEADERS = ("baggage", "tracestate")
_OUTCOMES = {"done": "done", "retry": "failed", "reject": "dead", "release": "released"}
_MAX_SENT_BYTES = 256 * 1024
#: A server counts this much for each message and for each header, besides their contents.
_OVERHEAD_BYTES = 24
#: A bound for the name and the number of the header that stores an option.
_OPTION_BYTES = 72


class _Created(dict[str, Any]):
    """A child or a message of a job, with the headers of its creation context."""

    carrier: dict[str, str]


@contextlib.contextmanager
def sending(topic: str, messages: list[Fields]) -> Iterator[Span]:
    """Encloses the storing of jobs, and adds its context to those that have none."""
    links = [_links_to(_extract(message)) for message in messages]
    kind = SpanKind.CLIENT if all(links) else SpanKind.PRODUCER
    span = _start("send", topic, kind, None, [link for own in links for link in own])
    with _active(span, None):
        carrier: dict[str, str] = {}
        propagate.inject(carrier)
        for message, own in zip(messages, links, strict=True):
            if not own:
                message.update(_with_headers(message, carrier))
        yield span


def describe_job(span: Span, job: Fields) -> None:
    span.set_attribute("messaging.message.id", job["address"])
    span.set_attribute("messaging.destination.partition.id", job["address"].split("/")[1])
    if job["id"] is not None:
        span.set_attribute("messaging.trilog.job.id", job["id"])


class AttemptTrace:
    """The span of one run of a handler. It stays active in the context that creates it."""

    def __init__(self, topic: str, group: str, job: Fields) -> None:
        parent = _extract(job)
        self._span = _start("process", topic, SpanKind.CONSUMER, parent, _links_to(parent))
        describe_job(self._span, job)
        self._span.set_attribute("messaging.consumer.group.name", group)
        self._span.set_attribute("messaging.trilog.attempt", job["attempt"])
        self._context = trace.set_span_in_context(self._span, parent)
        context.attach(self._context)

    def step(self, name: str) -> contextlib.AbstractContextManager[None]:
        parent, attributes = self._parent(), {"messaging.trilog.step.name": name}
        return _active(_tracer.start_span(f"step {name}", parent, attributes=attributes), parent)

    def create(self, message: Fields, *, is_at_end: bool) -> Fields:
        """Gives a child or a message its creation context, unless its headers have one.

        The messages at the end of a job share one limit over all its steps, so they get no baggage.
        """
        if _links_to(_extract(message)):
            return message
        parent, created = self._parent(), _Created(message)
        span = _start("create", message["topic"], SpanKind.PRODUCER, parent, [])
        created.carrier = {}
        propagate.inject(created.carrier, trace.set_span_in_context(span, parent))
        span.end()
        for key in _UNBOUNDED_HEADERS if is_at_end else ():
            created.carrier.pop(key, None)
        return created

    def with_contexts(self, messages: list[Fields]) -> list[Fields]:
        """Adds as much of their contexts to messages as their common limit allows.

        Baggage may come from any caller of the application, and must not make a job fail.
        """
        carriers = [one.carrier if isinstance(one, _Created) else {} for one in messages]
        for omitted in ((), _UNBOUNDED_HEADERS):
            traced = [
                _with_headers(message, {key: own[key] for key in own if key not in omitted})
                for message, own in zip(messages, carriers, strict=True)
            ]
            if sum(map(_size_bound, traced)) <= _MAX_SENT_BYTES:
                return traced
        return [dict(message) for message in messages]

    def end(self, route: str | None, cause: BaseException, *, is_last: bool) -> None:
        if route is None:
            outcome = "suspended" if isinstance(cause, Suspended) else "interrupted"
        else:
            outcome = _OUTCOMES["reject" if route == "retry" and is_last else route]
        if outcome in ("failed", "dead", "interrupted"):
            _record_failure(self._span, cause)
        self._span.set_attribute("messaging.trilog.outcome", outcome)
        self._span.end()

    def _parent(self) -> Context:
        """A thread that the handler has started does not inherit its context."""
        active = context.get_current()
        return active if _links_to(active) else self._context


def _start(
    operation: str, topic: str, kind: SpanKind, parent: Context | None, links: list[Link]
) -> Span:
    attributes = {
        "messaging.system": "trilog",
        "messaging.operation.name": operation,
        "messaging.operation.type": operation,
        "messaging.destination.name": topic,
    }
    return _tracer.start_span(f"{operation} {topic}", parent, kind, attributes, links)


@contextlib.contextmanager
def _active(span: Span, parent: Context | None) -> Iterator[None]:
    token = context.attach(trace.set_span_in_context(span, parent))
    try:
        yield
    except Exception as error:
        _record_failure(span, error)
        raise
    finally:
        context.detach(token)
        span.end()


def _record_failure(span: Span, error: BaseException) -> None:
    name = type(error).__name__
    span.set_attribute("error.type", error.code if isinstance(error, TrilogError) else name)
    try:
        span.set_status(StatusCode.ERROR, str(error))
        span.record_exception(error)
    except Exception:  # The error's own `__str__` has failed.
        span.set_status(StatusCode.ERROR, name)


def _extract(message: Fields) -> Context:
    """Returns the context that headers carry, which includes nothing of the active one."""
    headers = message.get("headers")
    if not isinstance(headers, Mapping):
        return Context()
    texts = {name: text for name, text in headers.items() if isinstance(text, str)}
    return propagate.extract(texts, Context())


def _links_to(parent: Context) -> list[Link]:
    span_context = trace.get_current_span(parent).get_span_context()
    return [Link(span_context)] if span_context.is_valid else []


def _with_headers(message: Fields, carrier: dict[str, str]) -> Fields:
    """The application's own headers prevail, and invalid ones are left for the server to refuse."""
    own = message.get("headers", {})
    if not carrier or not isinstance(own, Mapping):
        return dict(message)
    return {**message, "headers": {**carrier, **own}}


def _size_bound(message: Fields) -> int:
    """Returns at least the size that a server counts for a message."""
    size = _OVERHEAD_BYTES + 2 * _bytes_of(message["topic"])
    for name, value in message.items():
        if name == "headers" and isinstance(value, Mapping):
            for key, text in value.items():
                size += _OVERHEAD_BYTES + 3 * _bytes_of(key) + _bytes_of(text)
        elif name in ("text", "base64", "key"):
            size += _bytes_of(value)
        elif name != "topic":
            size += _OVERHEAD_BYTES + _OPTION_BYTES + _bytes_of(value)
    return size


def _bytes_of(value: object) -> int:
    return len(str(value).encode(errors="surrogatepass"))
