"""This worker ships the parcels of `worker.ts`. Its bad release fails all of them."""

import os
from urllib.request import Request, urlopen

import trilog

client = trilog.Client()
parcels = client.workflow(
    "parcels",
    version=int(os.environ["VERSION"]),
    input=int,
    dead_letters="parcels.dead",
    retries=2,
    backoff=0.1,
)


def create_parcel(order: int, key: str) -> None:
    if os.environ["RELEASE"] == "bad":
        raise RuntimeError("unknown carrier")
    headers = {"idempotency-key": key}
    request = Request(f"{os.environ['SERVICES_URL']}/parcel", str(order).encode(), headers)
    with urlopen(request) as response:
        response.read()


@parcels.handler(concurrency=50)
def ship(job: trilog.Job[int]) -> None:
    if job.version >= 2:
        job.step("weigh", lambda _: job.data % 10)
    job.step("ship", lambda step: create_parcel(job.data, step.idempotency_key))
