"""This program runs jobs through the generated client until none has come for five seconds."""

import json
import os
import traceback

from trilog_client import AuthenticatedClient
from trilog_client.api.workers import complete_jobs, fail_jobs, take_jobs
from trilog_client.models import CompleteJobsRequest, FailJobsRequest, JobError, TakeJobsRequest

client = AuthenticatedClient(os.environ["TRILOG_URL"], token=os.environ["TRILOG_TOKEN"])


def call(route, body):
    response = route.sync("mail", "senders", client=client, body=body)
    assert response.status == "success", response
    return response


def send_mail(to, attempt):
    if to == "nobody" or (to == "flaky" and attempt == 1):
        raise ConnectionError(f"the mailbox of {to} is unavailable")


completed = 0
while jobs := call(take_jobs, TakeJobsRequest(max_=20, wait_seconds=5)).jobs:
    done = []
    for job in jobs:
        try:
            send_mail(json.loads(job.message)["to"], job.attempt)
            done.append(job.job)
        except Exception as error:
            print(f"worker: attempt {job.attempt} of {job.id} failed: {error}")
            reason = JobError(message=str(error), stack=traceback.format_exc())
            call(fail_jobs, FailJobsRequest(job=job.job, error=reason))
    if done:
        completed += len(call(complete_jobs, CompleteJobsRequest(jobs=done)).results)
print(f"worker: completed {completed} jobs")
