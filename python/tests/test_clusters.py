"""These tests check TLS, logins and failover, on servers of their own."""

import asyncio
import contextlib
import json
import os
import re
import signal
import socket
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from types import SimpleNamespace

import pytest
import urllib3
from both_forms import client_in
from processes import PATIENCE, Server, eventually, fails_with, run_trilog
from secure_server import PASSWORD, SecureServer

import trilog
from trilog import _cluster


def free_addresses(count):
    """The runner of the project reserves ports, so that no other test takes them meanwhile."""
    if reserved := os.environ.get("TRILOG_TEST_ADDRESSES"):
        return reserved.split(",")[:count]
    with contextlib.ExitStack() as stack:
        sockets = [
            stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)
        ]
        return [f"127.0.0.1:{one.getsockname()[1]}" for one in sockets]


def has_three_voters_everywhere(address):
    status = json.loads(run_trilog("cluster", "status", "--json", "--bootstrap", address))
    managers = [one for one in status["managers"] if one["role"] != "learner"]
    return len(managers) == 3 and all(len(one["voters"]) == 3 for one in status["partitions"])


#: This is the order of `gunicorn --preload -k gevent`, whose processes may also lose their files.
PATCHED_AFTER_FORK = """
import asyncio, os, shutil, sys, trilog
ca = shutil.copy(os.environ["TRILOG_TLS_CA"], "copy.pem")
forms = trilog.Client, trilog.AsyncClient
blocking, awaited = (form(tls_ca=ca).queue("forked") for form in forms)
blocking.add(1)
os.remove(ca)
if os.fork():
    sys.exit(os.wait()[1] != 0)
import gevent.monkey
gevent.monkey.patch_all()
blocking.add(2)
asyncio.run(awaited.add(3))
"""


def test_tls_and_a_login_with_few_permissions(tmp_path, name, command, caplog):
    with SecureServer(tmp_path) as server:
        address, ca, token = server.address, server.ca, server.token
        root, variables = server.add_user("root", "--admin"), server.add_user("shop")
        server.run("grant", "shop", "consume", name)

        def count(form, **options):
            counts = form(f"https://{address}", **options).queue(name).counts()
            return asyncio.run(counts) if form is trilog.AsyncClient else counts

        for form in (trilog.Client, trilog.AsyncClient):
            with fails_with("bad_handshake", "tls_ca"):
                count(form)
            with fails_with("unauthorized"):
                count(form, tls_ca=ca)

        worker = command("sample_app:blocking", **variables)
        worker.await_output("waits for a topic that it may not create")
        client_token = run_trilog("token", "client", "--token-file", token)
        queue = trilog.Client(address, tls_ca=ca, token=client_token).queue(name)
        assert queue.add({}).result(PATIENCE) == 1
        assert count(trilog.AsyncClient, tls_ca=ca, user="root", password=PASSWORD).completed

        # This user may create no group, so its job has none until the administrator uses the queue.
        web = f"{name}-web"
        for permission in ("produce", "inspect"):
            server.run("grant", "shop", permission, web)
        shop = trilog.Client(address, tls_ca=ca, user="shop", password=PASSWORD)
        with fails_with("no_such_topic", f"trilog topic create {web} --until-done"):
            shop.queue(web).add(1)
        server.run("topic", "create", web, "--until-done")
        job = shop.queue(web).add(1, id="a")
        statuses = job.watch(PATIENCE)
        for status in (job.status(), next(statuses)):
            assert (status.state, status.id, status.ended) == ("unscanned", "a", False)
        with fails_with("deadline_exceeded"):
            job.result(0.1)
        trilog.Client(address, tls_ca=ca, token=client_token).queue(web).counts()
        assert next(one for one in statuses if one.state != "unscanned").state == "ready"

        server.run("topic", "create", f"{web}-paid", "--until-done")
        for permission in ("produce", "inspect"):
            server.run("grant", "shop", permission, f"{web}-paid")
        paid = shop.event(f"{web}-paid")
        paid.subscription("receipt")
        with fails_with("not_authorized", f"subscription {web}-paid.receipt: it does not exist"):
            paid.publish(1)
        server.run("grant", "shop", "admin", name)
        with fails_with("outcome_unknown", "Cannot change the retention of the history"):
            shop.queue(name).configure(history=trilog.History(keep=86_400))
        server.run("revoke", "shop", "admin", name)

        server.run("revoke", "shop", "consume", name)
        assert worker.status() == 1
        assert "(not_authorized)" in worker.output

        env = {**os.environ, **root, "PYTHONPATH": str(Path(trilog.__file__).parents[1])}
        words = [sys.executable, "-c", PATCHED_AFTER_FORK]
        subprocess.run(words, env=env, cwd=tmp_path, check=True, timeout=PATIENCE)


def test_the_commands_that_a_refused_worker_prints_are_all_that_it_needs(tmp_path, name, command):
    def commands_of(worker):
        return re.search(r"run already: `(.*?)`", worker.output)[1].split("; ")

    def run(commands):
        for line in commands:
            server.run(*line.replace("USER", "shop").split()[1:])

    with SecureServer(tmp_path) as server:
        server.add_user("root", "--admin")
        settings = {"history": True, "dead_letters": f"{name}.dead"}
        variables = {**server.add_user("shop"), "SETTINGS": json.dumps(settings)}
        first = command("sample_app:blocking", **variables)
        first.await_output("steps.md#permissions")
        commands = commands_of(first)
        topics = [line for line in commands if line.startswith("trilog topic create")]
        assert [line.split()[-1].removeprefix(name) for line in topics] == [
            "",
            ".dead",
            ".history",
            ".history.logs",
        ]
        run(topics)
        # Only a worker that has asked for these topics waits for its grants too.
        second = command("sample_app:blocking", **variables)
        assert second.status() == 1
        assert commands_of(second) == commands
        run(commands[len(topics) :])
        first.await_output("is ready")


def test_a_running_job_and_its_caller_outlast_the_loss_of_their_server(tmp_path, name, command):
    addresses = free_addresses(3)
    with contextlib.ExitStack() as stack:
        servers = [
            stack.enter_context(Server(tmp_path, "--join", ",".join(addresses), listen=address))
            for address in addresses
        ]
        assert [server.address for server in servers] == addresses
        worker = command("sample_app:blocking", TRILOG_BOOTSTRAP=",".join(addresses))
        worker.await_output("is ready")
        queue = trilog.Client(addresses, timeout=45).queue(name)
        job = queue.add({"file": "go"})
        eventually(lambda: job.status().progress == "started")
        eventually(lambda: has_three_voters_everywhere(addresses[0]))
        servers[0].signal_all(signal.SIGKILL)
        later = queue.add({})
        (tmp_path / "go").touch()
        assert job.result(PATIENCE) == 1
        assert later.result(PATIENCE) >= 1


def test_a_request_whose_response_is_lost_adds_one_job(server, name):
    lost = []

    class LosingProxy(BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["content-length"]))
            response = urllib3.request("POST", f"http://{server.address}{self.path}", body=body)
            lost.append(json.loads(response.data)["address"])

    with HTTPServer(("127.0.0.1", 0), LosingProxy) as proxy:
        threading.Thread(target=proxy.serve_forever, args=(0.02,), daemon=True).start()
        addresses = [f"127.0.0.1:{proxy.server_port}", server.address]
        trilog.Client(server.address).queue(name).counts()
        for form in (trilog.Client, trilog.AsyncClient):
            queue = form(addresses).queue(name)
            # The proxy passes on only the request that adds the job.
            queue._definition.is_created = True
            job = queue.add(1)
            job = asyncio.run(job) if form is trilog.AsyncClient else job
            assert job.address == lost.pop()
        proxy.shutdown()


def test_a_request_is_repeated_after_too_many_wrong_passwords_of_another_client(server, name):
    class Refusing(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(429)
            self.end_headers()
            self.wfile.write(b'{"status": "failure", "code": "too_many_attempts"}')

    with HTTPServer(("127.0.0.1", 0), Refusing) as refusing:
        threading.Thread(target=refusing.serve_forever, args=(0.02,), daemon=True).start()
        client = trilog.Client([f"127.0.0.1:{refusing.server_port}", server.address])
        assert client.queue(name).counts().ready == 0
        refusing.shutdown()


def test_nothing_continues_against_another_cluster_at_the_same_address(tmp_path, name, command):
    address = free_addresses(1)[0]
    with Server(tmp_path, listen=address) as old:
        queue = trilog.Client(old.address).queue(name)
        other = trilog.AsyncClient(address).queue(name)
        worker = command("sample_app:blocking", TRILOG_BOOTSTRAP=address)
        job = queue.add({})
        job.result(PATIENCE)
        asyncio.run(other.counts())
    with Server(tmp_path, listen=address) as new:
        assert new.address == address
        for call in (job.result, lambda: queue.add({}), lambda: asyncio.run(other.add({}))):
            with fails_with("wrong_cluster", "Restart this program"):
                call()
        assert (worker.status(), "(wrong_cluster)" in worker.output) == (1, True)
        assert urllib3.request("GET", f"http://{address}/topics/{name}").status == 404


def test_an_application_continues_with_a_restored_cluster(tmp_path, name, command):
    address, file, gate = free_addresses(1)[0], tmp_path / "backup", tmp_path / "gate"
    client = trilog.Client(address)
    queue, idle = client.queue(name), trilog.AsyncClient(address).queue(name)
    by_address, reader = (trilog.Client(address).queue(name) for _ in range(2))
    with Server(tmp_path, listen=address) as old:
        run_trilog("cluster", "backups", "--every=15m", "--bootstrap", old.address)
        saved = queue.add({"file": str(gate)})
        run_trilog("cluster", "backup", file, "--routine", "--bootstrap", address)
        lost = queue.add({"file": str(gate)})
        worker = command("sample_app:blocking", "--concurrency=2", TRILOG_BOOTSTRAP=address)
        eventually(lambda: by_address.counts().running == 2)
        asyncio.run(idle.counts())
        reader.counts()
        producer = client.register_producer(name)
    with Server(tmp_path) as hidden:
        run_trilog("cluster", "restore", file, "--bootstrap", hidden.address)
        assert lost.address == f"{name}/0/1"
        heir = trilog.Client(hidden.address).queue(name).add({"pid": 1}).address
    with Server(tmp_path, listen=address, data=hidden.data) as restored:
        assert restored.address == address
        assert reader.job(heir).status().address == heir
        with fails_with("wrong_cluster", "may name another job"):
            by_address.cancel(address=lost.address)
        for call in (lost.result, lost.status):
            with fails_with("no_such_job", "restored from a backup that does not have it"):
                call()
        with fails_with("wrong_cluster"):
            producer.enqueue("{}")
        offset = int(asyncio.run(idle.add({})).address.rpartition("/")[2])
        assert offset > 10**12
        assert offset % 10**12 == 2
        worker.await_output("this client continues with it")
        gate.touch()
        assert saved.result(PATIENCE) == 1
        # The handler of the lost job returns 1, and that of its heir a process id.
        assert queue.job(heir).result(PATIENCE) > 1
        assert queue.job(lost.address).status().state == "forgotten"
        assert queue.cancel(address=lost.address) == 0
        assert queue.add({}).result(PATIENCE) == 1
        assert worker.process.poll() is None


def test_one_server_of_another_cluster_ends_a_client_only_after_a_while(monkeypatch):
    clock = SimpleNamespace(monotonic=lambda: 0)
    monkeypatch.setattr(_cluster, "time", clock)
    cluster = _cluster.KnownCluster()
    cluster.record_foreign("a")
    cluster.require_present(["a", "b"])
    clock.monotonic = lambda: 30
    with fails_with("wrong_cluster"):
        cluster.require_present(["a", "b"])
    cluster.record_response(None)
    cluster.require_present(["a", "b"])


@pytest.mark.parametrize("text", ["\ufeffa b\r\n", "\n  \na b\n# changed in March\n", "a b"])
def test_the_password_is_the_first_line_of_its_file_that_is_not_blank(tmp_path, monkeypatch, text):
    (tmp_path / "password").write_bytes(text.encode())
    monkeypatch.setenv("TRILOG_PASSWORD_FILE", str(tmp_path / "password"))
    given, read = (trilog.Client(user="ann", password=one) for one in ("a b", None))
    assert read._transport.connection.headers == given._transport.connection.headers


@pytest.mark.parametrize("form", ["blocking", "asyncio"])
def test_readers_watches_and_locks_notice_a_restore(tmp_path, name, form, caplog):
    address, file, losses = free_addresses(1)[0], tmp_path / "backup", []
    with client_in(form, address) as client:
        with Server(tmp_path, listen=address) as old:
            run_trilog("cluster", "backups", "--every=15m", "--bootstrap", old.address)
            client.queue(name).add("saved")
            client.kv.set("mode", "saved")
            run_trilog("cluster", "backup", file, "--routine", "--bootstrap", address)
            client.queue(name).add("lost")
            watch = client.kv.watch(after=client.kv.set("mode", "lost"))
            lock, holders = client.lock("leader", ttl=600), client.watch_lock("leader")
            reader, unused = (client.reader(name, 0, offset=offset) for offset in (0, 2))
            assert len(reader.read()) == 2 and next(holders).token == lock.token
        with Server(tmp_path) as hidden:
            run_trilog("cluster", "restore", file, "--bootstrap", hidden.address)
            heir = trilog.Client(hidden.address).queue(name).add("new").address
        with Server(tmp_path, listen=address, data=hidden.data) as restored:
            assert restored.address == address
            for stale in (reader, reader, unused):
                with fails_with("wrong_cluster"):
                    stale.read()
            with fails_with("changes_forgotten"):
                next(watch)
            with fails_with("fenced"):
                client.kv.set("mode", "stale", fence=lock)
            assert next(holders) is None and client.kv.get("mode").text() == "saved"
            with client.lock("leader", wait=0) as successor:
                assert successor.token > lock.token and not lock.release()
            reader = client.reader(name, 0, offset=0, on_loss=lambda *ends: losses.append(ends))
            assert [next(reader).json() for _ in range(2)] == ["saved", "new"]
            assert losses == []
            reader = client.reader(name, 0, offset=2, on_loss=lambda *ends: losses.append(ends))
            assert next(reader).json() == "new"
            assert losses == [(2, int(heir.rpartition("/")[2]))]
            assert "were lost" not in caplog.text
            assert next(client.reader(name, 0, offset=2)).json() == "new"
            assert f"{name}/0: any messages from offset 2 on were lost" in caplog.text
