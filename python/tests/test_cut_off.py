"""These tests check `abort_when_cut_off` in a supervisor, on virtual time."""

import asyncio
import selectors
from unittest import mock

import pytest

import trilog
from trilog import _clock
from trilog._supervisor.handler_process import Assignment
from trilog._supervisor.leases import Leases
from trilog._supervisor.ledger import Ledger
from trilog._supervisor.turns import Turns
from trilog._worker.protocol import Plan


class SkippingSelector(selectors.DefaultSelector):
    now = 0.0

    def select(self, timeout):
        self.now += timeout
        return []


async def hang(request):
    await asyncio.Event().wait()


async def refuse(request):
    raise trilog.TrilogError("unavailable", "Cannot connect: test")


async def check_outage(has_option, healthy_seconds, outage):
    names, definition = ["running", "ended"], trilog.Client("127.0.0.1:1").queue("q")._definition
    results = [{"job": name, "status": "success"} for name in names]
    transport = mock.Mock(send=mock.AsyncMock(return_value={"results": results}))
    leases = Leases(definition, transport, print, names=set(names), seconds=8)
    ledger = Ledger(leases, 0, Turns(1), mock.Mock(), has_option)
    assignment = Assignment(mock.Mock(is_being_killed=False), 0, Plan(definition, 2, False))
    ledger.assignments.append(assignment)
    ledger.receive(
        {"jobs": [{"job": name, "last_attempt": False} for name in names], "may_prefetch": True}, 2
    )
    ledger.start(assignment, "running")
    ledger.end(assignment, "ended", "done", {}, 0)
    send = assignment.process.link.send = mock.Mock()
    renewing = asyncio.create_task(ledger.renewals.run())
    await asyncio.sleep(healthy_seconds)
    transport.send = outage
    await asyncio.sleep(6.8)
    send.assert_not_called()
    await asyncio.sleep(0.4)
    assert send.mock_calls == ([mock.call(("lost", 0, {"running"}))] if has_option else [])
    assert leases.names == ({"ended"} if has_option else set(names))
    assert leases.identity.must_list == has_option
    assert renewing.cancel()
    await asyncio.wait([renewing])


@pytest.mark.parametrize(
    "case", [(True, 1, hang), (True, 41, hang), (True, 41, refuse), (False, 1, hang)]
)
def test_only_the_option_aborts_a_job_a_lease_after_its_last_renewal(case):
    selector = SkippingSelector()
    loop = asyncio.SelectorEventLoop(selector)
    loop.time = lambda: selector.now
    try:
        with mock.patch.object(_clock, "monotonic", loop.time):
            loop.run_until_complete(check_outage(*case))
    finally:
        loop.close()


def test_the_option_is_a_boolean():
    with pytest.raises(trilog.TrilogError, match="abort_when_cut_off"):
        trilog.Worker(abort_when_cut_off="no")
