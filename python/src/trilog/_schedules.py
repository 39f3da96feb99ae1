"""The schedules that add jobs to a queue at intervals or at the times of cron expressions."""

import builtins
import contextlib
import dataclasses
import json
from collections.abc import Mapping
from typing import Any, Generic, Literal, TypedDict, Unpack
from zoneinfo import ZoneInfo

from ._async_transport import AsyncTransport
from ._deadline import within
from ._definition import Definition
from ._errors import TrilogError, invalid
from ._json import convert
from ._options import Duration, Fields, Priority, fields_of
from ._records import Input, Schedule
from ._requests import Operation, Request, addition, change
from ._transport import Transport


class ScheduleOptions(TypedDict, total=False):
    """`missed` says which of the times that an outage has missed are sent afterwards."""

    #: An interval instead of a cron expression. The times are its multiples since 1970.
    every: Duration
    #: The time zone of the cron expression, such as `Europe/Berlin`. The default is UTC.
    zone: str | ZoneInfo
    #: The key of each job.
    key: str | None
    #: The headers of each job.
    headers: Mapping[str, str]
    #: The priority of each job. The default is `normal`.
    priority: Priority
    #: With `latest`, the default, only the last missed time adds a job. With `all`, up to 1,000 do.
    missed: Literal["latest", "all"]


class _Schedules:
    def __init__(self, queue: Definition) -> None:
        self._queue = queue

    def _schedule_of(self, fields: Fields) -> Schedule[Any]:
        action = "read the schedule"
        schedule: Schedule[Any] = convert(Schedule, fields, action)
        # One schedule that another release has set must not hide the rest of a list.
        with contextlib.suppress(ValueError, TrilogError):
            data = convert(self._queue.input, json.loads(schedule.message), action)
            return dataclasses.replace(schedule, data=data)
        return schedule

    def _send(self, method: str, *path: str, fields: Fields | None = None) -> Operation[Fields]:
        make = Request if method == "GET" else change
        return self._queue.send(make(method, self._queue.topic_path("schedules", *path), fields))

    def _set(
        self, name: str, cron: str | None, data: object, more: ScheduleOptions
    ) -> Operation[Schedule]:
        if not (isinstance(cron, str) if more.get("every") is None else cron is None):
            reason = 'give a cron expression, such as "*/5 * * * *", or else the option every'
            raise invalid(f"set schedule {name}", reason)
        self._queue.require_effective(more)
        text = self._queue.encode(data, f"set schedule {name} with this input")
        if self._queue.check_schedule is not None:
            self._queue.check_schedule(name, text)
        fields = {"text": text, **fields_of(more, ScheduleOptions)}
        if cron is not None:
            fields["cron"] = cron
        return self._schedule_of((yield from self._send("PUT", name, fields=fields))["schedule"])

    def _if_present(self, method: str, name: str) -> Operation[Fields | None]:
        try:
            return (yield from self._send(method, name))
        except TrilogError as error:
            if error.code != "no_such_schedule":
                raise
            is_final = error.response.get("final")
            if method == "DELETE" and error._follows_lost_response and not is_final:
                # A delayed attempt may still delete a schedule that is set in the meantime.
                message = (
                    f"{error}. An earlier attempt may have deleted it, or may still arrive. If you "
                    "set a schedule with this name again, check later that it still exists"
                )
                raise TrilogError("outcome_unknown", message) from error
            return None

    def _get(self, name: str) -> Operation[Schedule | None]:
        response = yield from self._if_present("GET", name)
        return None if response is None else self._schedule_of(response["schedule"])

    def _list(self) -> Operation[list[Schedule]]:
        return [self._schedule_of(fields) for fields in (yield from self._send("GET"))["schedules"]]

    def _change_state(self, name: str, verb: str) -> Operation[Schedule]:
        return self._schedule_of((yield from self._send("POST", name, verb, fields={}))["schedule"])

    def _run_now(self, name: str) -> Operation[str]:
        request = addition(self._queue.topic_path("schedules", name, "run"), {})
        return str((yield from self._queue.send(request))["address"])


class Schedules(_Schedules, Generic[Input]):
    """The schedules of a queue. The cluster runs them, so no process of yours has to."""

    def __init__(self, transport: Transport, queue: Definition) -> None:
        super().__init__(queue)
        self._run = transport.run

    def set(
        self,
        name: str,
        cron: str | None = None,
        data: Input | None = None,
        **options: Unpack[ScheduleOptions],
    ) -> Schedule[Input]:
        """Creates or replaces a schedule. It is safe to call at every start of a program.

        It needs either `cron` or `every`. A paused schedule stays paused.
        """
        return self._run(self._set(name, cron, data, options))

    def get(self, name: str) -> Schedule[Input] | None:
        """Returns a schedule, or None if there is none with this name."""
        return self._run(self._get(name))

    def list(self) -> builtins.list[Schedule[Input]]:
        """Returns all schedules, sorted by name."""
        return self._run(self._list())

    def run_now(self, name: str, *, timeout: Duration | None = None) -> str:
        """Adds the job of a schedule now, and returns its address."""
        return self._run(within(timeout, self._run_now(name)))

    def pause(self, name: str) -> Schedule[Input]:
        """Stops the ticks of a schedule until `resume`."""
        return self._run(self._change_state(name, "pause"))

    def resume(self, name: str) -> Schedule[Input]:
        """Continues with the first tick after now, and skips those of the pause."""
        return self._run(self._change_state(name, "resume"))

    def delete(self, name: str) -> bool:
        """Deletes a schedule, and returns whether it existed."""
        return self._run(self._if_present("DELETE", name)) is not None


class AsyncSchedules(_Schedules, Generic[Input]):
    """The asyncio form of `Schedules`."""

    def __init__(self, transport: AsyncTransport, queue: Definition) -> None:
        super().__init__(queue)
        self._run = transport.run

    async def set(
        self,
        name: str,
        cron: str | None = None,
        data: Input | None = None,
        **options: Unpack[ScheduleOptions],
    ) -> Schedule[Input]:
        """See `Schedules.set`."""
        return await self._run(self._set(name, cron, data, options))

    async def get(self, name: str) -> Schedule[Input] | None:
        """See `Schedules.get`."""
        return await self._run(self._get(name))

    async def list(self) -> builtins.list[Schedule[Input]]:
        """See `Schedules.list`."""
        return await self._run(self._list())

    async def run_now(self, name: str, *, timeout: Duration | None = None) -> str:
        """See `Schedules.run_now`."""
        return await self._run(within(timeout, self._run_now(name)))

    async def pause(self, name: str) -> Schedule[Input]:
        """See `Schedules.pause`."""
        return await self._run(self._change_state(name, "pause"))

    async def resume(self, name: str) -> Schedule[Input]:
        """See `Schedules.resume`."""
        return await self._run(self._change_state(name, "resume"))

    async def delete(self, name: str) -> bool:
        """See `Schedules.delete`."""
        return await self._run(self._if_present("DELETE", name)) is not None
