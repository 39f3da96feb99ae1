"""A worker logs its coordinator's warning that dead jobs will stop the queue."""

from processes import Server, eventually

import trilog


def test_a_worker_warns_once_when_dead_jobs_hold_half_the_room(tmp_path, work, caplog):
    with (
        Server(tmp_path, "--max-job-records", "1MiB") as server,
        trilog.Client(server.address) as client,
    ):
        queue = client.queue("flows", retries=0)

        @queue.handler
        def run(job):
            if job.data == "dies":
                job.step("load", lambda step: "x" * 60_000)
                raise ValueError("it broke")

        def warnings_after_a_job():
            queue.add("ends").result()
            return caplog.text.count("trilog job cancel flows --state dead")

        worker = work(queue)
        for _ in range(8):
            queue.add("dies")
        eventually(warnings_after_a_job)
        assert [warnings_after_a_job() for _ in range(3)] == [1, 1, 1]
        worker.stop(0)
