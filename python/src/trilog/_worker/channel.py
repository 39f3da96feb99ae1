"""The pair of pipes between a worker and its lease process."""

import contextlib
import logging
import os
import pickle
import sys
import threading
import weakref
from collections.abc import Iterator
from typing import IO, Any

log = logging.getLogger("trilog")

_GREETING = b"trilog lease process\n"
_channels: "weakref.WeakSet[Channel]" = weakref.WeakSet()


class Channel:
    def __init__(self, incoming: IO[bytes], outgoing: IO[bytes]) -> None:
        self._incoming = incoming
        self._outgoing = outgoing
        self._lock = threading.Lock()
        self._owner = os.getpid()
        self._has_warned = False
        _channels.add(self)

    @classmethod
    def to_worker(cls) -> "Channel":
        """Takes over the standard streams of the lease process, so that nothing else prints there.

        With PYTHONUNBUFFERED, `sys.stdout.buffer` would write only a part of a message whenever
        the process is stopped and continued.
        """
        outgoing = os.fdopen(os.dup(1), "wb")
        os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
        with contextlib.suppress(OSError):
            outgoing.write(_GREETING)
            outgoing.flush()
        return cls(sys.stdin.buffer, outgoing)

    def await_greeting(self) -> None:
        """Skips what the interpreter has printed at its start, for example in `sitecustomize`."""
        for line in self._incoming:
            if line.endswith(_GREETING):
                return

    def send(self, *message: object) -> None:
        """Drops the message if the other process has ended, which `receive` reports."""
        if os.getpid() != self._owner:
            if not self._has_warned:
                self._has_warned = True
                log.warning("Cannot report progress or an outcome from a forked process")
            return
        data = pickle.dumps(message)
        with self._lock, contextlib.suppress(OSError, ValueError):
            self._outgoing.write(data)
            self._outgoing.flush()

    def receive(self) -> Iterator[tuple[Any, ...]]:
        """Yields the messages until the other process ends."""
        while True:
            try:
                message = pickle.load(self._incoming)
            except (EOFError, OSError, pickle.UnpicklingError):
                return
            yield message

    def close(self) -> None:
        with self._lock, contextlib.suppress(OSError):
            self._outgoing.close()
        self._incoming.close()

    def disconnect(self) -> None:
        """Closing the pipes would write what the parent had in its buffer when it forked."""
        nothing = os.open(os.devnull, os.O_RDWR)
        for pipe in (self._incoming, self._outgoing):
            with contextlib.suppress(OSError, ValueError):
                os.dup2(nothing, pipe.fileno(), inheritable=False)
        os.close(nothing)


def _disconnect_after_fork() -> None:
    for channel in _channels:
        channel.disconnect()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_disconnect_after_fork)
