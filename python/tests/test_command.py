"""These tests run `python -m trilog worker` as a process."""

import json
import os
import signal
import time
from pathlib import Path

import pytest
from processes import HERE, PATIENCE, eventually, fails_with

import trilog
from trilog._worker.options import grace_seconds_of


def started(job):
    eventually(lambda: job.status().progress == "started")
    return job


def test_a_handler_that_holds_the_interpreters_lock_keeps_its_lease(client, name, command):
    command("sample_app:blocking", LEASE="4")
    job = client.queue(name).add({"hold_lock": 6})
    assert (job.result(PATIENCE), job.status().attempts) == (1, 1)


def test_a_handler_can_terminate_a_process_that_it_has_forked(client, name, command):
    command("sample_app:blocking")
    assert client.queue(name).add({"fork": True}).result(PATIENCE) == -signal.SIGTERM


def test_an_interpreter_that_prints_at_its_start_can_hold_leases(client, name, command, tmp_path):
    (tmp_path / "sitecustomize.py").write_text("print('agent started', end='')")
    paths = os.pathsep.join(map(str, [tmp_path, Path(trilog.__file__).parents[1], HERE]))
    worker = command("sample_app:blocking", PYTHONPATH=paths, PYTHONUNBUFFERED="1")
    worker.await_output("is ready")
    assert client.queue(name).add({}).result(PATIENCE) == 1


def test_a_large_job_arrives_although_the_processes_are_stopped_meanwhile(client, name, command):
    worker = command("sample_app:blocking", PYTHONUNBUFFERED="1")
    worker.await_output("is ready")
    pid = client.queue(name).add({"pid": True}).result(PATIENCE)
    # The supervisor fills the pipe, because the handler process does not read it.
    os.kill(pid, signal.SIGSTOP)
    job = client.queue(name).add({"padding": "x" * 500_000})
    eventually(lambda: job.status().state == "running")
    for number in (signal.SIGSTOP, signal.SIGCONT):
        time.sleep(0.3)
        worker.signal_all(number)
    os.kill(pid, signal.SIGCONT)
    assert job.result(PATIENCE) == 1


def test_a_failure_stores_the_end_of_a_long_traceback(client, name, command):
    worker = command("sample_app:blocking")
    with fails_with("job_failed", "ZeroDivisionError: division by zero") as caught:
        client.queue(name).add({"fail": 50}).result(PATIENCE)
    stack = caught.value.last_error.stack
    assert 'sample_app.py", line' in stack
    assert stack.endswith("ZeroDivisionError: division by zero")
    worker.await_output("failed in attempt 3 and will not be retried")


@pytest.mark.parametrize("form", ["blocking", "asynchronous"])
def test_sigterm_lets_jobs_finish_and_a_second_one_releases_them(
    client, name, command, tmp_path, form
):
    queue = client.queue(name)
    worker = command(f"sample_app:{form}", "--concurrency", "2", "--grace", "600")
    short, long = (started(queue.add({"file": file})) for file in ("short", "long"))
    worker.signal_all(signal.SIGTERM)
    worker.await_output("is stopping")
    waiting = queue.add({})
    (tmp_path / "short").touch()
    assert short.result(PATIENCE) == 1
    worker.signal_all(signal.SIGTERM)
    assert worker.status() == 0
    assert (long.status().attempts, waiting.status().ended) == (0, False)
    assert queue.counts().running == 0


def test_the_job_of_a_killed_worker_runs_again(client, name, command):
    queue = client.queue(name)
    worker = command("sample_app:blocking", LEASE="2")
    job = started(queue.add({"file": "never"}))
    worker.process.kill()
    eventually(lambda: job.status().state == "ready")


def test_a_job_that_crashes_workers_dies_without_its_neighbours(client, name, command, tmp_path):
    queue = client.queue(name)
    worker = command("sample_app:blocking", "--concurrency", "4")
    worker.await_output("is ready")
    poison, *others = queue.add_many([{"crash_after": "crash"}, *[{"file": "go"}] * 3])
    for job in (poison, *others):
        started(job)
    (tmp_path / "crash").touch()
    worker.await_output("has died of SIGKILL")
    (tmp_path / "go").touch()
    assert [job.result(PATIENCE) for job in others] == [2, 2, 2]
    eventually(lambda: poison.status().ended)
    status = poison.status()
    assert (status.state, status.attempts) == ("dead", 3)
    assert status.error.message == "The process of the worker has died of SIGKILL"


@pytest.mark.parametrize(
    ("data", "reason"),
    [({"crash_after": "."}, "has died of SIGKILL"), ({"file": "never"}, "timeout of 1 seconds")],
)
def test_on_dead_is_told_once_of_a_job_whose_process_has_ended(
    client, name, command, tmp_path, data, reason
):
    deaths = tmp_path / "deaths"
    settings = json.dumps({"retries": 0, "timeout": 1})
    worker = command("sample_app:blocking", DEATHS=str(deaths), SETTINGS=settings, LEASE="3")
    worker.await_output("is ready")
    queue = client.queue(name)
    queue.add(data)
    eventually(lambda: deaths.exists() and deaths.read_text())
    queue.add({"pid": True}).result(PATIENCE)
    [(error, seen)] = map(json.loads, deaths.read_text().splitlines())
    assert (reason in error, seen) == (True, data)


@pytest.mark.parametrize(
    ("form", "blocker", "concurrency"),
    [("blocking", "hold_lock", "1"), ("asynchronous", "hold_loop", "10")],
)
def test_jobs_behind_a_blocked_handler_go_to_another_worker_without_a_charge(
    client, name, command, form, blocker, concurrency
):
    settings = {"SETTINGS": json.dumps({"retries": 0, "timeout": 4})}
    queue = client.queue(name, retries=0)
    jobs = queue.add_many([{}] * 50 + [{blocker: 600}] + [{}] * 49)
    command(f"sample_app:{form}", "--concurrency", concurrency, **settings)
    blocked = started(jobs.pop(50))
    eventually(lambda: blocked.status().state != "running")
    assert (queue.counts().running, queue.counts().failed_attempts) in [(0, 0), (0, 1)]
    queue.cancel(address=blocked.address)
    command(f"sample_app:{form}", **settings)
    assert [job.result(PATIENCE) for job in jobs] == [1] * 99


def test_a_worker_that_holds_the_lock_returns_its_jobs_and_takes_no_more(client, name, command):
    queue = client.queue(name)
    command("sample_app:blocking", "--concurrency", "4")
    started(queue.add({"hold_lock": 600}))
    jobs = queue.add_many([{}] * 20)
    eventually(lambda: queue.counts().running > 1)
    eventually(lambda: queue.counts().ready == 20)
    command("sample_app:blocking")
    assert [job.result(PATIENCE) for job in jobs] == [1] * 20


@pytest.mark.parametrize(("host", "seconds"), [("", 30), ("127.0.0.1", 25)])
def test_the_default_grace_period_ends_before_that_of_kubernetes(monkeypatch, host, seconds):
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", host)
    assert (grace_seconds_of(None), grace_seconds_of(40)) == (seconds, 40)


def test_a_module_stands_for_its_queues_that_have_a_handler(client, name, command, tmp_path):
    (tmp_path / "queues.py").write_text(
        "from sample_app import blocking, without_handler, trilog\n"
        f"later = trilog.Client().queue('{name}-later')\n"
    )
    (tmp_path / "handlers.py").write_text(
        "import queues\nfrom queues import blocking\nqueues.later.handler(lambda job: 'handled')\n"
    )
    worker = command("queues", "handlers")
    assert client.queue(name).add({}).result(PATIENCE) == 1
    assert client.queue(f"{name}-later").add({}).result(PATIENCE) == "handled"
    worker.signal_all(signal.SIGTERM)
    assert worker.status() == 0
    assert worker.output.count("is ready") == 2


@pytest.mark.parametrize(
    ("target", "reason"),
    [
        ("missing:queue", "there is no module missing"),
        ("missing.py:queue", "Omit .py"),
        ("sample_app.py", "Omit .py"),
        ("sample_app:", "such as app or app:mail"),
        ("json", "it has no queue with a handler"),
        ("sample_app:run", "The module has blocking, asynchronous"),
    ],
)
def test_a_wrong_target_is_refused_without_a_traceback(command, target, reason):
    worker = command(target)
    assert worker.status() == 2
    assert reason in worker.output
    assert "Traceback" not in worker.output
