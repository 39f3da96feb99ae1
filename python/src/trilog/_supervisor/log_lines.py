"""Sends the log lines of one queue's jobs. It drops those that it cannot store or keep."""

import asyncio
import contextlib
import math
from dataclasses import dataclass, field

from .. import _clock
from .._attempt_log import Line, counted_lines
from .._batches import batches
from .._errors import TrilogError
from .._options import Fields
from .._requests import Request, request_id
from .leases import Leases
from .wakeup import Wakeup

#: These sizes include an estimate of the objects that hold a line.
MAX_UNSENT_BYTES = 8 * 1024 * 1024
_LINE_OBJECT_BYTES = 256
#: A server shortens an item of more than 64 KiB, and JSON may make a text six times as long.
_ITEM_BYTES = 48 * 1024
_BATCH_BYTES = 128 * 1024
_LINGER_SECONDS = 0.25
_DELIVERY_SECONDS = 30
#: How long a worker that stops waits for its last lines.
_FLUSH_SECONDS = 3
_WARNING_SECONDS = 60
#: For at most this many jobs, the log says how many lines were dropped.
_MAX_DROPPING_JOBS = 1_000


@dataclass
class _Item:
    address: str
    attempt: int
    cluster: str | None
    lines: list[Fields] = field(default_factory=list)
    size: int = 0


class LogLines:
    def __init__(self, leases: Leases) -> None:
        self._leases = leases
        self._items: list[_Item] = []
        self._last_items: dict[str, _Item] = {}
        self._dropped: dict[str, tuple[Line, int]] = {}
        self._unsent_bytes = 0
        self._warned_at = -math.inf
        self._wakeup = Wakeup()
        self._is_empty = asyncio.Event()
        self._is_empty.set()

    def add(self, address: str, line: Line) -> None:
        if self._unsent_bytes >= MAX_UNSENT_BYTES:
            if address in self._dropped or len(self._dropped) < _MAX_DROPPING_JOBS:
                self._dropped[address] = line, self._dropped.get(address, (line, 0))[1] + 1
            return self._warn(
                "jobs write log lines faster than the cluster can store them. Log less"
            )
        item = self._last_items.get(address)
        is_same = item is not None and (item.attempt, item.cluster) == (line.attempt, line.cluster)
        if item is None or not is_same or item.size >= _ITEM_BYTES:
            item = self._last_items[address] = _Item(address, line.attempt, line.cluster)
            self._items.append(item)
        item.lines.append({"text": line.text, "time_ms": line.time_ms})
        size = line.size + _LINE_OBJECT_BYTES
        item.size += size
        self._unsent_bytes += size
        self._is_empty.clear()
        self._wakeup.set_within(_LINGER_SECONDS if self._unsent_bytes < 4 * _BATCH_BYTES else 0)

    async def run(self) -> None:
        while True:
            await self._wakeup.wait()
            items, self._items, self._last_items = self._items, [], {}
            for batch in batches(items, lambda item: item.size, _BATCH_BYTES):
                await self._send(batch)
                self._unsent_bytes -= sum(item.size for item in batch)
                while self._dropped and self._unsent_bytes < MAX_UNSENT_BYTES:
                    address, (line, count) = self._dropped.popitem()
                    notice = f"[{counted_lines(count)} could not be stored.]"
                    self.add(address, line._replace(text=notice))
            if not self._items:
                self._is_empty.set()

    async def flush(self) -> None:
        if self._is_empty.is_set():
            return
        self._wakeup.set()
        with contextlib.suppress(asyncio.TimeoutError):
            await asyncio.wait_for(self._is_empty.wait(), _FLUSH_SECONDS)

    async def _send(self, batch: list[_Item]) -> None:
        # After a restore, the address of an earlier job may be that of another.
        cluster = self._leases.cluster
        jobs = [
            {"address": one.address, "attempt": one.attempt, "lines": one.lines}
            for one in batch
            if one.cluster == cluster
        ]
        if not jobs:
            return
        path, fields = self._leases.queue.work_path("log"), {"jobs": jobs, **request_id()}
        try:
            await self._leases.transport.send(
                Request("POST", path, fields, timeout=_DELIVERY_SECONDS, cluster=cluster)
            )
        except TrilogError as error:
            self._warn(str(error))

    def _warn(self, reason: str) -> None:
        if (now := _clock.monotonic()) - self._warned_at >= _WARNING_SECONDS:
            self._warned_at, queue = now, self._leases.queue.name
            self._leases.warn(
                f"Cannot store log lines of queue {queue}, so they are dropped: {reason}"
            )
