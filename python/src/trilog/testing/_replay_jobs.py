"""Tests a release of a workflow's code against the unfinished jobs of a cluster."""

import asyncio
import contextlib
import logging
from collections.abc import Callable
from typing import Any

from .. import _clock, _timers
from .._async_transport import AsyncTransport
from .._attempt import Attempt
from .._definition import Definition
from .._errors import TrilogError, invalid
from .._holds import is_entry_of_handler
from .._logs import escaped
from .._options import Fields
from .._queue import BaseQueue
from .._worker.slots import MAX_THREADS_WITHOUT_SLOT
from .._worker.thread_end import run_and_clean_up
from .._worker.threads import in_thread
from .._worker.wrappers import Handler, is_async
from ._local_run import own_loop
from ._replay import Replay, Verdict
from ._replay_records import ReplayedJob, ReplayError, ReplayReport
from ._unfinished_jobs import delivery_of, read_page, read_timeline, starting_version

log = logging.getLogger("trilog")

#: Code outside steps may query a database, so only this many handlers run at a time.
_CONCURRENCY = 8
_LISTED_JOBS = 5
_STALL_SECONDS = 30


def replay_jobs(
    workflow: BaseQueue[Any, Any], handler: Callable[[Any], Any] | None = None
) -> ReplayReport:
    """Replays every unfinished job of a workflow, as a worker of the workflow's `version` would.

    `handler` replaces the declared one. The call writes nothing and runs no step, but middleware
    and the code outside steps do run. It needs the permission to consume. It cannot notice that
    the meaning of a stored value has changed.

    Raises `ReplayError` unless every job would continue. A dead job may raise an error. It warns
    once about each stored step or wait that the handler waives and does not call.
    """
    with own_loop("replay jobs", "replay_jobs_async") as loop:
        return loop.run_until_complete(replay_jobs_async(workflow, handler))


async def replay_jobs_async(
    workflow: BaseQueue[Any, Any], handler: Callable[[Any], Any] | None = None
) -> ReplayReport:
    """Like `replay_jobs`, with an `async` handler in this event loop."""
    if not isinstance(workflow, BaseQueue):
        reason = "the first argument is not a queue. Pass the queue object, not its name or handler"
        raise invalid("replay jobs", reason)
    queue = workflow._definition
    if not callable(handler := handler or queue.handler):
        raise invalid("replay jobs", "the workflow has no handler. Declare one, or pass one")
    transport = AsyncTransport(queue.connection)
    replayer = _Replayer(queue, handler, transport)
    try:
        jobs = await replayer.replay_all()
    finally:
        await transport.close()
    report = ReplayReport(jobs, list(replayer.warnings.values()))
    for line in report.warnings:
        log.warning("%s", line)
    failed = [
        job
        for job in jobs
        if job.outcome != "continues"
        and not (job.outcome == "throws" and job.address in replayer.dead)
    ]
    if not failed:
        return report
    lines = "".join(
        f"\n{job.address} ({job.outcome}): {escaped(str(job.error) or repr(job.error))}"
        for job in failed[:_LISTED_JOBS]
    )
    total = "1 unfinished job" if len(jobs) == 1 else f"{len(jobs):,} unfinished jobs"
    summary = f"{len(failed):,} of {total} would not continue"
    raise ReplayError(f"Cannot replay workflow {queue.name}: {summary}{lines}", report)


class _Slot:
    """A replay gives it up for good once it only waits for the verdict that its job is held."""

    def __init__(self, slots: asyncio.Semaphore) -> None:
        self._slots: asyncio.Semaphore | None = slots
        self._loop = asyncio.get_running_loop()

    def free(self) -> None:
        if self._slots is not None:
            self._slots.release()
            self._slots = None

    def vacate_slot(self, attempt: Attempt) -> None:
        _call_in(self._loop, self.free)

    def regain_slot(self, attempt: Attempt, wake: Callable[[], object]) -> None:
        wake()

    def lacks_slot(self, attempt: Attempt) -> bool:
        return False


def _call_in(loop: asyncio.AbstractEventLoop, call: Callable[[], object]) -> None:
    with contextlib.suppress(RuntimeError):  # A handler that has stalled may outlast the loop.
        loop.call_soon_threadsafe(call)


class _Replayer:
    def __init__(self, queue: Definition, handler: Handler, transport: AsyncTransport) -> None:
        self._queue, self._handler, self._transport = queue, handler, transport
        #: The warnings by their subjects, each for the first job that has shown it.
        self.warnings: dict[str, str] = {}
        self.dead: set[str] = set()

    async def replay_all(self) -> list[ReplayedJob]:
        slots, after = asyncio.Semaphore(_CONCURRENCY), None
        unfinished = asyncio.Semaphore(_CONCURRENCY + MAX_THREADS_WITHOUT_SLOT)
        tasks: list[asyncio.Task[ReplayedJob]] = []
        try:
            while True:
                page = await self._transport.run(read_page(self._queue, after))
                self.warnings.update((line, line) for line in page.get("warnings", []))
                for listed in page["jobs"]:
                    await unfinished.acquire()
                    await slots.acquire()
                    tasks.append(asyncio.create_task(self._replay(listed, _Slot(slots))))
                    tasks[-1].add_done_callback(lambda _: unfinished.release())
                if (after := page["next"]) is None:
                    return list(await asyncio.gather(*tasks))
        finally:
            for task in tasks:
                task.cancel()

    async def _replay(self, listed: Fields, slot: _Slot) -> ReplayedJob:
        address, id, version = listed["address"], listed["id"], 0
        if listed["state"] == "dead":
            self.dead.add(address)
        try:
            timeline = await self._transport.run(read_timeline(self._queue, address))
            version = starting_version(timeline, self._queue.version)
            needed = timeline.get("lifetime", {}).get("highest_version", 0)
            if needed > self._queue.version:
                reason = (
                    f"version {needed} of the workflow has already run it, and a job never "
                    "returns to a lower version"
                )
                advice = f"Give this code a version higher than {needed}"
                error = invalid("replay the job", f"{reason}. {advice}")
                return ReplayedJob(address, id, version, "postponed", error=error)
            verdict = await self._verdict_on(delivery_of(listed, timeline, version), slot)
        except TrilogError as error:
            return ReplayedJob(address, id, version, "unreadable", error=error)
        finally:
            slot.free()
        # `pytest.fail` and `pytest.skip` are meant for the test.
        if verdict.error is not None and not isinstance(verdict.error, Exception):
            raise verdict.error
        entries, used = timeline["steps"], {*verdict.called, *verdict.waived}
        uncalled = [one for one in entries if is_entry_of_handler(one) and one["name"] not in used]
        if version == 0 and verdict.outcome == "continues":
            self._advise_on_adoption(address, verdict, uncalled)
        skipped = {*verdict.waived} - {*verdict.called}
        self._warn_about_waivers(address, [one for one in entries if one["name"] in skipped])
        ended = {one["name"] for one in entries if one["ended_at"] is not None}
        next_calls = [name for name in verdict.called if name not in ended]
        names = [one["name"] for one in uncalled]
        return ReplayedJob(address, id, version, verdict.outcome, next_calls, names, verdict.error)

    async def _verdict_on(self, job: Fields, slot: _Slot) -> Verdict:
        loop, replay = asyncio.get_running_loop(), Replay(self._queue, self._handler, job)
        replay.slot_owner = slot
        if is_async(self._handler):
            run: asyncio.Future[None] = loop.create_task(replay.run_async())
        else:
            thread = in_thread("trilog-replay", lambda: run_and_clean_up(replay.run_blocking))
            run = asyncio.wrap_future(thread)
        try:
            await _timers.wait(run, _STALL_SECONDS)
            reason = (
                f"its handler has reached no new step within {_STALL_SECONDS} seconds. Check what "
                "it waits for outside steps, such as a limiter that jobs share"
            )
            message = f"Cannot check the job with replay_jobs: {reason}"
            stall = TrilogError("deadline_exceeded", message)
            replay.abort("retry", {"error": str(stall)}, stall, _clock.monotonic())
        finally:
            run.cancel()
        return replay.verdict

    def _warn_about_waivers(self, address: str, skipped: list[Fields]) -> None:
        """No replay can tell whether a waived step has decided the rest of its job."""
        for entry in filter(is_entry_of_handler, skipped):
            name, noun = entry["name"], "step" if entry["kind"] == "step" else "wait"
            line = (
                f"Job {address} has stored {noun} {name!r}, which this handler skips with "
                "job.waive. If the outcome of that call decided what the job does next, keep the "
                "old code behind a check of job.version instead"
            )
            self.warnings.setdefault(f"waived {name}", line)

    def _advise_on_adoption(self, address: str, verdict: Verdict, uncalled: list[Fields]) -> None:
        """A job of version 0 is allowed what the same code is refused in every new job."""
        refusal = "which a new job may not do"
        if verdict.cursors_outside_steps:
            usage = f"uses cursor {verdict.cursors_outside_steps[0]!r} outside steps"
            line = f"Job {address} {usage}, {refusal}. Move its loop into one step"
            self.warnings.setdefault("cursor", line)
        elif uncalled:
            name, is_step = uncalled[0]["name"], uncalled[0]["kind"] == "step"
            nesting = ". A new job may not nest steps, so make any outer step a plain function"
            line = (
                f"Job {address} began before the workflow had a version, and would continue "
                f"without calling {name!r}. If you have renamed it, keep the old name for this "
                "job, or the step will run again"
            )
            self.warnings.setdefault("uncalled", line + nesting if is_step else line)
