"""This module holds the Python worker of `supervised.ts`."""

import trilog

mail = trilog.Client().queue("mail", input=str)


@mail.handler
def send(job: trilog.Job[str]) -> None:
    print(f"mailed {job.data}", flush=True)
