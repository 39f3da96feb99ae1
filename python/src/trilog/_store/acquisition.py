"""Acquires a lock, by creating its key if that is absent and otherwise waiting for a change."""

import contextlib
import math
import os
import socket
import threading
from typing import NamedTuple, TypedDict

from .. import _clock
from .._deadline import abandoned_if, within
from .._errors import TrilogError, invalid
from .._feeds import RETRY_SECONDS, Check, is_passing
from .._options import Duration, seconds_of
from .._requests import Operation, Pause
from . import operations
from .holders import LockHolder, Observer, lock_key
from .values import ttl_seconds, value_bytes

#: How long a failed call tries to remove a key that it may have created.
_CLEANUP_SECONDS = 1
#: How long one attempt may take, with its repetitions, unless the client's timeout is shorter.
_ATTEMPT_SECONDS = 10
#: A grant that is older than this fraction of the time to live is renewed before it is used.
_MAX_GRANT_AGE = 1 / 4


class LockOptions(TypedDict, total=False):
    """The options of `client.lock`."""

    #: The text by which others identify the holder. The default is the name of the host, the id
    #: of the process and a unique id.
    value: str | None
    #: The time after which the lock expires if its holder stops renewing it. It is at least a
    #: second, and 30 seconds by default. The lock is renewed six times in this period.
    ttl: Duration
    #: How long to wait while another holder has the lock, before `lock_taken` is raised. By
    #: default there is no limit, and with 0 there is one attempt. If the store is unavailable, the
    #: call takes up to 11 seconds longer.
    wait: Duration | None
    #: The lock stays taken for at least this long, even if its holder releases it or dies.
    hold: Duration
    #: Setting this event ends the wait with `cancelled`. It has no effect once the lock is held.
    cancel: threading.Event | None


class Grant(NamedTuple):
    token: int
    #: The monotonic time at which the request that the store has confirmed was first sent.
    sent_at: float


def _new_holder_id() -> str:
    return f"{socket.gethostname()}:{os.getpid()} {operations.new_id()}"


class Acquisition:
    def __init__(
        self, name: str, options: LockOptions, is_client_closed: Check, timeout: float
    ) -> None:
        for unknown in options.keys() - LockOptions.__annotations__.keys():
            known = ", ".join(LockOptions.__annotations__)
            raise invalid(f"use option {unknown}", f"it is unknown. The options are {known}")
        self.name, self.key, self.is_client_closed = name, lock_key(name), is_client_closed
        self.ttl = ttl_seconds(options.get("ttl", 30), minimum=1)
        self.hold = ttl_seconds(options.get("hold", 0), "hold", 0)
        value, wait, self._cancel = options.get("value"), options.get("wait"), options.get("cancel")
        if not isinstance(value, str | None):
            raise invalid("use option value", "it is not text")
        if self._cancel is not None and not hasattr(self._cancel, "is_set"):
            raise invalid("use option cancel", "it is not an event. Pass a threading.Event")
        self._is_value_unique = value is None
        self._value = _new_holder_id() if value is None else value
        value_bytes(self.key.encode(), self._value)
        self._end = math.inf if wait is None else _clock.monotonic() + seconds_of("wait", wait)
        self._attempt_seconds = min(max(timeout, 1), _ATTEMPT_SECONDS)
        self._observer = Observer(self.key)
        #: The id of the request that has created the key or may have. Its repeats reveal the token.
        self._request_id: str | None = None
        self._needs_clean_up = False

    def run(self) -> Operation[Grant]:
        while not self._is_cancelled():
            try:
                attempt = abandoned_if(self._is_cancelled, self._attempt())
                result = yield from within(self._attempt_seconds, attempt)
                if isinstance(result, Grant):
                    return result
                if result is not None:
                    yield from self._observer.wait(self._is_over)
                if self._is_over() and not self._is_cancelled():
                    reason = f"{result.value!r} holds it" if result else "it had another holder"
                    raise self._error("lock_taken", reason)
            except TrilogError as error:
                if self._is_cancelled():
                    break
                if not is_passing(error) or self._is_over():
                    raise
                yield Pause(RETRY_SECONDS)
        is_closed = self.is_client_closed()
        reason = "this client was closed" if is_closed else "the wait was cancelled"
        raise self._error("cancelled", reason)

    def clean_up(self) -> Operation[None]:
        """Deletes the key if a call that has failed has created it. Otherwise the key expires."""
        if self._request_id is not None and self._needs_clean_up:
            # The caller gets the first error, and the key expires instead.
            with contextlib.suppress(TrilogError):
                yield from within(_CLEANUP_SECONDS, self._remove_own_key())

    def _is_cancelled(self) -> bool:
        return self.is_client_closed() or bool(self._cancel and self._cancel.is_set())

    def _is_over(self) -> bool:
        return self._is_cancelled() or _clock.monotonic() >= self._end

    def _attempt(self) -> Operation[Grant | LockHolder | None]:
        is_repeat, sent_at = self._request_id is not None, _clock.monotonic()
        result = yield from self._create()
        if not isinstance(result, int):
            return result
        if not is_repeat and self._request_id is not None and self._is_recent(sent_at):
            return Grant(result, sent_at)
        # The response is late or repeats an earlier one, so the lock may have expired since.
        sent_at = _clock.monotonic()
        try:
            yield from operations.renew(self.key, max(self.ttl, self.hold), {"if_revision": result})
            if self._is_recent(sent_at):
                return Grant(result, sent_at)
        except TrilogError as error:
            if error.code != "revision_differs":
                raise
            self._request_id = None
        raise self._error(
            "unavailable",
            "the store answered too slowly for its time to live. Try again, or raise ttl",
        )

    def _create(self) -> Operation[int | LockHolder | None]:
        """Returns the token, or else what was seen of the lock after the refusal."""
        self._request_id = self._request_id or operations.new_id()
        options: operations.KvWriteOptions = {"if_revision": 0, "request_id": self._request_id}
        needed_clean_up, self._needs_clean_up = self._needs_clean_up, True
        try:
            ttl = max(self.ttl, self.hold)
            return (yield from operations.put(self.key, self._value, ttl, options))
        except TrilogError as error:
            if error.code == "unavailable":
                self._needs_clean_up = needed_clean_up
            if is_passing(error) or error.code == "cancelled":
                raise
            self._request_id = None
            if error.code not in ("revision_differs", "no_such_key"):
                raise
        holder = yield from self._observer.read()
        # Only a unique value shows whether a request that the store has forgotten created the key.
        is_own = holder is not None and self._is_value_unique and holder.value == self._value
        return holder.token if holder and is_own else holder

    def _remove_own_key(self) -> Operation[None]:
        if isinstance(token := (yield from self._create()), int):
            yield from operations.delete(self.key, {"if_revision": token})

    def _is_recent(self, sent_at: float) -> bool:
        return _clock.monotonic() - sent_at < self.ttl * _MAX_GRANT_AGE

    def _error(self, code: str, reason: str) -> TrilogError:
        return TrilogError(code, f"Cannot take lock {self.name!r}: {reason}")
