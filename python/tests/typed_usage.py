"""mypy checks with this file that an application gets the types that it has declared."""

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Literal, assert_type, cast

import trilog


@dataclass
class Order:
    items: list[str]


orders = trilog.Client().queue("orders", input=Order, output=int, steps=True)
packing = trilog.AsyncClient().queue("packing", input=str, output=bool)
assert_type(trilog.Client().queue("untyped"), trilog.Queue[Any, Any])
assert_type(orders.add(Order([]), delay=1).result(), int)
orders.add("tea")  # type: ignore[arg-type]
orders.add(Order([]), dely=1)  # type: ignore[call-arg]


@orders.handler
def ship(job: trilog.Job[Order]) -> int:
    assert_type(job.step("key", lambda step: step.idempotency_key), str)
    assert_type(job.step("copy", lambda _: job.data, output=Order), Order)
    parcels = job.children("pack", [packing.child(item) for item in job.data.items])
    assert_type(parcels[0].result, bool | None)
    return len(parcels)


@packing.handler(concurrency=5, retry_for=(OSError, KeyError))
async def pack(job: trilog.AsyncJob[str]) -> bool:
    async def weigh(_: trilog.Step) -> float:
        return 1.5

    assert_type(await job.step("weigh", weigh), float)
    return await (await packing.add("tea")).result()


@orders.middleware
@contextlib.contextmanager
def timed(job: trilog.Job[Order]) -> Iterator[None]:
    yield


@orders.on_dead
def open_ticket(error: BaseException, job: trilog.Job[Order | None]) -> None:
    assert_type(orders.results(state="dead"), list[trilog.JobResult])
    assert_type(orders.get(job.address), dict[str, Any] | None)


union = trilog.Client().queue("union", input=int | str, output=str | None)
literal = trilog.AsyncClient().queue("literal", input=Literal["daily", "weekly"])
assert_type(union, trilog.Queue[int | str, str | None])
assert_type(literal, trilog.AsyncQueue[Literal["daily", "weekly"], Any])
assert_type(trilog.Client().queue("none", input=None, output=None), trilog.Queue[Any, Any])
assert_type(
    trilog.AsyncClient().queue("in", input=Order, output=None), trilog.AsyncQueue[Order, Any]
)
assert_type(
    trilog.Client().queue("mixed", input=Order, output=int | None), trilog.Queue[Order, int | None]
)


def declare[T](name: str, kind: type[T] | None = None) -> trilog.Queue[T, Any]:
    return trilog.Client().queue(name, input=kind)


@union.handler(concurrency=4)  # type: ignore[arg-type]
def has_other_types(job: trilog.Job[bytes]) -> int:
    assert_type(job.step("maybe", lambda _: None, output=Order | None), Order | None)
    return 1


paid = trilog.Client().event("paid", input=Order)
receipt = paid.subscription("receipt", output=int, steps=True, start="earliest")
assert_type(receipt, trilog.Subscription[Order, int])
assert_type(receipt.job(id="order-42").result(), int)
assert_type(
    trilog.AsyncClient().event("paid", input=int | str).subscription("stock"),
    trilog.AsyncSubscription[int | str, Any],
)
paid.publish("not an order")  # type: ignore[arg-type]
receipt.add(1)  # type: ignore[attr-defined]


def forward(job: trilog.Job[Order]) -> None:
    job.send(paid, job.data)
    job.send("stream", b"bytes")
    job.save("page", 1, messages=[trilog.NewMessage(packing, "tea")])
    job.send(packing, 1)  # type: ignore[misc]


async def inspect(queue: trilog.AsyncQueue[Order, int]) -> None:
    assert_type(receipt.describe(), dict[str, Any])
    assert_type(cast(trilog.QueueDict, receipt.describe())["settings"]["retries"], int)
    assert_type(receipt.list(), list[dict[str, Any]])
    assert_type(receipt.get(id="a"), dict[str, Any] | None)
    assert_type(receipt.job(id="a").timeline(), dict[str, Any])
    assert_type(await queue.describe(), dict[str, Any])
    assert_type(await queue.list(), list[dict[str, Any]])
    assert_type(await queue.get(id="a"), dict[str, Any] | None)
    assert_type(await queue.job(id="a").timeline(), dict[str, Any])


monthly = trilog.Client().workflow("monthly", version=1, input=int)
assert_type(monthly, trilog.Queue[int, Any])
assert_type(paid.workflow("invoice", version=2, output=int), trilog.Subscription[Order, int])
assert_type(trilog.Client().queue("mail", version=2, input=int), trilog.Queue[int, Any])


async def renew(job: trilog.AsyncJob[int]) -> int:
    assert_type(await job.step("bill", lambda _: job.version, timeout=60), int)
    await job.step("box", lambda step: step.send_at_end(packing, "tea", if_dead=True))
    await job.restart(job.data + 1)


def renew_in_thread(job: trilog.Job[int]) -> int:
    job.step("bill", lambda _: None, timeout=60)  # type: ignore[call-overload]
    job.restart("next")  # type: ignore[arg-type]


def use_the_store(client: trilog.Client) -> None:
    with client.lock("a", ttl=5, wait=None) as lock:
        assert_type(client.kv.set("a", {"b": 1}, fence=lock, if_revision=0), int)
    assert_type(next(client.kv.watch("a")), trilog.KvChange)
    assert_type(next(client.reader("a", 0, offset=0, on_behind="latest")), trilog.Record)


async def use_the_store_with_asyncio(client: trilog.AsyncClient) -> None:
    async with client.lock("a") as lock:
        assert_type(await client.kv.delete("a", fence=lock), bool)
    assert_type(await client.lock("a"), trilog.AsyncLock)
    async for holder in client.watch_lock("a"):
        assert_type(holder, trilog.LockHolder | None)
