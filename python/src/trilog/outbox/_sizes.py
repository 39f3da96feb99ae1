"""Refuses an input that is too large for its queue, while its transaction can still roll back."""

import dataclasses

from .. import _clock
from .._definition import Definition
from .._errors import TrilogError
from .._requests import Request
from .._shell_words import argument_word
from .._transport import Transport
from ._rows import MAX_DATA_BYTES

#: Every topic accepts this much, so the cluster is asked only about a larger input.
_STANDARD_BYTES = 2**20
#: The application's transaction stays open meanwhile.
_REQUEST_SECONDS = 1
_CACHE_SECONDS = 60


def is_large(text: str) -> bool:
    return len(text.encode()) > _STANDARD_BYTES


def check_size(queue: Definition, text: str, action: str) -> None:
    if not is_large(text):
        return
    size, (limit, expires_at) = len(text.encode()), queue.cached_size_limit
    # A refusal never rests on the cache, because the user may just have followed its advice.
    if size > limit or _clock.monotonic() >= expires_at:
        limit = _limit_of(queue)
        queue.cached_size_limit = limit, _clock.monotonic() + _CACHE_SECONDS
    if size > limit:
        reason = f"its input has {size:,} bytes as JSON, and the limit is {limit:,}"
        advice = "Store the data elsewhere and pass its id"
        if size <= MAX_DATA_BYTES:
            advice += f", or run trilog topic alter {argument_word(queue.topic)}"
            advice += " --max-message-bytes SIZE"
        raise TrilogError("message_too_large", f"Cannot {action}: {reason}. {advice}")


def _limit_of(queue: Definition) -> int:
    transport = Transport(dataclasses.replace(queue.connection, timeout=_REQUEST_SECONDS))
    try:
        topic = transport.send(Request("GET", queue.topic_path()))
        return int(topic.get("max_message_bytes", _STANDARD_BYTES))
    except TrilogError as error:
        # An outage must not fail a transaction whose job the topic may accept.
        return _STANDARD_BYTES if error.code == "no_such_topic" else MAX_DATA_BYTES
    finally:
        transport.close()
