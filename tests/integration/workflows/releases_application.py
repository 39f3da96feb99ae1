"""The handlers of releases_application.ts in Python. As a script, it replays unfinished jobs."""

import itertools
import json
import os
import urllib.request

import trilog
import trilog.testing

RELEASE = int(os.environ["RELEASE"])
IS_CARELESS = "CARELESS" in os.environ

client = trilog.Client(os.environ["ADDRESS"])
orders, plans, agents, removals = (
    client.workflow(name, version=RELEASE, lease=10)
    for name in ("orders", "plans", "agents", "removals")
)


def provide(effect, key):
    body = json.dumps({"effect": effect, "key": key}).encode()
    urllib.request.urlopen(os.environ["PROVIDER"], body).close()


def step(job, name, effect):
    job.step(name, lambda own: provide(effect, own.idempotency_key))


@orders.handler(concurrency=4)
def fulfil(job):
    order = job.data
    step(job, "reserve", f"reserve {order}")
    if RELEASE >= 4 and not IS_CARELESS:
        job.waive("screen")
    if RELEASE < 4 and job.version >= 2:
        step(job, "screen", f"screen {order}")
    step(job, "charge", f"charge {order}")
    signals = ["approved", "cancelled"] if RELEASE >= 3 else ["approved"]
    decision = job.wait_for("decision", signals=signals)
    if RELEASE < 3 or decision.name == "approved":
        step(job, "ship", f"ship {order}")
        return
    step(job, "refund", f"refund {order}")
    job.wait_for("settled")


@plans.handler(concurrency=4)
def renew(job):
    customer, month = job.data["customer"], job.data["month"]
    payment = "invoice" if RELEASE >= 3 and job.version >= 3 else "bill"
    step(job, payment, f"bill {customer} {month}")
    if RELEASE >= 5 and not IS_CARELESS:
        job.waive("report")
    if RELEASE < 5 and job.version >= 2:
        step(job, "report", f"report {customer} {month}")
    if job.wait_for("next", signals=["renew", "stop"]).name == "renew":
        job.restart({"customer": customer, "month": month + 1})


@agents.handler(concurrency=4)
def work(job):
    box = job.data
    job.step("plan removal", lambda own: own.send_at_end(removals, box))
    step(job, "create", f"create {box}")
    for number in itertools.count(1):
        if job.wait_for(f"prompt {number}", signals=["prompt"]).value == "end":
            return
        for name in [["tool"], ["audit", "tool"], ["tool", "audit"]][min(job.version, 3) - 1]:
            step(job, f"{name} {number}", f"{name} {box} {number}")


@removals.handler
def remove(job):
    provide(f"remove {job.data}", job.idempotency_key)


if __name__ == "__main__":
    for workflow in (orders, plans, agents, removals):
        trilog.testing.replay_jobs(workflow)
