"""Renews the leases of one queue, and sends the progress of its jobs with them."""

import asyncio
from collections.abc import Callable

from .. import _clock
from .._batches import batches
from .._cluster import ClusterRestoredError
from .._errors import TrilogError
from .._options import Fields
from .._requests import RESPONSE_TIMEOUT, Request, is_outage
from .deadlines import Deadlines
from .leases import BATCH_CHARACTERS, INVALID_ITEM, Leases, size_of
from .wakeup import Wakeup

_PROGRESS_INTERVAL = 0.25
_CAPABILITIES = {"trilog-knows-cancelling": "true"}


class Renewals:
    def __init__(
        self,
        leases: Leases,
        on_lost: Callable[[set[str]], None],
        on_cancelling: Callable[[set[str]], None],
        on_restored: Callable[[str], None],
        deadlines: Deadlines | None,
    ) -> None:
        self._leases = leases
        self._on_lost = on_lost
        self._on_cancelling = on_cancelling
        self._on_restored = on_restored
        self._deadlines = deadlines
        self._progress: dict[str, object] = {}
        self._wakeup = Wakeup()

    def schedule(self) -> None:
        """Must be called when jobs have arrived, because a queue without leases sets no timer."""
        if self._leases.names or self._leases.arriving:
            self._wakeup.set_within(self._leases.seconds / 4)

    def set_progress(self, name: str, value: object) -> None:
        self._progress[name] = value
        self._wakeup.set()

    def forget_progress(self, name: str) -> None:
        self._progress.pop(name, None)

    async def run(self) -> None:
        while True:
            await self._wakeup.wait()
            has_progress = bool(self._progress)
            # Progress is repeated in each renewal, because a failover loses it.
            items: list[Fields] = [
                {"job": name, "progress": self._progress[name]}
                if name in self._progress
                else {"job": name}
                for name in self._leases.renewable
            ]
            cluster = self._leases.cluster
            try:
                for batch in batches(items, size_of, BATCH_CHARACTERS):
                    await self._renew(batch, cluster)
            except ClusterRestoredError as error:
                self._on_restored(error.lost)
            self.schedule()
            if has_progress:
                await asyncio.sleep(_PROGRESS_INTERVAL)

    async def _renew(self, items: list[Fields], cluster: str | None) -> None:
        leases = self._leases
        # A server that hangs must leave time to renew the lease through another one.
        limit = min(RESPONSE_TIMEOUT, max(1, leases.seconds / 4))
        path = leases.queue.lease_path("renew")
        request = Request(
            "POST", path, {"jobs": items}, limit, limit * 4, headers=_CAPABILITIES, cluster=cluster
        )
        sent_at = _clock.monotonic()
        try:
            response = await leases.transport.send(request)
        except TrilogError as error:
            if error.code in INVALID_ITEM and any("progress" in item for item in items):
                return await self._renew_without_invalid_progress(items, cluster, error)
            if not is_outage(error) and "results" not in error.response:
                raise
            response = error.response
        leases.seconds = response.get("lease_seconds", leases.seconds)
        results = response.get("results", [])
        if self._deadlines is not None:
            renewed = (result["job"] for result in results if result["status"] == "success")
            self._deadlines.confirm(renewed, sent_at)
        self._on_cancelling({result["job"] for result in results if result.get("cancelling")})
        refused = {result["job"] for result in results if result.get("code") == "fenced"}
        if fenced := refused - {leases.arriving}:
            leases.names -= fenced
            self._on_lost(fenced)

    async def _renew_without_invalid_progress(
        self, items: list[Fields], cluster: str | None, error: TrilogError
    ) -> None:
        if len(items) == 1:
            name, queue = items[0]["job"], self._leases.queue.name
            if name in self._progress and self._progress[name] is items[0]["progress"]:
                del self._progress[name]
            self._leases.warn(
                f"The server has refused a progress value of a job of queue {queue}, and the job "
                f"continues: {error}"
            )
            items = [{"job": name}]
        for item in items:
            await self._renew([item], cluster)
