"""Renews a lock that was acquired, and decides when its holder must stop.

The store counts the time to live from when it applies a request, and the holder counts from when
it first sent that request. The holder gives up after half of the time to live. Every question reads
the clock, so its answer is right even if a pause has kept the renewals from running.
"""

import math
import os

from .. import _clock
from .._deadline import abandoned_if, within
from .._errors import TrilogError
from .._feeds import RETRY_SECONDS
from .._options import Duration, seconds_of
from .._requests import Operation, Pause
from . import operations
from .acquisition import Acquisition, Grant

_RENEWALS_PER_TTL = 6
_RELEASE_SECONDS = 10
#: The release of a lost lock is short, because the store is probably unavailable.
_LOST_RELEASE_SECONDS = 1
#: The renewals notice within this time that the lock has been released.
_IDLE_SECONDS = 1
#: A caller that waits for the end of the lock looks at this interval.
_CHECK_SECONDS = 0.05


class Tenure:
    def __init__(self, acquisition: Acquisition, grant: Grant) -> None:
        self.name, self.key, self.token = acquisition.name, acquisition.key, grant.token
        self._ttl, self._is_client_closed = acquisition.ttl, acquisition.is_client_closed
        self._hold_until = _clock.monotonic() + acquisition.hold
        self._confirmed_at = grant.sent_at
        self._process = os.getpid()
        #: The code and the reason of each end. Only the first counts, so threads need no lock.
        self._ends: list[tuple[str, str]] = []
        self._renewal_failure = ""
        self._is_renewing = False
        self._is_freed: bool | None = None

    def has_ended(self) -> bool:
        if self._ends:
            return True
        if os.getpid() != self._process:
            self._lose(
                "it belongs to the process from which this one was forked. Take it again here"
            )
        elif self._is_client_closed():
            self._lose("this client was closed")
        elif self._remaining_seconds <= 0:
            self._lose(f"it was not renewed for {self._ttl / 2:g} seconds{self._renewal_failure}")
        return bool(self._ends)

    def check(self) -> None:
        if self.has_ended():
            code, reason = self._ends[0]
            raise TrilogError(code, f"Cannot keep lock {self.name!r}: {reason}")

    def wait_for_end(self, timeout: Duration | None) -> Operation[bool]:
        end = math.inf if timeout is None else _clock.monotonic() + seconds_of("timeout", timeout)
        while not self.has_ended() and (remaining := end - _clock.monotonic()) > 0:
            yield Pause(min(remaining, _CHECK_SECONDS))
        return self.has_ended()

    def keep(self) -> Operation[None]:
        while not self.has_ended():
            due = self._confirmed_at + self._ttl / _RENEWALS_PER_TTL
            if (seconds := due - _clock.monotonic()) > 0:
                yield Pause(min(seconds, _IDLE_SECONDS))
            elif not (yield from self._renew()):
                yield Pause(RETRY_SECONDS)

    def release(self, ignore_hold: bool) -> Operation[bool]:
        seconds = _LOST_RELEASE_SECONDS if self.has_ended() else _RELEASE_SECONDS
        self._ends.append(("cancelled", "it was released"))
        if os.getpid() != self._process:
            return False
        if self._is_freed is None:
            try:
                yield from within(seconds, self._free(ignore_hold))
                self._is_freed = True
            except TrilogError:
                self._is_freed = bool(self._is_freed)
        return self._is_freed

    def leave_block(self, has_failed: bool) -> Operation[None]:
        """A block that has outlasted its lock fails, unless it has an exception of its own."""
        yield from self.release(ignore_hold=False)
        if not has_failed and self._ends[0][0] == "lock_lost" and os.getpid() == self._process:
            self.check()

    @property
    def _remaining_seconds(self) -> float:
        return self._confirmed_at + self._ttl / 2 - _clock.monotonic()

    @property
    def _remaining_hold(self) -> float:
        return self._hold_until - _clock.monotonic()

    def _lose(self, reason: str) -> None:
        """The key stays, because the holder needs time to end its work."""
        self._ends.append(("lock_lost", reason))

    def _renew(self) -> Operation[bool]:
        sent_at, ttl = _clock.monotonic(), max(self._ttl, self._remaining_hold)
        renewal = operations.renew(self.key, ttl, {"if_revision": self.token})
        # A server that hangs must leave time to ask another one.
        seconds = max(RETRY_SECONDS, self._remaining_seconds / 2)
        self._is_renewing = True
        try:
            if not self.has_ended():
                yield from within(seconds, abandoned_if(self._is_client_closed, renewal))
        except TrilogError as error:
            self._renewal_failure = f": {error}"
            if error.code == "revision_differs":
                self._lose(
                    "its key has expired, or was deleted or replaced. Stop the protected work"
                )
            return False
        finally:
            self._is_renewing = False
        # A response that comes too late does not revive the lock.
        if not self.has_ended():
            self._confirmed_at, self._renewal_failure = sent_at, ""
        return True

    def _free(self, ignore_hold: bool) -> Operation[None]:
        # A renewal that arrived after the last one would extend the lock to its whole time to live.
        while not ignore_hold and self._remaining_hold > 0 and self._is_renewing:
            yield Pause(_CHECK_SECONDS)
        if not ignore_hold and (hold := self._remaining_hold) > 0.001:
            yield from operations.renew(self.key, hold, {"if_revision": self.token})
        else:
            yield from operations.delete(self.key, {"if_revision": self.token})
