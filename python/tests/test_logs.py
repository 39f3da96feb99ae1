"""These tests check `job.log` and `JobLogHandler`."""

import asyncio
import contextvars
import json
import logging
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from processes import PATIENCE, eventually, fails_with, run_trilog
from releases import add_without_version

import trilog
from trilog.testing import run_job

logger = logging.getLogger("shop")


@pytest.fixture
def job_log_handler():
    logger.addHandler(handler := trilog.JobLogHandler())
    yield
    logger.removeHandler(handler)


def local_run(handler, **settings):
    queue = trilog.Client("127.0.0.1:1").queue("local", **settings)
    queue.handler(handler)
    return run_job(queue, 1)


def stored_lines(server, name, address):
    output = run_trilog("job", "logs", name, address, "--json", "--bootstrap", server.address)
    return [line["text"] for line in json.loads(output)["lines"]]


def test_any_value_can_be_logged(job_log_handler):
    class Unprintable:
        def __str__(self):
            raise ValueError

    def handler(job):
        cycle = []
        cycle.append(cycle)
        job.log("100%s", cycle, 10**5000, Unprintable(), "\ud800")
        job.log("a\r\n\nb\n")
        job.log("€" * 1_000)
        job.log(KeyError("to"))
        with ThreadPoolExecutor() as pool:
            pool.submit(logger.warning, "of no job").result()
            pool.submit(contextvars.copy_context().run, logger.warning, "in %s", "pool").result()

    run = local_run(handler)
    assert run.logs[0].startswith("100%s [[...]] ")
    assert run.logs[0].endswith("[a value that cannot be converted to text] \\ud800")
    assert run.logs[1:] == [
        "a",
        "",
        "b",
        "€" * 681 + "…",
        "KeyError: 'to'",
        "WARNING shop: in pool",
    ]


def test_a_local_run_stores_the_levels_that_a_worker_would(job_log_handler, monkeypatch, caplog):
    def handler(job):
        logger.debug("hidden")
        logger.info("shown")

    root = logging.getLogger()
    caplog.set_level(logging.WARNING)
    monkeypatch.setattr(root, "handlers", [caplog.handler])
    monkeypatch.setattr(logging.getLogger("trilog"), "handlers", [])
    assert local_run(handler).logs == ["INFO shop: shown"]
    assert root.level == logging.WARNING
    root.addHandler(logging.StreamHandler())
    assert local_run(handler).logs == []


def test_an_attempt_keeps_its_first_48_and_its_last_16_kibibytes():
    lines = [str(number).rjust(1_008) for number in range(1_000)]
    assert local_run(lambda job: job.log("\n".join(lines))).logs == [
        *lines[:48],
        "[This attempt has logged 48 KiB. Its last 16 KiB follow when it ends.]",
        "[936 lines omitted.]",
        *lines[-16:],
    ]


def test_concurrent_tasks_log_to_their_own_jobs_and_a_replay_repeats_nothing(
    server, client, name, work, job_log_handler
):
    queue = client.queue(name, history=True)

    @queue.handler
    async def run(job):
        job.log("start")
        await job.sleep("rest", 0.05)
        await job.step("a", lambda _: asyncio.to_thread(logger.warning, "step of %s", job.data))
        await job.sleep("again", 0.05)
        job.log("end")

    jobs = queue.add_many(["x", "y"])
    work(queue, concurrency=2)
    for job, data in zip(jobs, "xy", strict=True):
        job.result(PATIENCE)
        lines = eventually(lambda: (got := stored_lines(server, name, job.address))[2:] and got)  # noqa: B023
        assert lines == ["start", f"WARNING shop: step of {data}", "end"]


def test_a_stored_step_that_a_rollback_has_removed_delays_no_line_after_the_wait(
    client, name, work
):
    queue = client.queue(name, history=True)
    runs, finish = [], threading.Event()

    @queue.handler
    def run(job):
        runs.append(job.attempt)
        if len(runs) == 1:
            job.step("removed", lambda _: 1)
        job.wait_for("approved")
        job.log("after")
        finish.wait()

    [job] = add_without_version(queue, 1)
    work(queue)
    eventually(lambda: job.status().state == "suspended")
    job.signal("approved")
    try:
        assert [line.text for line in eventually(lambda: job.history().lines)] == ["after"]
    finally:
        finish.set()


def test_a_worker_process_prints_lines_until_there_is_a_history_and_sends_them_when_it_stops(
    server, client, name, command
):
    queue, worker = (
        client.queue(name, history=False),
        command("sample_app:blocking", SETTINGS='{"history": false}'),
    )
    queue.add({"log": "a\x1b"}).result(PATIENCE)
    worker.await_output(f"{name}/0/0: a\\u{{1b}}")
    run_trilog("group", "set", name, "--history", f"{name}.past", "--bootstrap", server.address)
    queue.add({"log": "b"}).result(PATIENCE)
    worker.signal_all(signal.SIGTERM)
    worker.status()
    assert stored_lines(server, name, f"{name}/0/1") == ["b"]


def test_a_worker_process_escapes_the_control_characters_of_a_traceback(client, name, command):
    worker = command("sample_app:blocking")
    client.queue(name).add({"reject": "é\x1b[2J\u202e"})
    worker.await_output("PermanentError: é\\u{1b}[2J\\u{202e}\n")
    assert "\x1b" not in worker.output


def test_a_job_or_all_that_match_a_filter_run_again(client, name, work):
    queue = client.queue(name, history=True)
    queue.handler(lambda job: job.data * 2)
    work(queue)
    job = queue.add(21, id="a")
    job.result(PATIENCE)
    waiting = queue.add(1, id="ab", delay=3_600)
    again = queue.rerun(job.address, tag="t")
    assert (again.result(PATIENCE), again.duplicate) == (42, False)
    assert again.status().id == "a~rerun-t"
    assert queue.rerun(id="a", tag="t").duplicate
    report = queue.rerun(id_prefix="a", tag="t")
    assert (report.added, report.existing) == (0, 1)
    assert [(one.reason, one.addresses) for one in report.left_out] == [
        ("unfinished", [waiting.address])
    ]
    with fails_with("invalid_argument", "a condition is None"):
        queue.rerun(state="done", key=None)
