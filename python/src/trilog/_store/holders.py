"""Reads who holds a lock, and waits until that changes."""

from dataclasses import dataclass

from .._deadline import abandoned_if
from .._errors import TrilogError, invalid
from .._feeds import RETRY_SECONDS, Check, Source, is_passing
from .._requests import Operation, Pause
from . import operations
from .changes import next_changes
from .values import key_bytes

#: The interval at which a user who may not watch a lock's key reads it.
_POLL_SECONDS = 0.25


@dataclass(frozen=True)
class LockHolder:
    """The current holder of a lock, as others see it."""

    #: The holder's option `value`.
    value: str
    #: The holder's fencing token.
    token: int


def lock_key(name: str) -> str:
    if not isinstance(name, str) or not name:
        raise invalid("use lock", "its name is empty or is not text")
    return key_bytes(f"locks/{name}", "lock").decode()


def read_holder(key: str) -> Operation[LockHolder | None]:
    entry = yield from operations.get(key)
    return LockHolder(entry.value.decode(errors="replace"), entry.revision) if entry else None


class Observer:
    """A watch needs a grant for a whole prefix, so a user with one for the key alone polls."""

    def __init__(self, key: str) -> None:
        self._key = key
        self._revision = 0
        self._may_watch = True

    def read(self) -> Operation[LockHolder | None]:
        # A watch cannot start at the holder's token, because the store may have forgotten it.
        try:
            if self._may_watch:
                self._revision = yield from operations.revision(self._key.encode())
        except TrilogError as error:
            if error.code != "not_authorized":
                raise
            self._may_watch = False
        return (yield from read_holder(self._key))

    def wait(self, is_abandoned: Check) -> Operation[None]:
        """Returns when the key may have changed since `read`, or the wait has been abandoned."""
        if not self._may_watch:
            yield Pause(_POLL_SECONDS)
            return
        key, after = self._key.encode(), self._revision
        try:
            while not is_abandoned():
                changes, after = yield from next_changes(key, after, is_abandoned)
                if any(change.key_bytes == key for change in changes):
                    return
        except TrilogError as error:
            if error.code not in ("changes_forgotten", "cancelled"):
                raise


class Holders(Source[LockHolder | None]):
    """The key is read after every change, so a slow caller gets no backlog of former holders."""

    def __init__(self, name: str) -> None:
        super().__init__()
        self._observer = Observer(lock_key(name))
        self._last_token: int | None = None
        self._is_current = False

    def fetch(self) -> Operation[None]:
        try:
            if self._is_current:
                self._is_current = False
                yield from self._observer.wait(self.has_ended)
            holder = yield from abandoned_if(self.has_ended, self._observer.read())
        except TrilogError as error:
            if not is_passing(error):
                raise
            yield Pause(RETRY_SECONDS)
            return
        if (token := holder.token if holder else 0) != self._last_token:
            self.items.append(holder)
        self._last_token, self._is_current = token, True
