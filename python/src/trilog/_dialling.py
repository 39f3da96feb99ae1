"""Opens a blocking socket to the first address of a name that answers."""

import os
import selectors
import socket
from typing import Any, cast

from . import _clock
from ._interruptions import is_interruption
from ._pooling import NEXT_ADDRESS_SECONDS
from ._waiting import Wait


def dial(addresses: list[Any], wait: Wait) -> socket.socket:
    """`addresses` are results of `getaddrinfo`. Earlier dials continue beside later ones."""
    pending: list[socket.socket] = []
    reason, next_at = "the name has no address", 0.0
    try:
        while addresses or pending:
            seconds = wait.next_seconds()
            if addresses and (not pending or _clock.monotonic() >= next_at):
                next_at = _clock.monotonic() + NEXT_ADDRESS_SECONDS
                reason = _begin(addresses.pop(0), pending) or reason
                continue
            if addresses:
                seconds = min(seconds, max(0, next_at - _clock.monotonic()))
            for ended in _ended_among(pending, seconds):
                pending.remove(ended)
                if not (number := ended.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)):
                    return ended
                ended.close()
                reason = str(OSError(number, os.strerror(number)))
        raise OSError(reason)
    finally:
        for loser in pending:
            loser.close()


def _begin(address: Any, pending: list[socket.socket]) -> str | None:
    """Adds a dial to `pending`, or returns why it has failed at once."""
    count = len(pending)
    try:
        pending.append(connection := socket.socket(*address[:3]))
        connection.settimeout(0)
        connection.connect(address[4])
    except BlockingIOError, InterruptedError:
        return None
    except OSError as error:
        if is_interruption(error):
            raise
        if len(pending) > count:
            pending.pop().close()
        return str(error)
    return None


def _ended_among(pending: list[socket.socket], seconds: float) -> list[socket.socket]:
    with selectors.DefaultSelector() as selector:
        for connection in pending:
            selector.register(connection, selectors.EVENT_WRITE)
        return [cast(socket.socket, key.fileobj) for key, _ in selector.select(seconds)]
