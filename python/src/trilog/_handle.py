"""The handles through which an application follows one job."""

import dataclasses
import math
import re
from collections.abc import AsyncIterator, Iterator
from typing import Any, Generic

from . import _clock as time
from ._async_transport import AsyncTransport
from ._cluster import ClusterRestoredError, cluster_of
from ._definition import Definition, topic_exists
from ._errors import TrilogError, invalid
from ._history import JobHistory, history_of
from ._json import convert
from ._options import Duration, Fields, seconds_of
from ._records import JobFailedError, JobStatus, Output
from ._requests import RESPONSE_TIMEOUT, Operation, Pause, Request, is_outage, path_of, request_id
from ._returned import refusal_of_result
from ._transport import Transport

_LONG_POLL_SECONDS = 20
#: An old job is found by a search of the history.
_HISTORY_TIMEOUT = 35
#: A long poll lasts whole seconds, so the last fraction of a wait consists of short polls.
_SHORT_POLL_SECONDS = 0.05
#: The offsets of a queue jump by this much when a backup is restored.
_OFFSET_JUMP = 10**12
#: Asks for the ids of partitions.
PIN_HEADERS = {"trilog-pin": "true"}


def reference_of(address: str | None, id: str | None) -> Fields:
    if (address is None) == (id is None):
        raise invalid("find job", "give either an address or an id")
    return {"address": address} if id is None else {"id": id}


def _situation_of(job: Fields) -> str:
    """Retries outlast most waits, so the caller of a failing job often sees no other error."""
    cause = f". Its last error was: {job['error']['message']}" if job["error"] else ""
    return f"it is still {job['state']}{cause}"


def _unscanned_status(address: str) -> Fields:
    """Returns the response for a stored job whose group does not exist yet."""
    absent = dict.fromkeys(field.name for field in dataclasses.fields(JobStatus))
    job = {**absent, "address": address, "state": "unscanned", "ended": False, "attempts": 0}
    job["superseded"] = False
    return {"job": job, "keeps_results": True, "version": 0}


@dataclasses.dataclass
class _Pin:
    """The cluster in which an address names its job, or None before the first response."""

    cluster: str | None = None
    #: It distinguishes an added job from one at its address in a later topic of the same name.
    partition_id: str | None = None

    def apply(self, request: Request) -> Request:
        headers = {"trilog-partition-id": self.partition_id} if self.partition_id else None
        return dataclasses.replace(request, cluster=self.cluster, headers=headers)

    def follow_restore(self, address: str, error: ClusterRestoredError) -> Operation[None]:
        """Raises `no_such_job` if the backup lacked the job, whose address another may have now."""
        if (match := re.fullmatch(r"([^/]+)/(\d+)/(\d+)", address)) is None:
            raise error
        topic, partition, offset = match.groups()
        origin = yield Request("GET", path_of("topics", topic, "origin"), headers=PIN_HEADERS)
        # After a second restore, only the backup of the cluster in between is known.
        if origin["restored_from"] not in (None, error.lost):
            raise error
        end = dict(enumerate(origin["end_offsets"])).get(int(partition))
        # An address that was given as text may come from a client that found the restore earlier.
        is_new_job = self.cluster is None and int(offset) - (end or 0) >= _OFFSET_JUMP
        lost_ids, ids = origin.get("lost_partition_ids", []), origin.get("partition_ids", [])
        is_other_topic = self.partition_id and lost_ids and self.partition_id not in lost_ids
        if self.partition_id and self.cluster == cluster_of(origin):
            # A concurrent call has moved this pin already.
            return
        if is_other_topic or (int(offset) >= (end or 0) and not is_new_job):
            self.cluster = error.lost
            reason = "the cluster was restored from a backup that does not have it. Add it again"
            raise TrilogError("no_such_job", f"Cannot find job {address}: {reason}") from None
        partition_id = dict(zip(lost_ids, ids, strict=False)).get(self.partition_id)
        self.cluster, self.partition_id = cluster_of(origin), partition_id


class _Wait:
    """One call that reads the status of a job, perhaps many times."""

    def __init__(self, handle: _Handle, timeout: Duration | None) -> None:
        self._handle = handle
        self._queue = handle._queue
        self._reference = handle._reference
        self._pin = handle._pin if "address" in self._reference else _Pin()
        self._timeout = math.inf if timeout is None else seconds_of("timeout", timeout)
        self._began = time.monotonic()
        self._deadline = self._began + self._timeout
        self._last: Fields | None = None

    def read(self, timeout: float | None = None, **condition: int) -> Operation[Fields]:
        limit = RESPONSE_TIMEOUT + condition.get("wait_seconds", 0)
        fields = {**self._reference, **condition}
        since = self._began if condition.get("wait_seconds") else None
        path = self._queue.group_path("job")
        request = Request(
            "GET", path, fields, limit, timeout, waiting_since=since, extends_until=self._deadline
        )
        if since is not None and self._last is None:
            # The job may have ended already, so the first read must not queue behind other waits.
            request = dataclasses.replace(request, short_poll_timeout=self._timeout)
        try:
            response = yield from self._handle._send(request, self._pin)
        except TrilogError as error:
            if self._last is not None or not self._awaits_group(error):
                raise
            response = _unscanned_status(self._reference["address"])
        self._last = response
        self._pin.cluster = cluster_of(response) or self._pin.cluster
        # A later job with the same id must not take over the wait.
        self._reference = {"address": response["job"]["address"]}
        return response

    def result(self) -> Operation[Any]:
        # A short first wait answers for a quick job, and soon reveals a queue without results.
        may_wait = self._handle._is_added and self._timeout >= 2
        response = yield from (self._poll(wait_seconds=1) if may_wait else self._poll())
        while response["keeps_results"] and not response["job"]["ended"]:
            response = yield from self._poll()
        status = self.status_of(response)
        if (refusal := refusal_of_result(response["job"]["result"], status.address)) is not None:
            raise refusal
        if status.state == "done" and (response["keeps_results"] or status.result is not None):
            return status.result
        if status.ended and status.state not in ("forgotten", "done"):
            raise JobFailedError(status)
        action = f"Cannot get the result of job {status.address}"
        if not response["keeps_results"]:
            reason = f"{self._queue.label} keeps no results. Set its keep_results"
            raise TrilogError("results_not_kept", f"{action}: {reason}")
        cause = (
            f"older than {self._queue.name}, which therefore never received it, or"
            if self._queue.event
            else "finished, but"
        )
        reason = (
            f"it is {cause} its result has expired, was evicted or was never stored. To keep "
            "results longer, raise keep_results"
        )
        raise TrilogError("forgotten", f"{action}: {reason}")

    def change(self) -> Operation[JobStatus[Any] | None]:
        """Returns the next status, or None after that of a job that has ended."""
        if self._last is None:
            return self.status_of((yield from self._poll()))
        if self._last["job"]["ended"]:
            return None
        version = self._last["version"]
        while (response := (yield from self._poll(known_version=version)))["version"] == version:
            pass
        return self.status_of(response)

    def status_of(self, response: Fields) -> JobStatus[Any]:
        job = response["job"]
        kind = self._queue.output if job["state"] == "done" else None
        status: JobStatus[Any] = convert(JobStatus, {**job, "result": None}, "read the status")
        is_refused = refusal_of_result(job["result"], status.address) is not None
        result = None if is_refused else convert(kind, job["result"], "use the result of the job")
        return dataclasses.replace(status, id=status.id or self._handle._id, result=result)

    def _poll(self, **condition: int) -> Operation[Fields]:
        """Reads the status, with a long poll once an earlier read has identified the job."""
        # A long poll at a server that has lost power fails only after the deadline. The job may
        # have ended long before, so one more read follows.
        has_long_poll_failed = False
        while True:
            remaining = max(0, self._deadline - time.monotonic())
            if self._last is not None:
                if remaining == 0 and not has_long_poll_failed:
                    raise self._timeout_error(_situation_of(self._last["job"]))
                condition["wait_seconds"] = int(min(_LONG_POLL_SECONDS, remaining))
                if remaining < 1:
                    yield Pause(min(remaining, _SHORT_POLL_SECONDS))
            # This loop repeats a long poll itself, because its time must shrink.
            patience = 0 if condition.get("wait_seconds") else max(1, remaining)
            try:
                return (yield from self.read(patience, **condition))
            except TrilogError as error:
                if not self._awaits_group(error) and not is_outage(error):
                    raise
                has_long_poll_failed = bool(condition.pop("wait_seconds", 0))
                if time.monotonic() >= self._deadline and not has_long_poll_failed:
                    raise self._timeout_error(str(error)) from error
            yield Pause(min(remaining, 0.25))

    def _awaits_group(self, error: TrilogError) -> bool:
        """A user who may only add jobs cannot create the group, which a worker then does."""
        return error.code == "no_such_group" and self._handle._is_added

    def _timeout_error(self, reason: str) -> TrilogError:
        job = next(iter(self._reference.values()))
        message = f"Cannot wait for job {job} for more than {self._timeout:g} seconds: {reason}"
        return TrilogError("deadline_exceeded", message)


class _Handle:
    _is_added = False

    def __init__(self, queue: Definition, reference: Fields, id: str | None) -> None:
        self._queue = queue
        self._reference = reference
        self._id = id
        self._pin = _Pin()

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {next(iter(self._reference.values()))}>"

    def _send(self, request: Request, pin: _Pin | None = None) -> Operation[Fields]:
        """Repeats the request in a restored cluster that has the same job."""
        address, pin = (request.fields or {}).get("address"), pin or self._pin
        while True:
            pinned = pin.apply(request)
            try:
                with self._queue.own_errors():
                    response = yield from self._send_with_group(pinned)
            except ClusterRestoredError as error:
                if address is not None:
                    yield from pin.follow_restore(address, error)
                continue
            if address is not None:
                pin.cluster = cluster_of(response)
            return response

    def _send_with_group(self, request: Request) -> Operation[Fields]:
        try:
            return (yield request)
        except TrilogError as error:
            if error.code != "no_such_group":
                raise
            request = dataclasses.replace(request, is_retry=error._follows_lost_response)
        # Reading a job must not bring back a queue or a subscription that was deleted.
        if self._queue.event or not (yield from topic_exists(self._queue.name)):
            reason = f"{self._queue.label} does not exist"
            raise TrilogError("no_such_job", f"Cannot find the job: {reason}")
        self._queue.is_created = False
        yield from self._queue.create()
        return (yield request)

    def _status(self) -> Operation[JobStatus[Any]]:
        wait = _Wait(self, None)
        return wait.status_of((yield from wait.read()))

    def _signal(self, name: str, value: object, signal_id: str | None) -> Operation[bool]:
        fields = {**self._reference, "name": name, **request_id()}
        if signal_id is not None:
            fields["signal_id"] = signal_id
        if value is not None:
            fields["value"] = self._queue.values.stored(value, None, "send the signal")

        def is_inconclusive(response: Fields) -> bool:
            # A wait may consume the other signal, or another job may get the id.
            is_absent = response.get("code") in ("no_such_job", "job_finished")
            return response.get("stored") is False or (is_absent and "id" in self._reference)

        path = self._queue.group_path("job", "signal")
        request = Request("POST", path, fields, is_inconclusive=is_inconclusive, kind="addition")
        return bool((yield from self._send(request))["stored"])

    def _timeline(self) -> Operation[dict[str, Any]]:
        request = Request("GET", self._queue.group_path("job", "timeline"), self._reference)
        response = yield from self._send(request)
        timeline = {name: response[name] for name in ("parent", "steps", "signals")}
        if "lifetime" in response:
            timeline["lifetime"] = response["lifetime"]
        return timeline

    def _step_value(self, name: str) -> Operation[Any]:
        fields = {**self._reference, "name": name}
        request = Request("GET", self._queue.group_path("job", "step"), fields)
        return (yield from self._send(request))["value"]

    def _history(self) -> Operation[JobHistory]:
        path = self._queue.group_path("job", "history")
        request = Request("GET", path, self._reference, _HISTORY_TIMEOUT)
        return history_of((yield from self._send(request)))


class JobHandle(_Handle, Generic[Output]):
    """One job. Its methods raise `no_such_job` if it never existed or its id is forgotten."""

    def __init__(
        self, transport: Transport, queue: Definition, reference: Fields, id: str | None
    ) -> None:
        super().__init__(queue, reference, id)
        self._run = transport.run

    def status(self) -> JobStatus[Output]:
        """Returns the state, the progress and the result as they are now."""
        return self._run(self._status())

    def result(self, timeout: Duration | None = 60) -> Output:
        """Waits for the value that the handler returns, also through retries and failovers.

        Raises `JobFailedError`, or a `TrilogError` with the code `deadline_exceeded`, `forgotten`
        or `results_not_kept`, or `invalid_argument` if JSON would have changed the result.
        A timeout of None sets no limit.
        """
        result: Output = self._run(_Wait(self, timeout).result())
        return result

    def watch(self, timeout: Duration | None = None) -> Iterator[JobStatus[Output]]:
        """Yields the status at once and after each change, until the job is finished or dead."""
        wait = _Wait(self, timeout)
        while status := self._run(wait.change()):
            yield status

    def signal(self, name: str, value: object = None, *, id: str | None = None) -> bool:
        """Sends a signal. The job need not be waiting yet, and signals with one name queue up.

        It raises `job_finished` if the job is finished, or if its wait has timed out and its next
        wait does not accept the signal. If the job has not decided that within the client's
        timeout, it raises `unavailable`, and stores nothing. It returns True, except for a
        `trilog-wake` that finds another one pending.

        An `id`, such as that of a webhook, makes the call safe to repeat. A signal with the name
        and the id of one of the job's last 1,000 signals succeeds without an effect.
        """
        return self._run(self._signal(name, value, id))

    def timeline(self) -> dict[str, Any]:
        """Returns the `parent`, `steps`, `signals` and `lifetime` of an unfinished job.

        `TimelineDict` declares them. `history().timeline` has the first three as records, with
        `datetime` for times.
        """
        return self._run(self._timeline())

    def step_value(self, name: str) -> Any:
        """Returns the value of one step or cursor of an unfinished job in full, as plain JSON.

        It raises `no_such_step` if the job has not stored that value, or is finished.
        """
        return self._run(self._step_value(name))

    def history(self) -> JobHistory:
        """Returns the input, result, errors, steps and log lines, without converting them.

        Once the job has finished, its queue needs a history for that.
        """
        return self._run(self._history())


class AsyncJobHandle(_Handle, Generic[Output]):
    """The asyncio form of `JobHandle`."""

    def __init__(
        self, transport: AsyncTransport, queue: Definition, reference: Fields, id: str | None
    ) -> None:
        super().__init__(queue, reference, id)
        self._run = transport.run

    async def status(self) -> JobStatus[Output]:
        """See `JobHandle.status`."""
        return await self._run(self._status())

    async def result(self, timeout: Duration | None = 60) -> Output:
        """See `JobHandle.result`."""
        result: Output = await self._run(_Wait(self, timeout).result())
        return result

    async def watch(self, timeout: Duration | None = None) -> AsyncIterator[JobStatus[Output]]:
        """See `JobHandle.watch`."""
        wait = _Wait(self, timeout)
        while status := await self._run(wait.change()):
            yield status

    async def signal(self, name: str, value: object = None, *, id: str | None = None) -> bool:
        """See `JobHandle.signal`."""
        return await self._run(self._signal(name, value, id))

    async def timeline(self) -> dict[str, Any]:
        """See `JobHandle.timeline`."""
        return await self._run(self._timeline())

    async def step_value(self, name: str) -> Any:
        """See `JobHandle.step_value`."""
        return await self._run(self._step_value(name))

    async def history(self) -> JobHistory:
        """See `JobHandle.history`."""
        return await self._run(self._history())


class AddedJob(JobHandle[Output]):
    """A stored job. If it is a `duplicate`, it is the earlier job with the same id."""

    _is_added = True

    def __init__(self, transport: Transport, queue: Definition, stored: Fields) -> None:
        super().__init__(transport, queue, {"address": stored["address"]}, stored["id"])
        self._pin = _Pin(stored.get("cluster"), stored.get("partition_id"))
        #: The address of the job, as `topic/partition/offset`.
        self.address: str = stored["address"]
        #: Whether a job with the same id already existed, so that none was added.
        self.duplicate: bool = stored["duplicate"]


class AsyncAddedJob(AsyncJobHandle[Output]):
    """The asyncio form of `AddedJob`."""

    _is_added = True

    def __init__(self, transport: AsyncTransport, queue: Definition, stored: Fields) -> None:
        super().__init__(transport, queue, {"address": stored["address"]}, stored["id"])
        self._pin = _Pin(stored.get("cluster"), stored.get("partition_id"))
        #: The address of the job, as `topic/partition/offset`.
        self.address: str = stored["address"]
        #: Whether a job with the same id already existed, so that none was added.
        self.duplicate: bool = stored["duplicate"]
