"""Writes the supervisor's log through a handler process, which has the application's logging."""

import logging
from collections import deque

from .._options import Fields
from .handler_process import HandlerProcess

log = logging.getLogger("trilog")

_Record = tuple[int, str, Fields]


class LogRelay:
    """A record is kept until a process confirms it, because that process may be killed first."""

    def __init__(self) -> None:
        self._unconfirmed: dict[HandlerProcess, deque[_Record]] = {}
        self._unsent: deque[_Record] = deque()

    def write(self, level: int, text: str, fields: Fields | None = None) -> None:
        self._unsent.append((level, text, fields or {}))
        self._send()

    def warn(self, text: str) -> None:
        self.write(logging.WARNING, text)

    def add(self, process: HandlerProcess) -> None:
        self._unconfirmed[process] = deque()
        self._send()

    def confirm(self, process: HandlerProcess) -> None:
        if records := self._unconfirmed.get(process):
            records.popleft()

    def remove(self, process: HandlerProcess) -> None:
        self._unsent.extendleft(reversed(self._unconfirmed.pop(process, deque())))
        self._send()

    def write_locally(self) -> None:
        """Writes the records that are waiting for a process, if none is expected soon."""
        while self._unsent:
            level, text, fields = self._unsent.popleft()
            log.log(level, "%s", text, extra=fields)

    def _send(self) -> None:
        process = max(self._unconfirmed, key=lambda one: one.accepts_jobs, default=None)
        while process is not None and self._unsent:
            self._unconfirmed[process].append(record := self._unsent.popleft())
            process.link.send(("log", *record))
