"""Reports the outcomes of one queue's jobs. Those that arrive during a request form the next."""

import math
from collections import defaultdict
from collections.abc import Callable

from .._batches import batches
from .._cluster import ClusterRestoredError
from .._errors import TrilogError
from .._options import Fields
from .._requests import Request
from .leases import BATCH_CHARACTERS, INVALID_ITEM, Leases, size_of
from .wakeup import Wakeup

#: An outcome that causes this many internal errors is dropped, so that later ones can follow.
_MAX_INTERNAL_ERRORS = 6

OnResult = Callable[[Fields], None]


class Reports:
    def __init__(self, leases: Leases, on_reported: Callable[[], None]) -> None:
        self._leases = leases
        self._on_reported = on_reported
        #: The outcomes by the cluster that has leased their jobs, and by their route.
        self._by_route: defaultdict[tuple[str | None, str], list[Fields]] = defaultdict(list)
        #: The cluster of the outcomes that are being reported.
        self._cluster: str | None = None
        self._on_result: dict[str, OnResult] = {}
        self._wakeup = Wakeup()
        #: The number of outcomes that the cluster has not confirmed.
        self.pending = 0

    def add(self, name: str, route: str, fields: Fields, on_result: OnResult | None = None) -> None:
        self._by_route[self._leases.cluster, route].append({"job": name, **fields})
        if on_result is not None:
            self._on_result[name] = on_result
        self.pending += 1
        self._wakeup.set()

    async def run(self) -> None:
        while True:
            await self._wakeup.wait()
            by_route, self._by_route = self._by_route, defaultdict(list)
            for (cluster, route), items in by_route.items():
                self._cluster = cluster
                for batch in batches(items, size_of, BATCH_CHARACTERS):
                    try:
                        await self._report(route, batch)
                    except ClusterRestoredError:
                        self._abandon(batch)
                    self._leases.names.difference_update(item["job"] for item in batch)
                    self.pending -= len(batch)
                    self._on_reported()

    def _abandon(self, items: list[Fields]) -> None:
        """The jobs run again if the backup has them. The hooks must not wait for their results."""
        for item in items:
            self._leases.lost_names.add(item["job"])
            self._pass_on({"job": item["job"], "status": "success"})

    async def _report(self, route: str, items: list[Fields]) -> None:
        try:
            response = await self._send(route, {"jobs": items})
        except TrilogError as error:
            if "results" not in error.response:
                return await self._after_refusal(route, items, error)
            response = error.response
        for result in response["results"]:
            if result.get("code") == "fenced":
                self._after_fence(route, result["job"])
                continue
            if result["status"] == "failure":
                # The cluster has recorded this failure with its job.
                self._warn(f"failed: {result['message']}")
            self._pass_on(result)

    def _after_fence(self, route: str, name: str) -> None:
        """As after a fenced renewal, the attempt has no outcome, and so calls no further hook."""
        if route == "done":
            self._warn("has ended after it had lost its lease, so its result is ignored")
        self._pass_on({"job": name, "status": "success"})

    async def _after_refusal(self, route: str, items: list[Fields], error: TrilogError) -> None:
        if error.code not in (*INVALID_ITEM, "internal"):
            raise error
        if len(items) > 1:
            for item in items:
                await self._report(route, [item])
        elif error.code == "internal":
            await self._drop(route, items[0]["job"], error)
        elif route == "reject":
            raise error
        else:
            self._warn(f"is dead: {error}")
            await self._report_instead("reject", items[0]["job"], error)

    async def _drop(self, route: str, name: str, error: TrilogError) -> None:
        """The attempt fails, or a job whose result breaks every report would run for ever."""
        queue = self._leases.queue.name
        consequence = (
            "The job stays leased until its lease expires"
            if route == "release"
            else "The attempt counts as failed, so the job runs again only if it has a retry left"
        )
        self._leases.warn(
            f"Cannot report the outcome of a job of queue {queue}: {error}. {consequence}"
        )
        if route == "release":
            self._forget(name)
        else:
            await self._report_instead("retry", name, error)

    async def _report_instead(self, route: str, name: str, error: TrilogError) -> None:
        """Reports the error with which the cluster has refused the outcome of a job."""
        fields: Fields = {"job": name, "error": str(error)}
        if route == "reject":
            fields["awaits_repair"] = True
        try:
            response = await self._send(route, fields)
        except TrilogError as failure:
            if failure.code == "fenced":
                return self._after_fence(route, name)
            if failure.code != "internal":
                raise
            self._forget(name)
            response = {}
        refusal = {"job": name, "status": "failure", "code": error.code, "message": str(error)}
        self._pass_on({**response, **refusal})

    async def _send(self, route: str, fields: Fields) -> Fields:
        path, limit = self._leases.queue.lease_path(route), _MAX_INTERNAL_ERRORS
        request = Request(
            "POST", path, fields, timeout=math.inf, max_internal_errors=limit, cluster=self._cluster
        )
        return await self._leases.transport.send(request)

    def _forget(self, name: str) -> None:
        self._leases.names.discard(name)
        self._leases.identity.record_forgotten_jobs()

    def _pass_on(self, result: Fields) -> None:
        if on_result := self._on_result.pop(result["job"], None):
            on_result(result)

    def _warn(self, predicate: str) -> None:
        self._leases.warn(f"A job of queue {self._leases.queue.name} {predicate}")
