"""These tests check how the worker command starts, replaces and ends its handler processes."""

import contextlib
import itertools
import os
import signal
import subprocess
import sys

import pytest
from processes import PATIENCE, eventually, fails_with

import trilog
from trilog._supervisor.command import supervise


def process_of(job):
    return eventually(lambda: job.status().progress)[0]


def is_running(pid):
    """An orphan stays a zombie in a container whose first process reaps nothing."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        if sys.platform == "linux":
            with open(f"/proc/{pid}/stat") as file:
                return file.read().rpartition(")")[2].split()[0] != "Z"
        os.kill(pid, 0)
        return True
    return False


def program_of(tmp_path, file):
    path = tmp_path / f"{file}.pid"
    return int(eventually(lambda: path.exists() and path.read_text()))


def test_each_process_has_the_concurrency_and_a_blocked_one_gets_no_jobs(client, name, command):
    queue = client.queue(name)
    worker = command("pool_app:plain", "--processes", "2", "--concurrency", "2")
    worker.await_output("is ready, with a concurrency of 2 in each of 2 processes")
    blocked = process_of(queue.add("hold lock"))
    # With `retries=0`, a job that was charged for its wait in the blocked process would be dead.
    (free,) = {job.result(PATIENCE) for job in queue.add_many([None] * 20)}
    assert free != blocked
    waiting = queue.add_many([["await", "never"]] * 2)
    assert {process_of(job) for job in waiting} == {free}
    if sys.platform == "linux":
        worker.process.kill()
        eventually(lambda: not is_running(blocked) and not is_running(free))
    else:
        os.kill(blocked, signal.SIGKILL)


def test_the_hard_timeout_replaces_processes_and_spares_healthy_jobs(
    client, name, command, tmp_path
):
    causes = {"sleeps": "limited", "blocks": "limited", "awaits": "awaiting", "spins": "awaiting"}
    inputs = {"blocks": "hold lock", "spins": "hold loop"}
    flags = "--concurrency", "2"
    workers, neighbours, stuck = {}, {}, {}
    for cause in causes:
        workers[cause] = command("pool_app", *flags, QUEUE=f"{name}-{cause}")
        neighbours[cause] = client.queue(f"{name}-{cause}").add(["await", "go"])
    pids = {cause: process_of(job) for cause, job in neighbours.items()}
    for cause, queue in causes.items():
        data = inputs.get(cause, ["await", "never"])
        stuck[cause] = client.queue(f"{name}-{cause}-{queue}").add(data)
    for cause in causes:
        address = stuck[cause].address
        workers[cause].await_output(f"[{address}] Handler process {pids[cause]} is replaced")
        assert client.queue(f"{name}-{cause}").add(None).result(PATIENCE) != pids[cause]
        with fails_with("job_failed", "timeout|timed out"):
            stuck[cause].result(PATIENCE)
    # The neighbour of the handler that holds the lock cannot finish, and loses no attempt.
    eventually(lambda: not is_running(pids["blocks"]))
    (tmp_path / "go").touch()
    stayed = {cause: job.result(PATIENCE) == pids[cause] for cause, job in neighbours.items()}
    assert stayed == {"sleeps": True, "blocks": False, "awaits": True, "spins": True}
    eventually(lambda: not any(map(is_running, pids.values())))


def test_a_process_starts_no_job_that_would_prolong_a_handler_after_its_timeout(
    client, name, command
):
    command("pool_app:plain", TIMEOUT="2")
    stuck, *others = client.queue(name, timeout=2).add_many([["await", "never"], None, None])
    pid = process_of(stuck)
    assert pid not in [job.result(PATIENCE) for job in others]
    eventually(lambda: not is_running(pid))


def test_without_the_hard_timeout_a_process_outlasts_such_a_handler(client, name, command):
    command("pool_app:plain", "--no-hard-timeout", TIMEOUT="2")
    stuck, other = client.queue(name, timeout=2).add_many([["await", "never"], None])
    assert process_of(stuck) == other.result(PATIENCE)


def test_a_process_goes_on_serving_until_there_is_room_for_its_replacement(
    client, name, command, tmp_path
):
    worker, pids = command("pool_app:plain", "pool_app:limited"), []
    for file in ("first", "second"):
        pids.append(process_of(client.queue(name).add(["await", file])))
        stuck = client.queue(f"{name}-limited").add(["await", "never"])
        eventually(lambda stuck=stuck: stuck.status().ended)
        worker.await_output(f"Handler process {pids[0]} is replaced")
    assert client.queue(f"{name}-limited").add(None).result(PATIENCE) == pids[1]
    (tmp_path / "first").touch()
    worker.await_output(f"Handler process {pids[1]} is replaced")


def test_a_process_is_replaced_after_its_jobs_or_its_memory(client, name, command):
    queue = client.queue(name, retries=0)
    jobs = queue.add_many([None] * 9)
    flags = ["--max-jobs", "4", "--max-memory", "150", "--hard-timeout"]
    worker = command("pool_app:plain", *flags)
    pids = sorted(job.result(PATIENCE) for job in jobs)
    assert sorted(len(list(same)) for _, same in itertools.groupby(pids)) == [1, 4, 4]
    large = queue.add("allocate").result(PATIENCE)
    worker.await_output(f"Handler process {large} is replaced, because it has used")
    last = queue.add(["await", "never"])
    assert process_of(last) not in pids
    assert last.status().progress[1] == "0"
    eventually(lambda: not any(map(is_running, pids)))


def test_a_stop_gives_a_job_back_only_when_nothing_runs_it_any_more(
    client, name, command, tmp_path
):
    queue = client.queue(name)
    worker = command("pool_app:plain", "--concurrency", "3", "--grace", "600")
    short, signalled, long = (queue.add(["program", file]) for file in ("short", "hit", "long"))
    programs = {file: program_of(tmp_path, file) for file in ("short", "hit", "long")}
    # A terminal signals the command's process group, and systemd may signal every process.
    for pid in (programs["hit"], process_of(long)):
        os.kill(pid, signal.SIGTERM)
    worker.signal_all(signal.SIGINT)
    worker.await_output(f"[{signalled.address}] Job {signalled.address} returns to its queue")
    (tmp_path / "short").touch()
    short.result(PATIENCE)
    worker.signal_all(signal.SIGINT)
    eventually(lambda: long.status().state != "running")
    assert not is_running(short.result())
    assert worker.status() == 0
    eventually(lambda: not is_running(programs["long"]))
    assert (queue.counts().ready, queue.counts().failed_attempts) == (2, 0)


def test_a_reload_applies_new_code_and_outlasts_a_broken_file(client, name, command, tmp_path):
    def write(version):
        (tmp_path / "changing.py").write_text(
            "import trilog\n"
            f"queue = trilog.Client().queue('{name}', retries={version})\n"
            "queue.handler(lambda job: queue._definition.settings['retries'])\n"
        )

    write(1)
    worker, queue = command("changing", "--reload", PYTHONDONTWRITEBYTECODE="1"), client.queue(name)
    assert queue.add(None).result(PATIENCE) == 1
    write("(")
    worker.await_output("The worker waits for a change")
    write(2)
    assert queue.add(None).result(PATIENCE) == 2
    eventually(lambda: len(queue.describe()["workers"]) == 1)
    worker.signal_all(signal.SIGINT)
    assert (worker.status(), "SyntaxError" in worker.output) == (0, True)


def test_a_failed_first_import_ends_the_command(command, tmp_path):
    (tmp_path / "broken.py").write_text("import missing_dependency\n")
    worker = command("broken", "--processes", "2")
    assert worker.status() == 1
    assert "No module named 'missing_dependency'" in worker.output
    assert "Cannot load the application: its process has ended with exit status 1" in worker.output


@pytest.mark.parametrize("flag", ["--processes", "--max-jobs", "--max-memory"])
def test_a_limit_of_zero_is_refused(flag, capsys):
    assert supervise("unused:load", [], {flag[2:].replace("-", "_"): 0}) == 2
    assert f"Cannot use option {flag[2:]}" in capsys.readouterr().err


def test_another_command_can_supply_the_queues(server, client, name, tmp_path):
    (tmp_path / "framework.py").write_text(
        "import trilog\n"
        "def load(address, name):\n"
        "    queue = trilog.Client(address).queue(name)\n"
        "    queue.handler(lambda job: __debug__)\n"
        "    return [queue]\n"
    )
    program = (
        f"import sys; sys.path[:0] = {[str(tmp_path), os.path.dirname(trilog.__path__[0])]}\n"
        "from trilog._supervisor.command import supervise\n"
        "sys.exit(supervise('framework:load', sys.argv[1:], {'verbosity': 1, 'concurrency': 2}))"
    )
    with subprocess.Popen([sys.executable, "-O", "-c", program, server.address, name]) as process:
        try:
            assert client.queue(name).add(None).result(PATIENCE) is False
        finally:
            process.terminate()
    assert process.returncode == 0
