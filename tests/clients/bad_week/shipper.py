"""This worker ships the parcels of `worker.ts`. Its bad release fails all of them."""

import os
from urllib.request import Request, urlopen

import trilog

client = trilog.Client()
parcels = client.workflow("parcels", input=int, dead_letters="parcels.dead", retries=2, backoff=0.1)


def create_parcel(order: int, key: str) -> None:
    if os.environ["RELEASE"] == "bad":
        raise RuntimeError("unknown carrier")
    headers = {"idempotency-key": key}
    request = Request(f"{os.environ['SERVICES_URL']}/parcel", str(order).encode(), headers)
    with urlopen(request) as response:
        response.read()


@parcels.handler(concurrency=50)
def ship(job: trilog.Job[int]) -> None:
    job.step("ship", lambda step: create_parcel(job.data, step.idempotency_key))
