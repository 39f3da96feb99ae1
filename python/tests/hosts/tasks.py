"""A task and a queue that both double a number."""

from django.tasks import task

import trilog

doubles = trilog.Client(timeout=5).queue("doubles")
doubles.handler(concurrency=8)(lambda job: 2 * job.data)


@task
def double(number):
    return 2 * number
