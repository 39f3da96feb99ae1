"""Runs the loads of loads.ts. It answers each line `LOAD NAME SIZE` with the milliseconds."""

import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import trilog

client = trilog.Client([sys.argv[1]])


def timed(work: Callable[[], object]) -> float:
    start = time.perf_counter()
    work()
    return (time.perf_counter() - start) * 1000


@contextmanager
def working(*queues: trilog.Queue[Any, Any]) -> Iterator[None]:
    worker = trilog.Worker(*queues, concurrency=10)
    thread = threading.Thread(target=worker.run)
    thread.start()
    time.sleep(0.5)
    try:
        yield
    finally:
        worker.stop()
        thread.join()


def ids(name: str, size: int) -> float:
    queue = client.queue(name)
    return timed(lambda: [queue.add(at, id=f"id {at}") for at in range(size)])


def singletons(name: str, size: int) -> float:
    queue = client.queue(name)
    return timed(lambda: [queue.add(at, id="x", singleton="replace") for at in range(size)])


def signals(name: str, size: int) -> float:
    queue = client.queue(name)

    @queue.handler
    def consume(job: trilog.Job[Any]) -> None:
        for at in range(size):
            job.wait_for(f"item {at}", signals=["item"])

    def send() -> None:
        sent = 0
        while sent < size:
            try:
                job.signal("item", sent)
                sent += 1
            except trilog.TrilogError as error:
                if error.code != "storage_full":
                    raise
        job.result(timeout=300)

    with working(queue):
        job = queue.add(0)
        return timed(send)


def children(name: str, size: int) -> float:
    parents, parts = client.queue(name), client.queue(f"{name}-children")
    parts.handler(lambda _: "r" * 2000)
    parents.handler(lambda job: len(job.children("all", [parts.child(n) for n in range(size)])))
    with working(parents, parts):
        return timed(lambda: parents.add(0).result(timeout=300))


def values(name: str, size: int) -> float:
    queue = client.queue(name)
    value = [{"id": at, "name": f"n{at}", "tags": [1.5]} for at in range(size)]
    return timed(lambda: [queue.add(value) for _ in range(20)])


def consumer(name: str, size: int) -> float:
    reader = client.register_consumer(name)
    return timed(lambda: [reader.dequeue() for _ in range(size)] and reader.commit())


def search(name: str, _size: int) -> float:
    def read_pages() -> None:
        page = client.queue(name).search(text="absent")
        while page.next is not None:
            page = client.queue(name).search(text="absent", after=page.next)

    return timed(read_pages)


for line in sys.stdin:
    load, name, size = line.split()
    print(globals()[load](name, int(size)), flush=True)
