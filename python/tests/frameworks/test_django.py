"""The Django backend, with a real worker command and a real PostgreSQL."""

import contextlib
import functools
import io
import json
import os
import re
import signal
import socket
import sys
import threading
from datetime import datetime, timedelta
from pathlib import Path
from unittest import mock

import django
import pytest
from asgiref.sync import async_to_sync, sync_to_async
from django.core.exceptions import ImproperlyConfigured
from django.core.management import CommandError, call_command
from django.db import connection, transaction
from django.test import TestCase, override_settings
from django.test.utils import setup_test_environment, teardown_test_environment
from django.utils import timezone
from outages import Outage
from processes import BINARY, PATIENCE, Process, eventually, fails_with

import trilog
from trilog import outbox
from trilog._worker import runners
from trilog.django import current_job, keyed_by, retry, task_queue
from trilog.django._connections import declare_clean_up
from trilog.outbox._table import Table
from trilog.testing import Server, run_job

BACKEND = "trilog.django.backend.TrilogBackend"


@pytest.fixture(scope="module")
def tasks(server, postgres):
    paths = os.pathsep.join([str(Path(trilog.__file__).parents[1]), str(Path(__file__).parent)])
    os.environ.update(
        DJANGO_SETTINGS_MODULE="shop.settings", TRILOG_BOOTSTRAP=server.address, PYTHONPATH=paths
    )
    django.setup()
    call_command("migrate", verbosity=0)
    from shop import tasks

    return tasks


@pytest.fixture(scope="module")
def worker(tasks, tmp_path_factory):
    queues = ["shop.tasks", "--queue", "default", "--queue", "direct"]
    words = [sys.executable, "-m", "django", "trilog_worker", *queues]
    with Process(tmp_path_factory.mktemp("worker"), words) as worker:
        worker.await_output("is ready")
        yield worker
        worker.signal_all(signal.SIGTERM)
        assert worker.status() == 0


@pytest.fixture
def refusing_address():
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{unused.getsockname()[1]}"


def finished(result):
    eventually(lambda: result.refresh() or result.is_finished)
    return result.task.get_result(result.id)


def statuses_of(result, output):
    return re.findall(f"signal {result.id} (\\w+)", output)


def backend_with(**options):
    return override_settings(TASKS={"default": {"BACKEND": BACKEND, "OPTIONS": options}})


def backend_of(queue, settings=None, **options):
    options["queues"] = {queue: settings or {}}
    backend = {"BACKEND": BACKEND, "QUEUES": [queue], "OPTIONS": options}
    return override_settings(TASKS={"default": backend})


def test_setup_creates_the_queues_with_their_settings(tasks):
    output = io.StringIO()
    call_command("trilog_setup", "shop.tasks:blocking", queue=["default"], stdout=output)
    assert output.getvalue() == "Created queue default\nCreated queue blocking\n"
    task_queue().configure(retries=9)
    call_command("trilog_setup", stdout=output)
    assert "Updated queue default\nCreated queue idle\nCreated queue direct" in output.getvalue()
    assert task_queue().describe()["settings"]["retries"] == 9
    task_queue().configure(reset_omitted=True)
    assert task_queue().describe()["settings"]["retries"] == 3
    with pytest.raises(CommandError, match="Cannot find queue mail"):
        call_command("trilog_setup", queue=["mail"])


@pytest.mark.parametrize("backend", ["default", "direct"])
def test_a_task_runs_only_if_its_transaction_commits(tasks, worker, backend, capsys):
    task = tasks.increment.using(backend=backend, queue_name=backend)
    with transaction.atomic():
        with transaction.atomic():
            discarded = task.enqueue(1)
            transaction.set_rollback(True)
        result = task.enqueue(2, note="100% é ?")
        assert capsys.readouterr().out == ""
    assert capsys.readouterr().out == f"signal {result.id} READY\n"
    done = finished(result)
    assert (done.return_value, done.args, done.kwargs) == (3, [2], {"note": "100% é ?"})
    assert (done.attempts, done.errors, done.backend) == (1, [], backend)
    assert done.enqueued_at and done.started_at <= done.finished_at
    assert statuses_of(result, worker.output) == ["RUNNING", "SUCCESSFUL"]
    with pytest.raises(tasks.DoesNotExist):
        discarded.refresh()
    with pytest.raises(tasks.exceptions.TaskResultMismatch):
        tasks.fail.using(backend=backend, queue_name=backend).get_result(result.id)


def test_the_worker_relays_events_with_and_without_its_own_subscriptions(tasks, worker):
    tracking = trilog.Client().event("shipped").subscription("tracking")
    tracking.create()
    with transaction.atomic():
        paid, shipped = (outbox.add(connection, one, 1) for one in (tasks.paid, tasks.shipped))
    eventually(lambda: tasks.receipt.counts().completed == 1)
    assert tasks.receipt.job(id=paid).result(timeout=PATIENCE) == 2
    eventually(lambda: tracking.counts().ready == 1)
    assert tracking.job(id=shipped).status().state == "ready"


@pytest.mark.parametrize("aliases", [("default", "other"), ("other", "default")])
@pytest.mark.parametrize("rolled_back", ["default", "other", None])
def test_a_task_waits_for_the_transactions_of_all_databases(tasks, aliases, rolled_back):
    (outer, inner), queue = aliases, task_queue("direct", backend="direct")
    with mock.patch.object(queue, "add") as add, transaction.atomic(outer):
        with transaction.atomic(inner):
            tasks.increment.using(backend="direct", queue_name="direct").enqueue(1)
            transaction.set_rollback(inner == rolled_back, inner)
        assert add.call_count == 0
        transaction.set_rollback(outer == rolled_back, outer)
    assert add.call_count == (rolled_back is None)


def test_a_database_without_migrations_has_the_outbox(tasks):
    with override_settings(MIGRATION_MODULES={"trilog": None}):
        call_command("migrate", database="other", run_syncdb=True, verbosity=0)
    with backend_with(outbox="other"):
        assert tasks.increment.get_result(tasks.increment.enqueue(1).id).status == "READY"
    (row,) = Table(django.db.connections["other"]).oldest("default", 2)
    assert json.loads(row.options) == {"uniqueForMs": 600_000}
    call_command("makemigrations", "trilog", check=True, dry_run=True, verbosity=0)


def test_only_the_flush_of_a_test_empties_the_outbox(tasks):
    def rows_after(command):
        call_command(command, database="other", interactive=False, verbosity=0)
        return len(Table(django.db.connections["other"]).oldest("default", 1))

    with override_settings(MIGRATION_MODULES={"trilog": None}), backend_with(outbox="other"):
        rows_after("migrate")
        tasks.increment.enqueue(1)
        # Django sends no signal after the flush of a database that has no tables of models.
        with mock.patch("django.core.management.commands.flush.sql_flush", lambda *_, **__: [";"]):
            assert rows_after("flush") == 1
            setup_test_environment()
            try:
                assert (rows_after("migrate"), rows_after("flush")) == (1, 0)
            finally:
                teardown_test_environment()


def test_the_worker_prints_each_log_record_once(tasks, worker):
    finished(tasks.write_log.enqueue())
    assert [worker.output.count(text) for text in ("of the console", "on the console")] == [1, 1]


def test_only_declared_exceptions_are_retried(tasks, worker):
    added = [
        tasks.fail.enqueue(),
        tasks.flaky.enqueue(2),
        tasks.flaky.enqueue(3),
        tasks.flaky.enqueue(1, is_retried=False),
    ]
    failed, recovered, exhausted, other = map(finished, added)
    assert (failed.status, failed.attempts) == ("FAILED", 1)
    assert failed.errors[0].exception_class is tasks.OutOfStock
    assert "raise OutOfStock" in failed.errors[0].traceback
    assert (recovered.return_value, recovered.attempts) == (recovered.id, 3)
    assert [error.exception_class for error in exhausted.errors] == [ConnectionError] * 3
    assert statuses_of(exhausted, worker.output) == ["RUNNING"] * 3 + ["FAILED"]
    assert ([error.exception_class for error in other.errors], other.args) == ([KeyError], [1])
    finals = sorted(re.findall(r"final (\w+)", worker.output))
    assert finals == ["ConnectionError", "KeyError", "OutOfStock"]


def test_a_job_can_call_nothing_but_a_task(tasks, worker):
    calls = [{"task": "shop.tasks.query", "args": [1]}, {"task": "shop.tasks.later"}, "text"]
    statuses = [list(job.watch(120))[-1] for job in task_queue().add_many(calls)]
    assert [(one.state, one.attempts) for one in statuses] == [("dead", 4)] * 2 + [("dead", 1)]
    assert "not declared with @task" in statuses[0].error.message
    job = task_queue().add({"task": "shop.tasks.increment", "args": [1]})
    assert job.result()["value"] == 2


def test_large_values(tasks, worker):
    added = [tasks.repeat.enqueue("x" * 70_000, 0), tasks.repeat.enqueue("x", 70_000)]
    # If the cluster cannot tell its limit, the relay refuses the row.
    with mock.patch("trilog.django.backend.check_size"):
        refused = tasks.repeat.enqueue("x" * 1_100_000, 0)
    large_argument, large_value = map(finished, added)
    assert (large_argument.return_value, large_argument.args) == ("", [])
    assert (large_value.status, large_value.attempts) == ("FAILED", 1)
    assert statuses_of(large_value, worker.output) == ["RUNNING", "FAILED"]
    assert finished(refused).errors[0].exception_class is trilog.TrilogError
    with fails_with("invalid_argument"):
        tasks.increment.enqueue(float("nan"))


def test_waiting_tasks_have_their_options_and_results(tasks):
    in_outbox = tasks.increment.using(queue_name="idle", priority=-1).enqueue(5)
    assert tasks.increment.get_result(in_outbox.id).args == [5]
    relay = outbox.Relay(lambda: django.db.connections["default"], [task_queue("idle")])
    relay.flush()
    relay.stop()
    assert eventually(task_queue("idle").list)[0]["priority"] == "low"

    later = timezone.now() + timedelta(hours=1)
    task = tasks.increment.using(backend="direct", queue_name="unserved", run_after=later)
    result, queue = task.using(priority=7).enqueue(1), task_queue("unserved", backend="direct")
    (job,) = eventually(lambda: queue.list(state="delayed"))
    assert (job["priority"], task.get_result(result.id).status) == ("high", "READY")
    assert [found.address for found in queue.search(text=result.id).jobs] == [job["address"]]
    # The group returns no input for a job that is deep in a backlog.
    with mock.patch.object(queue, "get", return_value=None):
        deep = task.get_result(result.id)
        assert (deep.status, deep.args, deep.task.priority) == ("READY", [1], 7)
    queue.cancel(address=job["address"])
    for id in (result.id, "unserved:" + "0" * 32, "other:" + "0" * 32, "", "a/b"):
        with pytest.raises(tasks.DoesNotExist):
            task.get_result(id)


@pytest.mark.parametrize(("backend", "name"), [("default", "idle"), ("direct", "unserved")])
def test_an_argument_becomes_the_key_of_a_task(tasks, backend, name):
    task = tasks.synchronize.using(backend=backend, queue_name=name)
    queue = task_queue(name, backend=backend)
    task.enqueue(1, 42)
    task.enqueue(tenant="42", page=2)
    task.enqueue(3)
    with fails_with("invalid_argument", "its key tenant is neither"):
        task.enqueue(4, [42])
    relay = outbox.Relay(lambda: django.db.connections["default"], [task_queue("idle")])
    relay.flush()
    relay.stop()
    assert [queue.cancel(key=key) for key in ("42", "public")] == [2, 1]


def test_the_key_of_a_debounced_task_names_the_task(tasks):
    with backend_of("debounced", {"debounce": trilog.Debounce(3_600)}):
        task = tasks.synchronize.using(queue_name="debounced")
        task.enqueue(1, 42)
        with fails_with("invalid_argument", "so it has no priorities"):
            task.using(priority=1).enqueue(2, 42)
        queue = task_queue("debounced")
        assert [queue.cancel(key=key) for key in ("42", "shop.tasks.synchronize:42")] == [0, 1]


def test_jobs_continue_after_a_restart_of_postgresql(tasks, worker, postgres):
    def run_jobs(number, hook_input):
        with transaction.atomic():
            results = [tasks.increment.enqueue(number) for _ in range(4)]
            results.append(tasks.increment_async.enqueue(number))
            queues = tasks.blocking, tasks.asynchronous
            ids = [outbox.add(connection, queue, number) for queue in queues]
        assert [finished(result).return_value for result in results] == [number + 1] * 5
        for queue, id in zip(queues, ids, strict=True):
            eventually(lambda queue=queue: not Table(connection).oldest(queue.name, 1))
            assert queue.job(id=id).result() == number + 1
        tasks.blocking.add(hook_input)
        worker.await_output(f"hook {len(hook_input) + 1}")

    run_jobs(1, "a")
    connection.close()
    postgres.stop()
    postgres.start()
    run_jobs(2, "ab")
    assert "The relay has failed" in worker.output


def test_a_crash_is_retried_and_the_next_process_relays(tasks, worker):
    assert finished(tasks.crash_once.enqueue()).attempts == 2
    assert finished(tasks.increment.enqueue(1)).return_value == 2


def test_only_the_outbox_outlasts_an_outage_of_the_cluster(tasks, refusing_address):
    client = {"bootstrap": refusing_address, "timeout": 0}
    with backend_with(client=client, outbox="default"), transaction.atomic():
        assert tasks.increment.get_result(tasks.increment.enqueue(1).id).status == "READY"
        transaction.set_rollback(True)
    with backend_with(client=client), fails_with("unavailable"), transaction.atomic():
        with TestCase.captureOnCommitCallbacks() as callbacks:
            tasks.increment.enqueue(1)
        assert len(callbacks) == 1


@pytest.mark.parametrize("kind", ["dead", "silent"])
def test_every_call_ends_in_time_during_an_outage(tasks, kind, monkeypatch):
    task, outage = tasks.increment, Outage(kind).install(monkeypatch)
    with backend_with(outbox="default"), transaction.atomic():
        result = task.enqueue(1)
        transaction.set_rollback(True)
    assert outage.attempts == 0
    calls = [
        lambda: task.enqueue(1),
        lambda: async_to_sync(task.aenqueue)(1),
        lambda: task.get_result(result.id),
        lambda: async_to_sync(task.aget_result)(result.id),
        result.refresh,
        async_to_sync(result.arefresh),
        lambda: task_queue().counts(),
    ]
    with backend_with():
        for call in calls:
            outage.now = 0
            with fails_with("unavailable"):
                call()
            assert 5 <= outage.now <= 6
        with pytest.raises(CommandError, match="Cannot get a response"):
            call_command("trilog_setup")


def test_a_job_in_a_test_keeps_the_transaction_of_that_test(tasks):
    with transaction.atomic():
        run = run_job(task_queue(), {"task": "shop.tasks.increment", "args": [1]})
        assert (run.result["value"], tasks.query(2)) == (2, 3)


def test_arguments_that_another_release_may_accept_have_the_retries_of_the_queue(tasks):
    def attempts(name, *args, **kwargs):
        call = {"task": f"shop.tasks.{name}", "args": args, "kwargs": kwargs}
        return len(run_job(task_queue(), json.loads(json.dumps(call))).errors)

    names = "add_one", "increment_async"
    assert [attempts(name, 1, currency="EUR") for name in names] == [4, 4]
    assert [attempts(name) for name in names] == [4, 4]
    # These raise a TypeError of their own.
    assert [attempts(name, "text") for name in ("add_one", "add_one_with_mock")] == [1, 1]


@pytest.mark.parametrize("call", [{"task": "shop.tasks.later"}, {"task": "shop.tasks.add_one"}])
def test_a_task_of_another_release_loses_no_attempt_during_the_grace(tasks, work, name, call):
    options = {"queues": {name: {"retries": 0, "invalid_input_grace": 600}}}
    backend = {"BACKEND": BACKEND, "QUEUES": [name], "OPTIONS": options}
    with override_settings(TASKS={"default": backend}):
        queue, started = task_queue(name), []
        queue.middleware(lambda job: contextlib.nullcontext(started.append(job.attempt)))
        work(queue)
        job = queue.add(call)
        eventually(lambda: len(started) > 1 or job.status().ended)
        assert started[:2] == [1, 1]


def test_a_stored_error_of_the_database_has_the_line_of_the_task(tasks, worker):
    (error,) = finished(tasks.violate_constraint.enqueue()).errors
    assert error.exception_class is django.db.IntegrityError
    assert "create(app=None)" in error.traceback


def test_a_task_knows_its_job(tasks):
    run = run_job(task_queue(), {"task": "shop.tasks.idempotency_key"})
    assert re.fullmatch("[0-9a-f]{32}", run.result["value"])
    run_job(task_queue(), {"task": "shop.tasks.increment", "args": [1]})
    assert current_job() is None


def test_an_async_task_is_cancelled_when_its_job_is_aborted(tasks, work):
    with override_settings(TASKS={"default": {"BACKEND": BACKEND, "QUEUES": ["hanging"]}}):
        worker = work(task_queue("hanging"))
        task_queue("hanging").add({"task": "shop.tasks.hang"})
        assert tasks.hanging.wait(PATIENCE)
        worker.stop(0)
        try:
            assert tasks.cancelled.wait(PATIENCE)
        finally:
            # The interpreter cannot exit while the task's thread runs.
            tasks.may_end.set()


def test_a_thread_of_the_worker_closes_its_connections_when_it_ends(
    tasks, client, name, work, monkeypatch
):
    monkeypatch.setattr(runners, "_IDLE_SECONDS", 0.01)
    blocking, wrapped = (client.queue(f"{name}-{number}", retries=0) for number in range(2))
    opened = []

    def connect(*ignored):
        tasks.query(1)
        opened.append(connection.connection)

    async def connect_async(job):
        await sync_to_async(connect)()

    blocking.handler(lambda job: connect() or 1 / 0)
    blocking.on_dead(connect)
    wrapped.handler(functools.wraps(connect_async)(lambda job: async_to_sync(connect_async)(job)))
    for queue in (blocking, wrapped):
        declare_clean_up(queue._definition)
        queue.add(1)
    work(blocking, wrapped)
    eventually(lambda: [one.closed for one in opened] == [True] * 3)


def test_a_test_server_runs_the_tasks_in_the_outbox(tasks):
    backend = {"BACKEND": BACKEND, "QUEUES": ["tested"], "OPTIONS": {"outbox": "default"}}
    with override_settings(TASKS={"default": backend}), Server(command=BINARY) as server:
        queue = task_queue("tested")
        server.work(queue)
        server.relay(lambda: connection, [queue])
        tasks.count_down.using(queue_name="tested").enqueue(2)
        server.idle(timeout=PATIENCE)
        assert queue.counts().completed == 3


@pytest.mark.parametrize(
    ("option", "expected"),
    [
        (None, {"fail": 1, "outlive_timeout": 4, "outlive_timeout_twice": 4}),
        ({"times": 0}, {"fail": 1, "outlive_timeout": 1, "outlive_timeout_twice": 2}),
        ({"times": 2}, {"fail": 3, "outlive_timeout": 3, "outlive_timeout_twice": 2}),
        ({"times": 2, "on": "shop.tasks.OutOfStock"}, {"fail": 3, "outlive_timeout": 1}),
    ],
)
def test_the_default_policy_governs_exceptions_and_timeouts(tasks, work, name, option, expected):
    settings = {"retries": 3, "backoff": 0.01, "timeout": 0.5}
    with backend_of(name, settings, retry=option, safe_defaults=False):
        attempts = {"fail": len(run_job(task_queue(name), {"task": "shop.tasks.fail"}).errors)}
        work(task_queue(name), concurrency=2)
        slow = [getattr(tasks, one).using(queue_name=name) for one in expected if one != "fail"]
        for result in map(finished, [task.enqueue() for task in slow]):
            attempts[result.task.name] = result.attempts
            assert result.errors[-1].exception_class is trilog.TrilogError
    assert attempts == expected


@pytest.mark.parametrize(("is_safe", "expected"), [(True, [6, 2, 1]), (False, [1, 2, 1])])
def test_safe_defaults_retry_the_database_errors_of_all_tasks(tasks, name, is_safe, expected):
    calls = [{"task": "shop.tasks.charge", "args": [flag]} for flag in (True, False)]
    with backend_of(name, safe_defaults=is_safe):
        runs = [run_job(task_queue(name), call) for call in (*calls, {"task": "shop.tasks.fail"})]
    assert [len(run.errors) for run in runs] == expected


def test_a_backend_has_safe_defaults_unless_it_says_otherwise(tasks, name):
    with backend_of(name):
        run = run_job(task_queue(name), {"task": "shop.tasks.charge", "args": [True]})
    assert len(run.errors) == 6


def test_a_queue_of_tasks_keeps_its_declared_and_its_stored_timeout(tasks, client, name):
    def timeout_after_setup(queue, settings):
        with backend_of(queue, settings):
            call_command("trilog_setup", verbosity=0)
            return task_queue(queue).describe()["settings"]["timeout_seconds"]

    assert timeout_after_setup(name, {}) == 3_600
    assert timeout_after_setup(name, {"timeout": 60}) == 60
    client.queue(f"{name}-stored").configure(timeout=0)
    assert timeout_after_setup(f"{name}-stored", {}) == 0


def test_enqueue_logs_once_that_tasks_wait_in_the_outbox(tasks, name, caplog):
    with backend_of(name, outbox="default"):
        tasks.increment.using(queue_name=name).enqueue(1)
    assert caplog.messages == []
    with connection.cursor() as cursor:
        age = "created_at = created_at - interval '90 seconds'"
        cursor.execute(f"UPDATE trilog_outbox SET {age} WHERE queue = %s", [name])
    with backend_of(name, outbox="default"):
        for number in range(2):
            tasks.increment.using(queue_name=name).enqueue(number)
    [record] = caplog.records
    assert (record.levelname, "trilog_worker" in record.message) == ("ERROR", True)


def test_a_step_inside_a_transaction_is_a_mistake(tasks, client, name):
    queue = client.queue(name, retries=0)
    queue.handler(transaction.atomic(lambda job: job.step("pay", lambda _: tasks.query(1))))
    run = run_job(queue, None)
    assert (run.steps, "inside a transaction" in str(run.errors[0])) == ({}, True)


def test_a_transaction_may_be_inside_a_step_or_around_a_test(tasks, client, name):
    workflow = client.workflow(name)
    workflow.handler(lambda job: job.step("pay", transaction.atomic(lambda _: tasks.query(1))))
    atomics = TestCase._enter_atomics()
    try:
        assert run_job(workflow, None).result == 2
    finally:
        TestCase._rollback_atomics(atomics)


def test_a_task_has_its_start_during_its_first_attempt(tasks, work, name):
    has_checked = threading.Event()
    blocked = mock.patch.object(tasks, "query", lambda _: has_checked.wait(PATIENCE))
    with backend_of(name), blocked:
        result = tasks.increment.using(queue_name=name).enqueue(1)
        work(task_queue(name))
        eventually(lambda: result.refresh() or result.status == "RUNNING")
        has_checked.set()
    assert result.enqueued_at <= result.started_at + timedelta(seconds=1)
    assert result.last_attempted_at == result.started_at


@pytest.mark.parametrize("middleware", [[], ["shop.tasks.in_transaction"]])
def test_tasks_wait_while_their_database_is_down(tasks, work, name, postgres, caplog, middleware):
    with backend_of(name, {"retries": 0}, middleware=middleware):
        results = [tasks.increment.using(queue_name=name).enqueue(one) for one in range(5)]
        connection.close()
        postgres.stop()
        try:
            work(task_queue(name))
            eventually(lambda: "wait until database default accepts connections" in caplog.text)
        finally:
            postgres.start()
        outcomes = sorted((result.status, result.attempts) for result in map(finished, results))
    assert outcomes == [("FAILED", 1)] + [("SUCCESSFUL", 1)] * 4


def test_a_task_loses_no_attempt_while_connecting_hangs(tasks, work, name, caplog):
    has_recovered, attempts, wrapper = threading.Event(), [], type(django.db.connections["default"])
    connect = wrapper.get_new_connection

    def fail_and_then_hang(self, parameters):
        attempts.append(parameters)
        if len(attempts) == 1:
            raise self.Database.OperationalError("refused")
        has_recovered.wait()
        return connect(self, parameters)

    with backend_of(name), mock.patch.object(wrapper, "get_new_connection", fail_and_then_hang):
        results = [tasks.increment.using(queue_name=name).enqueue(one) for one in range(2)]
        work(task_queue(name))
        try:
            eventually(lambda: "an attempt to connect has no response yet" in caplog.text)
        finally:
            has_recovered.set()
        outcomes = sorted((result.status, result.attempts) for result in map(finished, results))
    assert outcomes == [("SUCCESSFUL", 1), ("SUCCESSFUL", 2)]


def test_a_failed_commit_in_middleware_has_the_retries_of_its_task(tasks, name):
    @contextlib.contextmanager
    def commit(job):
        yield
        raise django.db.OperationalError("could not serialize access")

    with backend_of(name, retry={"times": 2, "on": "django.db.OperationalError"}):
        task_queue(name).middleware(commit)
        run = run_job(task_queue(name), {"task": "shop.tasks.increment", "args": [1]})
    assert len(run.errors) == 3


def test_a_rerun_reports_the_id_that_enqueue_has_returned(tasks, work, name):
    with backend_of(name):
        work(queue := task_queue(name))
        result = finished(tasks.flaky.using(queue_name=name).enqueue(0))
        assert queue.rerun(f"{name}/0/0").result(PATIENCE)["value"] == result.id


def test_a_coroutine_can_read_a_result_in_the_outbox_with_a_blocking_call(tasks, name):
    async def read(result):
        return result.task.get_result(result.id)

    with backend_of(name, outbox="default"):
        result = tasks.increment.using(queue_name=name).enqueue(1)
        assert async_to_sync(read)(result) == result


@pytest.mark.parametrize("has_zones", [True, False])
def test_a_result_keeps_its_options_and_times_at_each_stage(tasks, work, name, has_zones):
    with backend_of(name, outbox="default"), override_settings(USE_TZ=has_zones):
        options = {"queue_name": name, "priority": 7, "run_after": timezone.now()}
        added = [tasks.idempotency_key, tasks.fail_with_time]
        added = [task.using(**options).enqueue() for task in added]
        with timezone.override("Asia/Tokyo"):
            assert [one.task.get_result(one.id) for one in added] == added
        relay = outbox.Relay(lambda: connection, [task_queue(name)])
        relay.flush()
        relay.stop()
        eventually(lambda: [one.task.get_result(one.id) for one in added] == added)
        expected = [(one.task, one.enqueued_at) for one in added]
        work(task_queue(name))
        done, failed = map(finished, added)
    assert [(one.task, one.enqueued_at) for one in (done, failed)] == expected
    assert done.enqueued_at <= done.started_at <= done.finished_at
    traceback = failed.errors[0].traceback
    raised_at = re.fullmatch(r"Traceback .*OutOfStock: (\S+)\n", traceback, re.S)[1]
    assert failed.enqueued_at <= failed.started_at <= datetime.fromisoformat(raised_at)


@pytest.mark.parametrize("value", [None, "", "9999-12-31T23:59:59-23:00", 1_000, [], {}])
def test_invalid_options_in_an_input_are_ignored(tasks, value):
    options = dict.fromkeys(("priority", "run_after", "enqueued_at"), value)
    run = run_job(task_queue(), {"task": "shop.tasks.repeat", "args": ["x", 2], **options})
    assert run.result["value"] == "xx"


@pytest.mark.parametrize("alias", ["default", None])
def test_large_arguments_are_refused_before_the_commit(tasks, name, alias, monkeypatch):
    monkeypatch.setattr("trilog.outbox._sizes._REQUEST_SECONDS", PATIENCE)
    with backend_of(name, outbox=alias), transaction.atomic():
        with fails_with("message_too_large", "the limit is 1,048,576"):
            tasks.repeat.using(queue_name=name).enqueue("é" * 600_000, 0)
        assert Table(connection).oldest(name, 1) == []


def test_a_schedule_warns_of_a_task_that_cannot_be_imported(tasks, client, name, caplog):
    inputs = {"good": {"task": "shop.tasks.fail"}, "typo": {"task": "shop.task.fail"}}
    with backend_of(name):
        for schedule, data in inputs.items():
            task_queue(name).schedules.set(schedule, "0 0 1 1 *", data)
        with fails_with("invalid_argument", "its input is not a Django task"):
            task_queue(name).schedules.set("void", "0 0 1 1 *")
        client.queue(name).schedules.set("void", "0 0 1 1 *")
        call_command("trilog_setup", verbosity=0)
    assert re.findall(r"jobs of schedule '(\w+)'", caplog.text) == ["typo", "typo", "void"]


def test_an_annotation_may_name_a_class_that_is_not_imported(tasks):
    source = "@task\n@keyed_by('tenant')\ndef annotated(tenant: Tenant) -> Report: pass"
    exec(source, vars(tasks))
    assert run_job(task_queue(), {"task": "shop.tasks.annotated", "args": [1]}).errors == []
    assert len(run_job(task_queue(), {"task": "shop.tasks.annotated"}).errors) == 4


@pytest.mark.parametrize(
    "option", [3, {}, {"times": -1}, {"times": 1, "delay": 1}, {"times": 1, "on": "shop.Missing"}]
)
def test_an_invalid_default_policy_fails_the_checks(tasks, option):
    with backend_with(retry=option):
        assert [one.id for one in tasks.fail.get_backend().check()] == ["trilog.E007"]


def test_mistakes_are_named(tasks):
    with backend_with(outbx="default"), pytest.raises(ImproperlyConfigured, match="outbx"):
        task_queue()
    with backend_with(outbox="main", queues={"mail": {}}, unique_for=59):
        assert [one.id for one in tasks.fail.get_backend().check()] == [
            "trilog.E003",
            "trilog.E004",
            "trilog.E006",
        ]
    with override_settings(TASKS={"default": {"BACKEND": BACKEND, "QUEUES": []}}):
        assert tasks.fail.using(queue_name="q" * 30)
        with pytest.raises(tasks.exceptions.TaskException, match="1 to 30"):
            tasks.fail.using(queue_name="q" * 31)
    with fails_with("invalid_argument", "beneath @task"):
        retry(1)(tasks.fail)
    with fails_with("invalid_argument", "beneath @task"):
        keyed_by("tenant")(tasks.synchronize)
    with fails_with("invalid_argument", "no parameter 'tenant'"):
        keyed_by("tenant")(tasks.query)
