"""What the handler processes of `trilog_worker` load, in projects that the tests write."""

import os
import re
import signal
import sqlite3
import sys
from contextlib import closing
from pathlib import Path

import django
import pytest
from processes import PATIENCE, Process, eventually

import trilog
from trilog import outbox

API = "django_tasks" if django.VERSION < (6,) else "django.tasks"
FILES = {
    "manage.py": """
import os, sys
os.environ["DJANGO_SETTINGS_MODULE"] = sys.argv.pop(1)
import project
project.loaded.append("too late to patch" if "httptools" in sys.modules else "manage")
from django.core.management import execute_from_command_line
execute_from_command_line()
""",
    "project/__init__.py": "loaded = []",
    "project/settings.py": f"""
import decimal, os
decimal.getcontext().rounding = decimal.ROUND_HALF_UP
SECRET_KEY, ROOT_URLCONF, USE_TZ = "test", "project.urls", True
INSTALLED_APPS = ["trilog.django", "project", *{[API] if API == "django_tasks" else []}]
DATABASES = dict(default=dict(ENGINE="django.db.backends.sqlite3", NAME="app.db"))
BACKEND, QUEUES = "trilog.django.backend.TrilogBackend", ["default", os.environ["QUEUE"]]
TASKS = dict(default=dict(BACKEND=BACKEND, QUEUES=QUEUES, OPTIONS=dict(outbox="default")))
""",
    "project/urls.py": "import project\nproject.loaded.append('urls')\nurlpatterns = []",
    "project/models.py": """
import os
from django.core import checks

def fail(**ignored):
    raise ConnectionError("no service")

# Checks run in any order, so this many make it likely that one precedes those of the URLs.
for _ in range(200 if "TRILOG_WORKER_PROCESS" in os.environ else 0):
    checks.register(lambda **ignored: fail())
""",
    "project/tasks.py": f"""
import decimal, os, project
from django.utils import timezone, translation
from {API} import task

translation.activate("de")
timezone.activate("UTC")
os.write(1, ("process %s is %d\\n" % (os.environ["TRILOG_WORKER_PROCESS"], os.getpid())).encode())

@task
def describe():
    price = str(round(decimal.Decimal("2.665"), 2))
    language, zone = translation.get_language(), timezone.get_current_timezone_name()
    return [*project.loaded, price, language, zone]
""",
}
CALL = {"task": "project.tasks.describe"}
CALL_COMMAND = """
import django, os, sys
os.environ["DJANGO_SETTINGS_MODULE"] = sys.argv[1]
django.setup()
from django.core.management import call_command
call_command(*sys.argv[2:])
"""


@pytest.fixture
def db(tmp_path):
    with closing(
        sqlite3.connect(tmp_path / "app.db", isolation_level=None, timeout=PATIENCE)
    ) as db:
        for statement in outbox.schema("sqlite"):
            db.execute(statement)
        yield db


@pytest.fixture
def manage(server, name, tmp_path, db):
    (tmp_path / "project").mkdir()
    for path, text in {**FILES, "program.py": CALL_COMMAND}.items():
        (tmp_path / path).write_text(text)

    def start(*words, program="manage.py", queue=name):
        source = str(Path(trilog.__file__).parents[1])
        variables = {"TRILOG_BOOTSTRAP": server.address, "QUEUE": queue, "PYTHONPATH": source}
        command = [sys.executable, *program.split(), "project.settings", *words]
        return Process(tmp_path, command, env={**os.environ, **variables}, cwd=tmp_path)

    return start


@pytest.mark.parametrize(
    ("program", "flags", "loaded"),
    [
        ("manage.py", [], ["manage", "urls"]),
        ("-m manage", ["--skip-checks"], ["manage"]),
        ("program.py", [], []),
    ],
)
def test_a_task_has_what_another_command_has(manage, client, name, program, flags, loaded):
    with manage("trilog_worker", "--queue", name, *flags, program=program) as worker:
        worker.await_output("is ready")
        value = client.queue(name).add(CALL).result(PATIENCE)["value"]
        assert value == [*loaded, "2.67", "de", "UTC"]
        assert ("no service" in worker.output) == ("urls" in loaded)
        worker.process.terminate()
        assert worker.status() == 0


def test_the_checks_run_although_nothing_imports_the_tasks(manage):
    with manage("check", queue="not a name") as command:
        assert (command.status(), command.output.count("trilog.E002")) == (1, 1)


def test_another_process_relays_while_the_first_is_blocked(manage, client, name, db):
    with manage("trilog_worker", "--queue", name, "--processes", "2") as worker:
        worker.await_output("process 0 is")
        # The process must not be stopped while it holds a lock of SQLite.
        db.execute("BEGIN EXCLUSIVE")
        first = int(re.search(r"process 0 is (\d+)", worker.output)[1])
        os.kill(first, signal.SIGSTOP)
        try:
            worker.await_output("process 1 is")
            outbox.add(db, client.queue(name), CALL)
            db.execute("COMMIT")
            eventually(lambda: client.queue(name).counts().completed == 1)
        finally:
            os.kill(first, signal.SIGKILL)
