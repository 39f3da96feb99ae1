"""The life of one queue in a supervisor, from its preparation until its last report."""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

from .._options import Fields
from .._worker.options import WorkerOptions, default_name
from .handler_process import Assignment
from .leases import Leases
from .ledger import Ledger
from .log_lines import LogLines
from .polls import Polls
from .preparation import prepare
from .proximity import Proximity
from .turns import Turns
from .wakeup import Wakeup

Spawn = Callable[[Coroutine[Any, Any, None]], asyncio.Task[None]]


class ServedQueue:
    def __init__(
        self,
        leases: Leases,
        options: WorkerOptions,
        turns: Turns,
        proximity: Proximity,
        spawn: Spawn,
        on_ready: Callable[[], None],
    ) -> None:
        """`spawn` starts a task whose failure stops the worker."""
        self._turns = turns
        self._changed = Wakeup()
        self.ledger = Ledger(leases, options.prefetch, turns, self.wake, options.abort_when_cut_off)
        name = options.name or default_name()
        ledger, on_arrival = self.ledger, self.ledger.renewals.schedule

        def receive(response: Fields, immediate: int) -> None:
            if response["jobs"]:
                proximity.record_jobs(leases.queue.work_path("near"), leases.identity.id, name)
            ledger.receive(response, immediate)

        self._polls = Polls(
            leases,
            name,
            ledger.demand,
            ledger.takes_deaths,
            receive,
            ledger.leave_cluster,
            on_arrival,
        )
        self.is_ready = False
        self.polling = spawn(self._poll(leases, on_ready))
        self._renewing = spawn(self.ledger.renewals.run())
        self._reporting = spawn(self.ledger.reports.run())
        self.log_lines = LogLines(leases)
        self._logging = spawn(self.log_lines.run())
        self._reporting.add_done_callback(lambda _: self.wake())
        #: Ends after `stop`, once no process has the queue and all its outcomes are reported.
        self.ended = spawn(self._await_end())

    def wake(self) -> None:
        self._polls.wakeup.set()
        self._changed.set()

    def begin_turn(self, assignment: Assignment) -> None:
        """A poll that is still waiting shows that the queue has no job for the turn."""
        assignment.awaits_turn = False
        if self.is_ready and not self._polls.is_polling:
            assignment.has_turn = True
        else:
            assignment.end_turn(False)
        self.wake()

    def stop(self, abandon_poll_at: float) -> None:
        """Takes no more jobs. A server may hang, so the last poll is awaited only for a while."""
        self._polls.stop()
        if self.is_ready:
            asyncio.get_running_loop().call_at(abandon_poll_at, self.polling.cancel)
        else:
            self.polling.cancel()

    async def _poll(self, leases: Leases, on_ready: Callable[[], None]) -> None:
        with leases.queue.own_errors("run the jobs of"):
            await prepare(leases)
            self.is_ready = True
            on_ready()
            await self._polls.run()

    async def _await_end(self) -> None:
        ledger = self.ledger
        try:
            await asyncio.wait([self.polling])
            while ledger.assignments or (ledger.reports.pending and not self._reporting.done()):
                await self._changed.wait()
            if not self.polling.cancelled():
                await self._polls.leave()
            await self.log_lines.flush()
        finally:
            self._turns.forget(ledger)
            for task in (self.polling, self._renewing, self._reporting, self._logging):
                task.cancel()
