"""The counterpart of application.mjs for Python's clients, with only its command `sequential`."""

import asyncio
import json
import queue
import sys
import threading
import time
from collections.abc import Awaitable, Callable

TARGET = json.loads(sys.argv[1])
(NAME,), (ADDRESS,) = TARGET["queues"], TARGET["addresses"]
AUTHORITY = TARGET.get("authorityFile")
TEXT = "x" * 100

#: Adds a job, and returns the time at which its handler has started.
RunJob = Callable[[], Awaitable[float]]


async def with_blocking_client() -> None:
    import trilog

    starts: queue.SimpleQueue[float] = queue.SimpleQueue()
    jobs = trilog.Client([ADDRESS], tls_ca=AUTHORITY).workflow(NAME, version=1)
    jobs.handler(lambda _: starts.put(time.perf_counter()))
    worker = trilog.Worker(jobs, concurrency=10)
    threading.Thread(target=worker.run).start()

    async def run_job() -> float:
        jobs.add(TEXT)
        return starts.get()

    try:
        await answer(run_job)
    finally:
        worker.stop()


async def with_asyncio_client() -> None:
    import trilog

    starts: asyncio.Queue[float] = asyncio.Queue()
    jobs = trilog.AsyncClient([ADDRESS], tls_ca=AUTHORITY).workflow(NAME, version=1)

    @jobs.handler
    async def handle(_: object) -> None:
        starts.put_nowait(time.perf_counter())

    async def run_job() -> float:
        await jobs.add(TEXT)
        return await starts.get()

    worker = trilog.Worker(jobs, concurrency=10)
    working = asyncio.create_task(worker.run_async())
    await answer(run_job)
    worker.stop()
    await working


async def with_librdkafka() -> None:
    from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

    # The client's own delays are turned off, because they would hide those of the server.
    settings = {"bootstrap.servers": ADDRESS, "socket.nagle.disable": True}
    if AUTHORITY:
        settings |= {"security.protocol": "SSL", "ssl.ca.location": AUTHORITY}
    producer = Producer({**settings, "linger.ms": 0})
    # The first message creates the topic.
    producer.produce(NAME, TEXT, partition=0)
    producer.flush()
    consumer = Consumer({**settings, "group.id": NAME, "enable.auto.commit": False})
    consumer.assign([TopicPartition(NAME, 0, 1)])

    async def run_job() -> float:
        producer.produce(NAME, TEXT, partition=0)
        if error := consumer.poll().error():
            raise KafkaException(error)
        received_at = time.perf_counter()
        producer.flush()
        return received_at

    await answer(run_job)


async def answer(run_job: RunJob) -> None:
    await run_job()
    while line := await asyncio.to_thread(sys.stdin.readline):
        duration, pause = (float(ms) / 1000 for ms in line.split()[1:])
        until, waits = time.perf_counter() + duration, []
        while (added_at := time.perf_counter()) < until:
            waits.append((await run_job() - added_at) * 1000)
            await asyncio.sleep(pause)
        print(json.dumps(waits), flush=True)


KINDS = {"blocking": with_blocking_client, "asyncio": with_asyncio_client, "kafka": with_librdkafka}
asyncio.run(KINDS[TARGET["kind"]]())
