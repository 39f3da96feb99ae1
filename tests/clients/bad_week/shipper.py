"""This worker ships the parcels of `worker.ts`. Its bad release fails all of them."""

import os
from urllib.request import Request, urlopen

import trilog

settings = trilog.Settings(steps=True, history=True, retries=2, backoff=0.1, reset_omitted=True)
parcels = trilog.Client().queue("parcels", input=int, dead_letters="parcels.dead", **settings)


@parcels.handler(concurrency=50)
def ship(job: trilog.Job[int]) -> None:
    if os.environ["RELEASE"] == "bad":
        raise RuntimeError("unknown carrier")
    headers = {"idempotency-key": job.idempotency_key}
    request = Request(f"{os.environ['SERVICES_URL']}/parcel", str(job.data).encode(), headers)
    with urlopen(request) as response:
        response.read()
