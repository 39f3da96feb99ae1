"""This program checks through the generated client what the producer and the worker have left."""

import os

from trilog_client import AuthenticatedClient
from trilog_client.api.groups import cancel_jobs, get_group, list_jobs
from trilog_client.models import CancelJobsRequest

client = AuthenticatedClient(os.environ["TRILOG_URL"], token=os.environ["TRILOG_TOKEN"])

counts = get_group.sync("senders", client=client).counts
print(
    f"group: {counts.completed} completed, {counts.failed_attempts} failed attempts,"
    f" {counts.dead} dead"
)
assert (counts.completed, counts.failed_attempts, counts.dead) == (100, 3, 1)

[job] = list_jobs.sync("senders", client=client).jobs
print(f"group: {job.id} is {job.state} after {job.attempts} attempts: {job.errors[-1].message}")
assert (job.id, job.state, len(job.errors)) == ("welcome-nobody", "dead", 2)
assert "in send_mail" in job.errors[-1].stack

assert cancel_jobs.sync("senders", client=client, body=CancelJobsRequest(id=job.id)).count == 1
assert list_jobs.sync("senders", client=client).jobs == []
print("group: the dead job was cancelled, and no job is left")
