"""Prints how many requests get the right answer under each web server, with TLS and a login.

The arguments are a free port, and optionally a part of the commands to run.
"""

import contextlib
import io
import os
import signal
import socket
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import urllib3
from processes import Process, clean_environment, eventually
from secure_server import SecureServer

PORT, SELECTION = int(sys.argv[1]), " ".join(sys.argv[2:])
REQUESTS = 40
VIEWS = ["task", "Client", "AsyncClient"]
HOSTS = [
    *(
        f"gunicorn -k {kind}{preload}"
        for kind in ["sync", "gthread --threads 4", "gevent", "tornado", "asgi"]
        for preload in ["", " --preload"]
    ),
    "uvicorn",
    "uwsgi --threads 4",
    "uwsgi --lazy-apps",
    "uwsgi --gevent 20 --gevent-monkey-patch",
]


def command_of(host):
    name, *flags = host.split()
    application = "hosts.web:asgi" if "asgi" in flags or name == "uvicorn" else "hosts.web:wsgi"
    program, *words = {
        "gunicorn": f"gunicorn --no-control-socket --bind 127.0.0.1:{PORT}",
        "uvicorn": f"uvicorn --host 127.0.0.1 --port {PORT}",
        "uwsgi": f"pyuwsgi --master --die-on-term --http-socket 127.0.0.1:{PORT} --module",
    }[name].split()
    return [Path(sys.executable).with_name(program), *words, application, "--workers", 2, *flags]


def is_listening():
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", PORT)) == 0


def is_right(view, number):
    url, headers = f"http://127.0.0.1:{PORT}/{view}/{number}", {"connection": "close"}
    try:
        response = urllib3.request("GET", url, headers=headers, retries=False, timeout=30)
    except urllib3.exceptions.HTTPError:
        return False
    return response.data.decode() == str(2 * number)


def print_row(host, cells):
    print(f"| {host:41} |", *(f"{cell:11} |" for cell in cells), file=sys.__stdout__, flush=True)


def passes(host, directory, environment):
    # These hosts serve all requests in one thread, where Django cannot run async views.
    views = VIEWS[:2] if "gevent" in host or "tornado" in host else VIEWS
    with Process(directory, command_of(host), env=environment) as web:
        eventually(lambda: web.process.poll() is not None or is_listening())
        with ThreadPoolExecutor(8) as pool:
            counts = [sum(pool.map(is_right, [view] * REQUESTS, range(REQUESTS))) for view in views]
    eventually(lambda: not is_listening())
    print_row(host, [*(f"{count} of {REQUESTS}" for count in counts), "-"][: len(VIEWS)])
    if min(counts) < REQUESTS:
        print(web.output[-2_000:], file=sys.stderr)
    return min(counts) == REQUESTS


def all_pass(server, directory):
    def environment_of(user, *flags):
        login = server.add_user(user, *flags)
        return {**os.environ, **login, "DJANGO_SETTINGS_MODULE": "hosts.settings"}

    root = environment_of("root", "--admin")
    web, worker = environment_of("web"), environment_of("worker")
    for user, permission in [("web", "produce"), ("web", "consume"), ("worker", "admin")]:
        server.run("grant", user, permission, "d*")
    django, queues = [sys.executable, "-m", "django"], ["hosts.tasks", "--queue", "default"]
    setup = [*django, "trilog_setup", *queues]
    subprocess.run(setup, env=root, check=True, stdout=subprocess.DEVNULL)
    with Process(directory, [*django, "trilog_worker", *queues], env=worker) as process:
        process.await_output("default is ready")
        print_row("host, with two processes", VIEWS)
        print_row("-" * 41, ["-" * 11] * len(VIEWS))
        results = [passes(host, directory, web) for host in HOSTS if SELECTION in host]
        process.signal_all(signal.SIGTERM)
        return process.status() == 0 and set(results) == {True}


signal.signal(signal.SIGTERM, signal.default_int_handler)
# Each process prints its log when it ends, which would bury the table.
with (
    contextlib.redirect_stdout(io.StringIO()),
    clean_environment(),
    tempfile.TemporaryDirectory() as folder,
    SecureServer(Path(folder)) as server,
):
    sys.exit(0 if all_pass(server, Path(folder)) else 1)
