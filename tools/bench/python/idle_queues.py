"""The 100 queues of idle.ts."""

import trilog

client = trilog.Client()
for number in range(100):
    queue = globals()[f"queue_{number}"] = client.queue(f"idle-{number}")
    queue.handler(lambda job: job.data)
