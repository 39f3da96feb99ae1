"""Takes the jobs of one queue."""

import asyncio
import contextlib
import logging
import math
from collections.abc import Callable

from .. import _clock
from .._cluster import ClusterRestoredError, cluster_of
from .._errors import TrilogError
from .._options import Fields
from .._requests import RESPONSE_TIMEOUT, Request, is_outage
from .arrival import ArrivalReader
from .leases import Leases
from .preparation import prepare
from .wakeup import Wakeup

log = logging.getLogger("trilog")

#: The coordinator of an idle queue rests while all polls last this long.
_LONG_POLL_SECONDS = 10
#: A poll that only prefetches is soon outdated.
_SHORT_POLL_SECONDS = 1
#: An outage is logged once it has lasted this long.
_OUTAGE_SECONDS = 3
_WARNING_INTERVAL_SECONDS = 3600
_NO_JOBS = {"max": 0, "immediate": 0}
#: Only a worker that says so gets the jobs whose records have such parts.
_CAPABILITIES = {
    "trilog-knows-failures": "true",
    "trilog-knows-large-values": "true",
    "trilog-knows-library-entries": "true",
    "trilog-knows-list-above": "true",
}
_WITH_DEATHS = {**_CAPABILITIES, "trilog-takes-deaths": "true"}


class Polls:
    def __init__(
        self,
        leases: Leases,
        worker_name: str,
        demand: Callable[[], Fields | None],
        takes_deaths: Callable[[], bool],
        on_response: Callable[[Fields, int], None],
        on_restored: Callable[[str], None],
        on_arrival: Callable[[], None],
    ) -> None:
        """`on_response` also gets the number of the jobs that were taken to start at once."""
        self._leases = leases
        self._identity = leases.identity
        self._worker_name = worker_name
        self._demand = demand
        self._takes_deaths = takes_deaths
        self._on_response = on_response
        self._on_restored = on_restored
        self._on_arrival = on_arrival
        #: The cluster of the last jobs. A poll must learn of its loss, to create the queue again.
        self._cluster: str | None = None
        self._failed_polls = 0
        self._is_polling = False
        self._is_stopping = False
        self._warned_at = -math.inf
        self._ending: asyncio.Task[None] | None = None
        self._last_poll_ended = Wakeup()
        #: Must be set whenever the demand may have grown.
        self.wakeup = Wakeup()

    @property
    def is_polling(self) -> bool:
        return self._is_polling

    async def run(self) -> None:
        """Returns after `stop`, once no response with jobs can arrive any more."""
        try:
            while not self._is_stopping:
                if demand := self._demand() or (_NO_JOBS if self._identity.must_list else None):
                    try:
                        await self._take(demand)
                    except ClusterRestoredError as error:
                        self._on_restored(error.lost)
                        self._cluster = None
                        await prepare(self._leases)
                else:
                    await self.wakeup.wait()
            if self._ending is not None:
                await self._ending
        finally:
            if self._ending is not None:
                self._ending.cancel()
        if self._identity.must_list:
            await self._list_jobs()

    def stop(self) -> None:
        if self._is_polling and not self._is_stopping:
            self._ending = asyncio.create_task(self._end_poll())
        self._is_stopping = True
        self.wakeup.set()

    async def leave(self) -> None:
        """The group would otherwise list the worker until its lease expires."""
        if self._identity.is_accepted and not self._identity.has_left:
            # The worker must not fail because of a server that hangs.
            with contextlib.suppress(asyncio.TimeoutError):
                await asyncio.wait_for(self._list_jobs(), _SHORT_POLL_SECONDS)
        if self._identity.has_left and self._identity.must_list:
            with contextlib.suppress(asyncio.TimeoutError):
                await asyncio.wait_for(self._list_jobs(), _SHORT_POLL_SECONDS)

    async def _end_poll(self) -> None:
        """The request is repeated, because it may overtake the poll.

        If the poll's server hangs, the request must reach another one before the worker exits.
        """
        while self._is_polling:
            await self._list_jobs(response_timeout=_SHORT_POLL_SECONDS)
            self._last_poll_ended.set_within(_SHORT_POLL_SECONDS)
            await self._last_poll_ended.wait()

    async def _take(self, demand: Fields) -> None:
        self._is_polling = True
        try:
            response = await self._send(demand, lambda: self._is_stopping)
        except TrilogError as error:
            if not is_outage(error):
                raise
            self._failed_polls += 1
            if self._failed_polls == 2 and not self._is_stopping:
                label = self._leases.queue.label
                self._leases.warn(f"The worker of {label} waits for the cluster. {error}")
            return
        finally:
            self._is_polling, self._leases.arriving = False, None
            if self._is_stopping:
                self._last_poll_ended.set()
        self._failed_polls = 0
        if response is not None:
            self._cluster = self._leases.cluster = cluster_of(response)
            self._drop_reused_names(response)
            self._leases.names.update(job["job"] for job in response["jobs"])
            self._leases.seconds = response["lease_seconds"]
            self._on_response(response, demand["immediate"])
            if "warning" in response:
                self._log_warning(response["warning"])

    def _log_warning(self, line: str) -> None:
        if (now := _clock.monotonic()) - self._warned_at >= _WARNING_INTERVAL_SECONDS:
            self._warned_at = now
            self._leases.warn(line)

    def _drop_reused_names(self, response: Fields) -> None:
        """A handler may still end the lost job. The new one returns under another name."""
        jobs = [job for job in response["jobs"] if job["job"] not in self._leases.lost_names]
        if len(jobs) < len(response["jobs"]):
            response["jobs"] = jobs
            self._identity.record_forgotten_jobs()

    async def _list_jobs(self, response_timeout: float | None = None) -> None:
        """Ends a waiting poll, and releases the jobs that the supervisor does not know of."""
        try:
            await self._send(_NO_JOBS, None, response_timeout)
        except TrilogError as error:
            log.debug("Unknown jobs will return only when their lease expires: %s", error)

    async def _send(
        self,
        demand: Fields,
        is_obsolete: Callable[[], bool] | None,
        response_timeout: float | None = None,
    ) -> Fields | None:
        """Returns None if a later request has overtaken this one."""
        wait_seconds = demand.get("wait_seconds", self._poll_seconds(demand))
        demand = {**demand, "wait_seconds": wait_seconds, "worker_name": self._worker_name}
        queue = self._leases.queue
        demand["version"] = queue.version
        fields = self._identity.next_request(demand, self._leases.names)

        def after_failure() -> Fields:
            nonlocal fields
            self._leases.arriving = None
            self._identity.record_forgotten_jobs()
            fields = self._identity.next_request(demand, self._leases.names)
            return fields

        # The response to a request for no jobs is not passed on.
        takes_deaths = demand["max"] > 0 and self._takes_deaths()
        path = queue.lease_path("take")
        limit = response_timeout or RESPONSE_TIMEOUT + wait_seconds
        request = Request(
            "POST",
            path,
            fields,
            limit,
            _OUTAGE_SECONDS / 2,
            is_obsolete,
            next_fields=after_failure,
            cluster=self._cluster,
            headers=_WITH_DEATHS if takes_deaths else _CAPABILITIES,
            new_reader=lambda: ArrivalReader(self._record_arrival),
        )
        try:
            response = await self._leases.transport.send(request)
        except TrilogError as error:
            self._identity.record_forgotten_jobs()
            if error.code == "fenced":
                return None
            raise
        self._identity.record_success(fields)
        if "list_above" in response:
            self._identity.list_above(response["list_above"])
        return response

    def _record_arrival(self, name: str) -> None:
        if self._is_polling and name not in self._leases.lost_names:
            self._leases.arriving = name
            self._on_arrival()

    def _poll_seconds(self, demand: Fields) -> int:
        if demand["immediate"] == 0:
            return _SHORT_POLL_SECONDS
        # A poll that a server never answers must be repeated before the lease of its jobs expires.
        return max(_SHORT_POLL_SECONDS, min(_LONG_POLL_SECONDS, int(self._leases.seconds / 3)))
