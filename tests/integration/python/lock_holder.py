"""Takes a lock again and again, and prints its history in the format of lock_holder.ts."""

import asyncio
import contextlib
import sys
import time

import trilog

form, bootstrap = sys.argv[1:]


def is_valid(lock):
    """The time is read first, so the lock was also valid at that time."""
    now_ms = time.time_ns() // 1_000_000
    if is_held := lock.is_held:
        print("valid", lock.token, now_ms, flush=True)
    return is_held


def hold(client):
    with client.lock("shared", ttl=4) as lock:
        for _ in range(5):
            is_valid(lock)
            time.sleep(0.05)
            if is_valid(lock):
                print("wrote", lock.token, client.kv.set("last", form, fence=lock), flush=True)


async def hold_with_asyncio():
    async with trilog.AsyncClient(bootstrap) as client, client.lock("shared", ttl=4) as lock:
        for _ in range(5):
            is_valid(lock)
            await asyncio.sleep(0.05)
            if is_valid(lock):
                revision = await client.kv.set("last", form, fence=lock)
                print("wrote", lock.token, revision, flush=True)


blocking_client = trilog.Client(bootstrap)
while True:
    with contextlib.suppress(trilog.TrilogError):
        hold(blocking_client) if form == "blocking" else asyncio.run(hold_with_asyncio())
    # Waiters form no queue, so the others need a head start.
    time.sleep(0.7)
