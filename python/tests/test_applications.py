"""These tests run workers beside the libraries and the habits of real applications."""

import asyncio
import contextvars
import decimal
import os
import signal
import socket
import sys
import textwrap
import threading
from pathlib import Path

import freezegun
import pytest
import sentry_sdk
from processes import PATIENCE, Process, eventually

import trilog
from trilog._supervisor import command as command_module

SOURCE = str(Path(trilog.__file__).parents[1])
PRELUDE = "import os, time, trilog\nqueue = trilog.Client().queue(os.environ['QUEUE'], retries=0)\n"


@pytest.fixture
def write_app(tmp_path):
    def write(text, prelude=PRELUDE):
        (tmp_path / "app.py").write_text(prelude + textwrap.dedent(text))

    return write


@pytest.fixture
def python(server, name, tmp_path):
    """Returns a process that runs Python with these arguments."""
    variables = {"TRILOG_BOOTSTRAP": server.address, "QUEUE": name, "PYTHONPATH": SOURCE}
    options = {"env": {**os.environ, **variables}, "cwd": tmp_path}
    return lambda *words: Process(tmp_path, [sys.executable, *words], **options)


def test_handlers_run_side_by_side_under_gevent(client, name, command, write_app):
    write_app(
        """
        import socket, threading
        socket.setdefaulttimeout(0.001)
        barrier = threading.Barrier(3)
        queue.handler(concurrency=3)(lambda job: barrier.wait())
        """,
        f"import gevent.monkey\ngevent.monkey.patch_all()\n{PRELUDE}",
    )
    worker = command("app")
    jobs = client.queue(name).add_many(range(3))
    assert {job.result(PATIENCE) for job in jobs} == {0, 1, 2}
    worker.process.terminate()
    assert worker.status() == 0


def test_each_job_and_hook_has_a_copy_of_the_context_of_the_application(client, name, work):
    blocking, asynchronous = (client.queue(f"{name}-{number}", retries=0) for number in range(2))
    tenants, seen = contextvars.ContextVar("tenants"), []
    flask = contextvars.ContextVar("flask.app_ctx", default=None)

    def observe_and_change(*ignored):
        assert flask.get() is None
        tags = sentry_sdk.get_isolation_scope()._tags
        seen.append((str(round(decimal.Decimal("2.665"), 2)), *tenants.get(), tags["set_by"]))
        decimal.getcontext().rounding = decimal.ROUND_DOWN
        tenants.get().append("private")
        sentry_sdk.set_tag("set_by", "job")

    @asynchronous.handler
    async def run(job):
        observe_and_change()

    blocking.handler(lambda job: observe_and_change() or 1 / 0)
    blocking.on_dead(observe_and_change)
    with decimal.localcontext() as context, sentry_sdk.isolation_scope() as scope:
        context.rounding = decimal.ROUND_HALF_UP
        scope.set_tag("set_by", "import")
        flask.set(object())
        token = tenants.set(["public"])
        work(blocking, asynchronous)
        tenants.reset(token)
    for queue in (blocking, asynchronous):
        queue.add_many(range(2))
    eventually(lambda: len(seen) == 6)
    assert set(seen) == {("2.67", "public", "import")}


def test_jobs_start_while_a_test_has_frozen_the_time(client, name, work):
    queue, has_run = client.queue(name), threading.Event()

    @queue.handler
    async def run(job):
        has_run.set()

    assert work(queue).ready.wait(PATIENCE)
    with freezegun.freeze_time("2100-01-01"):
        queue.add(None)
        assert has_run.wait(PATIENCE)


def test_the_event_loop_outlasts_a_worker_whose_task_is_cancelled_and_dropped(client, name):
    queue, started, may_end = client.queue(name), threading.Event(), threading.Event()
    queue.handler(lambda job: started.set() or may_end.wait(PATIENCE))
    job = queue.add(None)

    async def main():
        working = asyncio.create_task(trilog.Worker(queue).run_async())
        working.add_done_callback(lambda _: threading.Timer(0.2, may_end.set).start())
        await asyncio.to_thread(started.wait, PATIENCE)
        working.cancel()

    asyncio.run(main())
    assert job.status().state == "done"


def test_an_exit_during_a_stop_costs_no_attempt(client, name, python, write_app):
    write_app("""
        import logging
        class Exit(logging.Handler):
            def emit(self, record):
                if "is stopping" in record.getMessage():
                    os._exit(0)
        logging.basicConfig(level="INFO", handlers=[Exit()])
        queue.handler(lambda job: worker.stop() or time.sleep(600))
        worker = trilog.Worker(queue)
        worker.run()
    """)
    job = client.queue(name).add(None)
    with python("app.py") as program:
        assert program.status() == 0
        eventually(lambda: job.status().state != "running")
    assert (job.status().state, job.status().attempts) == ("ready", 0)


def test_the_setup_of_an_application_applies_to_its_handler_process(
    client, name, command, write_app, tmp_path
):
    agent = tmp_path / "agent"
    agent.mkdir()
    (agent / "sitecustomize.py").write_text(
        f"import os, sys\nsys.is_instrumented = True\nos.environ['PYTHONPATH'] = {SOURCE!r}\n"
    )
    write_app("""
        import atexit, enum, logging.config, signal, sys, threading
        print("imported", flush=True)
        logging.config.dictConfig({
            "version": 1,
            "handlers": {"own": {"class": "logging.StreamHandler"}},
            "loggers": {"trilog": {"handlers": ["own"], "level": "INFO"}},
        })
        signal.signal(signal.SIGHUP, lambda *_: print("reopened", flush=True))
        atexit.register(print, "flushed", flush=True)
        threading.Thread(target=time.sleep, args=[600]).start()
        class Names(str, enum.Enum):
            QUEUE = os.environ["QUEUE"]
        queue = trilog.Client().queue(Names.QUEUE, timeout=600)
        queue.handler(lambda job: sys.is_instrumented)
    """)
    worker = command("app", "--hard-timeout", PYTHONPATH=f"{agent}{os.pathsep}{SOURCE}")
    assert client.queue(name).add(None).result(PATIENCE) is True
    worker.process.send_signal(signal.SIGHUP)
    worker.await_output("reopened")
    worker.process.terminate()
    assert worker.status() == 0
    assert [worker.output.count(text) for text in ("imported", "is ready", "flushed")] == [1, 1, 1]


def test_an_import_that_meets_an_outage_is_no_wrong_argument(command, write_app):
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        write_app(f"""
            client = trilog.Client("127.0.0.1:{unused.getsockname()[1]}", timeout=0.01)
            client.queue("reports").schedules.set("nightly", "0 3 * * *", None)
        """)
        worker = command("app")
        assert (worker.status(), "(unavailable)" in worker.output) == (1, True)


def test_a_reload_waits_until_the_old_process_has_freed_its_resources(
    client, name, command, write_app
):
    program = """
        import atexit, fcntl
        fcntl.flock(file := open("lock", "w"), fcntl.LOCK_EX | fcntl.LOCK_NB)
        atexit.register(time.sleep, 600)
        queue.handler(lambda job: {})
    """
    write_app(program.format(1))
    worker = command("app", "--reload")
    assert client.queue(name).add(None).result(PATIENCE) == 1
    write_app(program.format(22))
    worker.await_output("The worker reloads")
    assert client.queue(name).add(None).result(PATIENCE) == 22
    assert "waits for a change" not in worker.output


def test_the_command_for_windows_runs_the_handlers_itself(client, name, python, write_app):
    write_app("queue.handler(lambda job: job.progress(os.getpid()) or time.sleep(600))")
    program = (
        "import sys, trilog.__main__, trilog._supervisor.command as command\n"
        "command._HAS_PROCESS_GROUPS = False\n"
        "sys.exit(trilog.__main__.main())"
    )
    job = client.queue(name).add(None)
    with python("-c", program, "worker", "app", "--grace", "600") as worker:
        assert eventually(lambda: job.status().progress) == worker.process.pid
        worker.signal_all(signal.SIGINT)
        worker.await_output("is stopping")
        worker.signal_all(signal.SIGINT)
        assert worker.status() == 0
    assert (job.status().state, job.status().attempts) == ("ready", 0)


def test_the_command_for_windows_refuses_the_flags_of_processes(monkeypatch, capsys):
    monkeypatch.setattr(command_module, "_HAS_PROCESS_GROUPS", False)
    assert command_module.supervise("unused:load", [], {"max_jobs": 10}) == 2
    assert "Cannot use option max-jobs: it needs Linux or macOS" in capsys.readouterr().err
