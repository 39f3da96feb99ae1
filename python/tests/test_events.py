"""These tests check events and their subscriptions."""

import asyncio
import sys
from dataclasses import dataclass
from types import ModuleType

import pytest
from processes import PATIENCE, eventually, fails_with

import trilog
import trilog.outbox
from trilog._definition import topic_exists
from trilog._requests import Request
from trilog._worker import targets
from trilog.testing import run_job


@dataclass
class Order:
    number: int


def test_each_subscription_gets_the_typed_events_since_its_creation(client, name, work):
    paid = client.event(name, input=Order)
    paid.publish(Order(1), id="1")
    receipt = paid.subscription("receipt", output=int)
    audit = paid.subscription("audit", start="earliest")
    receipt.handler(lambda job: job.step("mail", lambda _: 10 * job.data.number))
    audit.handler(lambda job: job.data.number)
    assert paid.publish(Order(2), id="2") == trilog.Published(f"{name}/0/1", False)
    with fails_with("invalid_argument", "number is of type str"):
        paid.publish({"number": "three"})
    work(paid)
    assert receipt.job(id="2").result(PATIENCE) == 20
    assert [audit.job(id=id).result(PATIENCE) for id in "12"] == [1, 2]
    assert [result.id for result in receipt.results()] == ["2"]
    with fails_with("forgotten", f"older than {name}.receipt"):
        receipt.job(id="1").result(PATIENCE)


def test_a_subscription_runs_a_job_again_without_the_others(client, name, work):
    paid = client.event(name)
    stock = paid.subscription("stock", history=True)
    stock.handler(lambda job: job.data)
    paid.publish(42, id="a")
    work(paid)
    assert stock.job(id="a").result(PATIENCE) == 42
    receipt = paid.subscription("receipt")
    receipt.create()
    assert stock.rerun(id="a").result(PATIENCE) == 42
    assert receipt.counts().ready == 0


def test_a_cancellation_or_a_deletion_affects_no_other_subscription(server, name):
    async def scenario(client):
        paid = client.event(name)
        receipt, stock = paid.subscription("receipt", history=True), paid.subscription("stock")
        await paid.create()
        await paid.publish(1, id="1")
        assert await receipt.cancel(id="1") == 1
        assert (await paid.publish(1, id="1")).duplicate
        assert [await receipt.delete(), await receipt.delete()] == [True, False]
        for topic in (f"{name}.receipt.history", f"{name}.receipt.history.logs"):
            assert not await client._transport.run(topic_exists(topic))
        await paid.publish(2, id="2")
        with fails_with("no_such_job", "does not exist"):
            await receipt.job(id="2").status()
        assert [(await stock.job(id=id).status()).state for id in "12"] == ["ready", "ready"]
        # A worker that returns after the deletion must not start at the first event.
        take = Request("POST", receipt._definition.lease_path("take"), {})
        await client._transport.send(take)
        counts = await receipt.counts()
        assert counts.ready + counts.unscanned + counts.running == 0

    async def main():
        async with trilog.AsyncClient(server.address) as client:
            await scenario(client)

    asyncio.run(main())


def test_names_that_would_collide_are_refused(client, server, name):
    paid = client.event(name)
    for declare, text in [
        (lambda: client.event("sqs"), "SQS"),
        (lambda: client.queue(name), "an event has this name"),
        (lambda: paid.subscription("a.b"), "contains a dot"),
        (lambda: trilog.outbox.add(None, paid.subscription("a"), 1), "pass a queue"),
    ]:
        with fails_with("invalid_argument", text):
            declare()
    with trilog.Client(server.address) as other:
        other.queue(f"{name}.a").add(1)
        other.queue(f"{name}-2").add(1)
    for call in (paid.create, paid.subscription("a").delete):
        with fails_with("invalid_argument", "not part of the event"):
            call()
    with fails_with("invalid_argument", "a queue has this name"):
        client.event(f"{name}-2").subscription("a").create()


def test_the_worker_command_and_run_job_find_the_handlers_of_an_event(monkeypatch):
    module = ModuleType("shop")
    monkeypatch.setitem(sys.modules, "shop", module)
    module.paid = trilog.Client().event("paid", input=Order)
    module.paid.subscription("elsewhere")
    with pytest.raises(trilog.TrilogError, match="no subscription of it has a handler"):
        targets.load("shop:paid")
    module.receipt = module.paid.subscription("receipt")
    module.receipt.handler(lambda job: [job.address.split("/")[0], job.data.number])
    module.paid.subscription("stock").handler(print)
    for target in ("shop", "shop:paid"):
        assert [one.name for one in targets.load(target)] == ["paid.receipt", "paid.stock"]
    assert targets.load("shop:receipt") == [module.receipt]
    assert run_job(module.receipt, Order(7)).result == ["paid", 7]


def test_a_job_creates_the_events_to_which_it_sends(client, name, work):
    audits = [client.event(f"{name}-{kind}").subscription("audit") for kind in ("begun", "paid")]
    orders = client.queue(name, retries=0)

    @orders.handler
    def pay(job):
        job.step("begin", lambda step: step.send(f"{name}-begun", job.data))
        job.send(f"{name}-paid", job.data)

    work(orders)
    orders.add(42).result(PATIENCE)
    eventually(lambda: [audit.counts().ready for audit in audits] == [1, 1])


def test_a_failure_line_names_the_subscription_and_the_id(caplog):
    receipt = trilog.Client("127.0.0.1:1").event("paid").subscription("receipt", retries=0)
    receipt.handler(lambda job: 1 / 0)
    run_job(receipt, 1, id="order-7")
    assert '(subscription paid.receipt, id "order-7") failed in attempt 1' in caplog.text
