"""This worker writes the nightly report: `python3 -m trilog worker reporter:reports`."""

import json
import os
from dataclasses import dataclass
from urllib.request import urlopen

import tracing

import trilog

WEB_URL = os.environ.get("WEB_URL", "http://127.0.0.1:8080")


@dataclass
class Report:
    to: str


tracing.start()
client = trilog.Client(opentelemetry=True)
reports = client.queue("reports", input=Report, lease=5, longest_backoff=60)
mail = client.queue("mail")


@reports.handler
def report(job: trilog.Job[Report]) -> dict:
    """Counts the uploads, and adds an e-mail. Its id prevents a second one after a retry."""
    with urlopen(f"{WEB_URL}/stats", timeout=30) as response:
        uploads = json.load(response)["uploads"]
    mail.add({"to": job.data.to, "subject": f"Stored uploads: {uploads}"}, id=job.idempotency_key)
    return {"uploads": uploads}
