"""Gives the jobs of one queue to handler processes, and follows each until it has an outcome."""

import asyncio
import math
from collections import defaultdict
from collections.abc import Callable
from typing import cast

from .. import _clock as time
from .._attempt import Terms
from .._options import Fields
from .._worker.protocol import AT_ONCE, START_SECONDS, may_fail
from .deadlines import Deadlines
from .demand import Demand
from .handler_process import Assignment, Delivery
from .leases import Leases
from .renewals import Renewals
from .reports import Reports
from .turns import Turns

#: The worker takes no jobs while this many outcomes are waiting to be reported.
_MAX_UNREPORTED = 1_000
#: A timer of asyncio may fire as early as the resolution of its clock.
_CLOCK_SECONDS = 0.001 + time.RESOLUTION_SECONDS
#: Any other release would count as the interruption of a step.
_UNSTARTED = {**AT_ONCE, "steps_ended": True}


class Ledger:
    def __init__(
        self,
        leases: Leases,
        prefetch: int,
        turns: Turns,
        on_change: Callable[[], None],
        abort_when_cut_off: bool = False,
    ) -> None:
        """`on_change` is called when there may be room for jobs, or nothing may be left to do."""
        self._leases = leases
        self._demand = Demand(prefetch)
        self._turns = turns
        self._on_change = on_change
        self._paused_until = 0.0
        #: The dead jobs that have arrived while no process could call `on_dead`.
        self._deaths: list[Fields] = []
        self.assignments: list[Assignment] = []
        self.last_start = -math.inf
        self._deadlines = Deadlines(leases, self._give_up) if abort_when_cut_off else None
        self.renewals = Renewals(
            leases, self._lose, self._cancel, self.leave_cluster, self._deadlines
        )
        self.reports = Reports(leases, on_change)

    def demand(self) -> Fields | None:
        if self.reports.pending >= _MAX_UNREPORTED or time.monotonic() < self._paused_until:
            return None
        return self._demand.of(self._accepting(), len(self._leases.names))

    def takes_deaths(self) -> bool:
        return any(one.plan.has_on_dead for one in self._accepting())

    def _accepting(self) -> list[Assignment]:
        return [one for one in self.assignments if one.accepts_jobs]

    def receive(self, response: Fields, immediate: int) -> None:
        """The process for which a job was taken may have been retired or blocked meanwhile."""
        self._demand.may_prefetch = response["may_prefetch"]
        self._demand.is_fair = response.get("fair", False)
        self.renewals.schedule()
        accepting, jobs = self._accepting(), response.pop("jobs")
        self._deaths += response.pop("deaths", [])
        if self._deadlines is not None:
            self._deadlines.confirm((job["job"] for job in jobs), time.monotonic())
        shares: defaultdict[Assignment, list[Fields]] = defaultdict(list)
        for at, job in enumerate(jobs):
            emptiest = max(accepting, key=lambda one: one.free_slots, default=None)
            if emptiest is None or (at < immediate and emptiest.free_slots <= 0):
                self.reports.add(job["job"], "release", _UNSTARTED)
                continue
            emptiest.open.add(job["job"])
            emptiest.unstarted.add(job["job"])
            if job["last_attempt"]:
                emptiest.last_attempts.add(job["job"])
            shares[emptiest].append(job)
        deadline = time.monotonic() + START_SECONDS
        cluster = self._leases.cluster
        terms = cast(Terms, {**response, "start_deadline": deadline, "cluster": cluster})
        if self._deaths and (
            told := next((one for one in accepting if one.plan.has_on_dead), None)
        ):
            told.process.link.send(("deaths", told.number, self._deaths, terms))
            self._deaths = []
        had_room = {job["job"] for job in jobs[:immediate]}
        for assignment, share in shares.items():
            if not assignment.deliveries:
                self._check_starts_after(START_SECONDS, assignment)
            names = [job["job"] for job in share]
            assignment.deliveries.append(Delivery(deadline, names, had_room))
            assignment.process.link.send(("jobs", assignment.number, share, terms))
        for assignment in self.assignments:
            if assignment.has_turn:
                assignment.end_turn(assignment in shares)

    def _check_starts_after(self, seconds: float, assignment: Assignment) -> None:
        """A timer for each delivery would wake the supervisor once more for nearly every job."""
        loop = asyncio.get_running_loop()
        loop.call_later(seconds + _CLOCK_SECONDS, self._check_starts, assignment)

    def _check_starts(self, assignment: Assignment) -> None:
        """Returns the jobs that miss their deadline, which a blocked process cannot do itself.

        A process announces a start before it checks the deadline. A job whose announcement has not
        arrived at its deadline therefore never starts.
        """
        now = time.monotonic()
        assignment.process.link.read()
        while assignment.deliveries:
            deadline, names, had_room = assignment.deliveries[0]
            if unstarted := [name for name in names if name in assignment.unstarted]:
                if now <= deadline:
                    return self._check_starts_after(deadline - now, assignment)
                self._release_overdue(assignment, unstarted, had_room)
            assignment.deliveries.popleft()

    def _release_overdue(
        self, assignment: Assignment, overdue: list[str], had_room: set[str]
    ) -> None:
        for name in overdue:
            assignment.overdue.add(name)
            self._close(assignment, name, "release", _UNSTARTED)
        assignment.process.ping()
        if had_room.intersection(overdue):
            self._turns.record_missed_start(self, time.monotonic())

    def start(self, assignment: Assignment, name: str) -> None:
        assignment.unstarted.discard(name)
        self.last_start = time.monotonic()
        assignment.end_opening()

    def set_vacated(self, assignment: Assignment, name: str, is_vacated: bool) -> None:
        if is_vacated and name in assignment.open:
            assignment.vacated.add(name)
            self._on_change()
        else:
            assignment.vacated.discard(name)

    def set_progress(self, assignment: Assignment, name: str, value: object) -> None:
        if name in assignment.open:
            self.renewals.set_progress(name, value)

    def end(
        self, assignment: Assignment, name: str, route: str | None, fields: Fields, seconds: float
    ) -> None:
        """`seconds` is the time that the job has run, which is infinite if it has not started."""
        self._demand.record_run(seconds)
        has_started = seconds < math.inf
        if has_started:
            self._take_turns(seconds)
        may_be_running = has_started and assignment.process.is_being_killed
        if name in assignment.open and not (route == "release" and may_be_running):
            self._close(assignment, name, route, fields)
        assignment.overdue.discard(name)
        self._on_change()

    def add_late_success(self, name: str, fields: Fields, cluster: str | None) -> None:
        """A restored cluster may use the name of a lost job for another."""
        if cluster == self._leases.cluster and name not in self._leases.lost_names:
            self.reports.add(name, "done", fields)

    def _take_turns(self, run_seconds: float) -> None:
        now = time.monotonic()
        if now >= self._paused_until and (pause := self._turns.pause_after(self, run_seconds, now)):
            self._paused_until = now + pause
            asyncio.get_running_loop().call_later(pause + _CLOCK_SECONDS, self._on_change)

    def fail(self, assignment: Assignment, name: str, message: str) -> None:
        """Fails an attempt whose process cannot do so itself."""
        if name in assignment.open:
            route = "retry" if name in self._leases.names else None
            # If an abandoned job dies, the cluster tells a process that can call `on_dead`.
            is_last = name in assignment.last_attempts
            self._close(assignment, name, route, {"error": message, "abandoned": is_last})

    def remove(self, assignment: Assignment, crash: str | None) -> None:
        """Releases the jobs of a process that has ended. A `crash` fails those that had started."""
        self.assignments.remove(assignment)
        for name in list(assignment.open):
            if name in assignment.unstarted:
                self._close(assignment, name, "release", _UNSTARTED)
            elif crash is None:
                self._close(assignment, name, "release", AT_ONCE)
            else:
                self._close(assignment, name, "retry", {"error": crash, "abandoned": True})
        self._on_change()

    def _close(self, assignment: Assignment, name: str, route: str | None, fields: Fields) -> None:
        assignment.open.discard(name)
        assignment.unstarted.discard(name)
        assignment.vacated.discard(name)
        assignment.last_attempts.discard(name)
        self.renewals.forget_progress(name)
        if route is None:
            self._leases.names.discard(name)
        elif assignment.plan.has_hooks and may_fail(route, fields):
            self.reports.add(name, route, fields, assignment.confirm_report)
        else:
            self.reports.add(name, route, fields)

    def leave_cluster(self, lost: str) -> None:
        """Aborts the jobs of a cluster that a restored one has replaced, and reports nothing."""
        leases = self._leases
        if leases.cluster != lost:
            return
        names = leases.names.union(*(one.open for one in self.assignments))
        self._lose(names)
        for assignment in self.assignments:
            for name in list(assignment.open):
                self._close(assignment, name, None, {})
                if assignment.plan.has_hooks:
                    # The attempt may have failed just now, and its hooks would await the report.
                    assignment.confirm_report({"job": name, "status": "success"})
        leases.lost_names |= names
        leases.names.clear()
        leases.cluster = None
        self._on_change()

    def _give_up(self, expired: set[str]) -> None:
        """A job that has ended stays listed, because the cluster may still accept its outcome."""
        if names := {name for one in self.assignments for name in one.open & expired}:
            self._leases.names -= names
            self._leases.identity.record_forgotten_jobs()
            self._lose(names)

    def _cancel(self, names: set[str]) -> None:
        for assignment in self.assignments:
            if cancelled := names & assignment.open:
                assignment.process.link.send(("cancelling", assignment.number, cancelled))

    def _lose(self, names: set[str]) -> None:
        for assignment in self.assignments:
            if lost := names & assignment.open:
                assignment.process.link.send(("lost", assignment.number, lost))
