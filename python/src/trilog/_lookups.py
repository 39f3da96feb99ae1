"""Resolves names in threads of their own, because `getaddrinfo` has no timeout."""

import ipaddress
import socket
import threading
from concurrent.futures import Future
from typing import Any

from . import _clock
from ._http import Endpoint
from ._interruptions import is_interruption

#: A result that nothing has used is discarded this long after its lookup began.
_UNUSED_SECONDS = 60

#: It ends with the results of `getaddrinfo`, or with the reason of a failure.
Lookup = Future[list[Any] | str]


class Lookups:
    """Attempts share a name's lookup until one has used it, so a slow one still serves a retry."""

    def __init__(self) -> None:
        self._unused: dict[Endpoint, tuple[Lookup, float]] = {}

    def begin(self, endpoint: Endpoint) -> Lookup:
        """Threads may race here, which at worst causes a second lookup."""
        lookup, began = self._unused.get(endpoint, (None, 0.0))
        if lookup and (not lookup.done() or _clock.monotonic() < began + _UNUSED_SECONDS):
            return lookup
        lookup = Lookup()
        # A waiter that is cancelled must not cancel the lookup of the others.
        lookup.set_running_or_notify_cancel()
        if _is_numeric(endpoint.host) or not _start_thread(endpoint, lookup):
            _resolve(endpoint, lookup)
        else:
            self._unused[endpoint] = lookup, _clock.monotonic()
        return lookup

    def use(self, endpoint: Endpoint, lookup: Lookup) -> list[Any]:
        """Returns the addresses of a lookup that has ended, or raises `OSError`."""
        if self._unused.get(endpoint, (None,))[0] is lookup:
            self._unused.pop(endpoint, None)
        if isinstance(result := lookup.result(), str):
            raise OSError(result)
        return result


def _is_numeric(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


def _start_thread(endpoint: Endpoint, lookup: Lookup) -> bool:
    """Returns false if Python refuses a thread, as it may in an `atexit` function."""
    try:
        arguments = endpoint, lookup
        threading.Thread(target=_resolve, args=arguments, name="trilog-lookup", daemon=True).start()
    except RuntimeError:
        return False
    return True


def _resolve(endpoint: Endpoint, lookup: Lookup) -> None:
    try:
        lookup.set_result(socket.getaddrinfo(endpoint.host, endpoint.port, 0, socket.SOCK_STREAM))
    except Exception as error:
        if is_interruption(error):
            raise
        # A shared exception would keep the frames of every caller that has raised it.
        lookup.set_result(str(error))
