"""These tests put a proxy that loses, delays or replaces responses in front of a real server."""

import asyncio
import json
import threading
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace

import pytest
import urllib3
from processes import PATIENCE, eventually, fails_with

import trilog
from trilog import _handle
from trilog._requests import Pause
from trilog._worker import stop
from trilog._worker import worker as worker_module

NO_SUCH_ROUTE = {"status": "failure", "code": "no_such_route", "message": "There is no such path"}


@pytest.fixture
def proxy(server):
    """`rules` maps a method and the end of a path to a function of its body and of `forward`.

    The function returns a status and a body, or None to close the connection.
    """

    class Proxy(BaseHTTPRequestHandler):
        def respond(self):
            body = self.rfile.read(int(self.headers.get("content-length", 0)))

            def forward():
                url = f"http://{server.address}{self.path}"
                headers = {
                    one: self.headers[one]
                    for one in listener.forwarded_headers
                    if one in self.headers
                }
                response = urllib3.request(
                    self.command, url, body=body, headers=headers, timeout=PATIENCE
                )
                return response.status, response.json()

            rule = listener.rules.get(f"{self.command} {self.path.rpartition('/')[2]}")
            if response := rule(json.loads(body or "{}"), forward) if rule else forward():
                self.send_response(response[0])
                self.end_headers()
                self.wfile.write(json.dumps(response[1]).encode())

        do_GET = do_POST = do_PUT = do_DELETE = respond

        def log_message(self, *arguments):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Proxy) as listener:
        listener.rules, listener.address = {}, f"127.0.0.1:{listener.server_port}"
        listener.workers, listener.forwarded_headers = [], []
        threading.Thread(target=listener.serve_forever, args=(0.02,), daemon=True).start()
        with ThreadPoolExecutor() as threads:

            def work(queue):
                listener.workers.append(trilog.Worker(queue))
                return threads.submit(listener.workers[-1].run)

            listener.work = work
            yield listener
            for worker in listener.workers:
                worker.stop(0)
        listener.shutdown()


@pytest.mark.parametrize("is_finished", [False, True])
def test_a_wait_whose_response_is_lost_still_suspends_its_handler(proxy, client, name, is_finished):
    queue = trilog.Client(proxy.address).queue(name, lease=30 if is_finished else 2)
    raised, jobs = [], []

    @queue.handler
    def run(job):
        jobs.append(job)
        try:
            job.wait_for("review")
        except BaseException as error:
            raised.append(type(error))
            raise

    def lose(body, forward):
        del proxy.rules["POST wait"]
        forward()
        if is_finished:
            client.queue(name).cancel(address=jobs[0].address)
        else:
            # A renewal learns first that the delivery has ended.
            eventually(lambda: jobs[0]._attempt.end_reason)

    proxy.rules["POST wait"] = lose
    queue.add(None)
    proxy.work(queue)
    eventually(lambda: raised)
    assert (raised, jobs[0].aborted.is_set()) == ([trilog.Suspended], False)


@pytest.mark.parametrize("loss", [None, (404, "page not found")])
@pytest.mark.parametrize("route", ["take", "renew", "step", "done"])
def test_a_lost_response_costs_no_attempt_and_repeats_no_job(proxy, name, route, loss):
    queue = trilog.Client(proxy.address).queue(name, retries=0)
    runs, lost, release = [], [], threading.Event()

    @queue.handler(concurrency=2)
    def run(job):
        runs.append(job.data)
        if job.data == "running":
            release.wait(PATIENCE)
        job.progress("started")
        job.step("one", lambda step: 1)
        if route == "renew":
            eventually(lambda: lost)
        return job.attempt

    def lose(body, forward):
        response = forward()
        if lost or response[1].get("jobs") == []:
            return response
        lost.append(body)
        return loss

    running = queue.add("running")
    proxy.work(queue)
    eventually(lambda: runs)
    # The poll that is waiting has passed the proxy already.
    proxy.rules[f"POST {route}"] = lose
    later = [queue.add(number).result(PATIENCE) for number in range(2)]
    release.set()
    assert (later, running.result(PATIENCE)) == ([1, 1], 1)
    assert (runs, len(lost)) == (["running", 0, 1], 1)


def test_a_load_balancer_without_a_route_is_an_outage(proxy, name):
    queue = trilog.Client(proxy.address).queue(name, retries=0)
    queue.handler(lambda job: job.attempt)
    refusals = {
        "POST messages": (404, {"status": 404}),
        "POST take": (404, "page not found"),
        "POST done": (404, "page not found"),
    }
    for rule in refusals:
        proxy.rules[rule] = lambda body, forward, rule=rule: refusals.pop(rule, None) or forward()
    proxy.work(queue)
    assert (queue.add(None).result(PATIENCE), refusals) == (1, {})


def test_a_stop_ends_a_long_poll_and_releases_the_jobs_of_its_lost_response(proxy, client, name):
    queue, polls = trilog.Client(proxy.address).queue(name, retries=0), []
    queue.handler(lambda job: None)

    def lose_while_stopping(body, forward):
        polls.append(body)
        response = forward()
        if not response[1]["jobs"]:
            return response
        proxy.workers[0].stop()
        eventually(lambda: polls[-1]["max"] == 0)

    proxy.rules["POST take"] = lose_while_stopping
    working = proxy.work(queue)
    eventually(lambda: polls and polls[-1]["wait_seconds"] == 10)
    job = queue.add(1)
    working.result(PATIENCE)
    assert (job.status().state, job.status().attempts) == ("ready", 0)
    assert client.queue(name).describe()["workers"] == []
    assert len({poll["sequence"] for poll in polls}) == len(polls)


def test_a_stop_may_overtake_its_poll(proxy, name):
    queue, polls, codes = trilog.Client(proxy.address).queue(name), [], []
    overtaken = threading.Event()
    # The coordinator remembers the sequence number only while the worker is in the group.
    queue.handler(concurrency=2)(lambda job: eventually(lambda: codes))
    job = queue.add(None)

    def delay(body, forward):
        if body["max"] == 0:
            response = forward()
            overtaken.set()
            return response
        if job.status().state != "running":
            return forward()
        polls.append(body)
        overtaken.wait(PATIENCE)
        response = forward()
        codes.append(response[1].get("code"))
        return response

    proxy.rules["POST take"] = delay
    working = proxy.work(queue)
    eventually(lambda: polls)
    proxy.workers[0].stop()
    working.result(PATIENCE)
    assert (codes, job.status().state) == (["fenced"], "done")


@pytest.mark.parametrize("route", ["POST take", "POST topics"])
@pytest.mark.parametrize("signals", [1, 2])
def test_a_stop_does_not_wait_for_a_server_that_hangs(proxy, name, monkeypatch, route, signals):
    queue, hanging, resume = trilog.Client(proxy.address).queue(name), [], threading.Event()
    queue.handler(lambda job: None)
    # No request times out, and with two signals only the second can end the wait.
    patient = "import trilog._requests as r; r.RESPONSE_TIMEOUT = 3600\nfrom trilog"
    program = worker_module._SUPERVISOR_CODE.replace("from trilog", patient)
    monkeypatch.setattr(worker_module, "_SUPERVISOR_CODE", program)
    if signals == 2:
        monkeypatch.setattr(stop, "LAST_POLL_SECONDS", 3600)

    def hang(body, forward):
        hanging.append(body)
        resume.wait()

    proxy.rules[route] = hang
    working = proxy.work(queue)
    try:
        eventually(lambda: hanging)
        for grace in [None, 0][:signals]:
            proxy.workers[0].stop(grace)
        working.result(PATIENCE)
    finally:
        resume.set()


def test_a_stop_releases_the_jobs_in_a_hung_server_through_another(proxy, server, client, name):
    queue = trilog.Client([proxy.address, server.address]).queue(name, retries=0)
    queue.handler(lambda job: None)
    job, taken, resume = client.queue(name, retries=0).add(1), [], threading.Event()

    def hang(body, forward):
        if not taken:
            taken.extend(forward()[1]["jobs"])
        resume.wait()

    proxy.rules["POST take"] = hang
    working = proxy.work(queue)
    try:
        eventually(lambda: taken)
        proxy.workers[0].stop()
        working.result(PATIENCE)
        eventually(lambda: job.status().state != "running")
        assert (job.status().state, job.status().attempts) == ("ready", 0)
    finally:
        resume.set()


def test_a_job_whose_release_cannot_be_reported_does_not_stay_leased(proxy, name):
    queue, runs = trilog.Client(proxy.address).queue(name, retries=0), []
    failure = 500, {"status": "failure", "code": "internal", "message": "Cannot: it broke"}
    proxy.rules["POST release"] = lambda body, forward: failure

    @queue.handler
    def run(job):
        runs.append(job.attempt)
        if len(runs) == 1:
            raise trilog.Release

    job = queue.add(None)
    proxy.work(queue)
    job.result(PATIENCE)
    assert runs == [1, 1]


def test_concurrent_saves_are_stored_in_the_order_of_their_calls(proxy, name):
    queue, stored = trilog.Client(proxy.address).queue(name), []

    def refuse_first(body, forward):
        stored.append(body["value"])
        return None if len(stored) == 1 else forward()

    @queue.handler
    async def run(job):
        done = []

        async def finish(item):
            done.append(item)
            await job.save("done", done)

        async def finish_all(_):
            await asyncio.gather(*map(finish, "abc"))
            return job.saved("done")

        return await job.step("all", finish_all)

    proxy.rules["POST save"] = refuse_first
    proxy.work(queue)
    assert queue.add(None).result(PATIENCE) == ["a", "b", "c"]
    assert list(map("".join, stored)) == ["a", "a", "ab", "abc"]


def test_a_full_disk_is_reported_with_the_jobs_that_were_stored(proxy, name):
    queue = trilog.Client(proxy.address).queue(name)
    queue.counts()
    queue._transport._servers.connection = trilog.Client(
        proxy.address, timeout=0.3
    )._transport.connection
    message = "Cannot: the disk is full"
    full = {"status": "failure", "code": "unavailable", "cause": "disk_full", "message": message}
    proxy.rules["POST messages"] = lambda body, forward: (503, full)
    with fails_with("disk_full", "the disk is full"):
        queue.add(1)

    first = [{"status": "success", "address": f"{name}/0/0", "duplicate": False}]
    proxy.rules["POST messages"] = lambda body, forward: (
        503,
        {**full, "results": [first.pop() if first else full, full]},
    )
    with fails_with("disk_full") as caught:
        queue.add_many([1, 2])
    assert [job and job.address for job in caught.value.added] == [f"{name}/0/0", None]

    losses = [None]
    proxy.rules["POST messages"] = lambda body, forward: losses.pop() if losses else (503, full)
    with fails_with("outcome_unknown"):
        queue.add(1)


def test_a_refusal_after_a_lost_response_does_not_say_that_nothing_was_stored(proxy, name):
    queue = trilog.Client(proxy.address).queue(name)
    refusal = {"status": "failure", "code": "not_authorized", "message": "Cannot: it is revoked"}

    def lose(body, forward):
        proxy.rules["POST messages"] = lambda body, forward: (403, refusal)
        forward()

    proxy.rules["POST messages"] = lose
    with fails_with("outcome_unknown", "it is revoked"):
        queue.add(1)
    with fails_with("not_authorized"):
        queue.add(2)


def test_a_signal_that_a_delayed_attempt_may_still_store_has_an_unknown_outcome(proxy, name):
    queue = trilog.Client(proxy.address).queue(name)
    job = queue.add(1)

    proxy.rules["POST signal"] = lambda body, forward: proxy.rules.clear()
    with fails_with("outcome_unknown", "An earlier attempt may still arrive"):
        queue.job(id="absent").signal("go")

    def lose(body, forward):
        proxy.rules.clear()
        forward()

    assert job.signal("go", 1)
    proxy.rules["POST signal"] = lose
    assert job.signal("go", 2)
    assert [signal["value"] for signal in job.timeline()["signals"]] == [1, 2]


def test_the_deletion_of_a_schedule_whose_response_is_lost_has_an_unknown_outcome(proxy, name):
    schedules = trilog.Client(proxy.address).queue(name).schedules
    schedules.set("nightly", "0 3 * * *")

    def lose(body, forward):
        proxy.rules.clear()
        forward()

    proxy.rules["DELETE nightly"] = lose
    with fails_with("outcome_unknown", "An earlier attempt may have deleted it"):
        schedules.delete("nightly")
    assert not schedules.delete("nightly")


def test_a_repeated_cancellation_does_not_report_too_few_jobs(proxy, name):
    queue = trilog.Client(proxy.address).queue(name)
    queue.add(1)

    def lose(body, forward):
        proxy.rules.clear()
        forward()

    # Without the request id, the server has no stored response, as after a crash.
    proxy.rules["POST cancel"] = lose
    proxy.forwarded_headers.append("trilog-retry")
    with fails_with("outcome_unknown", "Cannot count the cancelled jobs"):
        queue.cancel(state="ready")
    assert queue.cancel(state="ready") == 0


def test_a_deletion_whose_response_is_lost_deletes_the_whole_queue(proxy, server, name):
    queue = trilog.Client(proxy.address).queue(name)
    queue.add(1)

    def lose(body, forward):
        proxy.rules.clear()
        forward()

    proxy.rules[f"DELETE {name}"] = lose
    assert queue.delete()
    assert urllib3.request("GET", f"http://{server.address}/groups/{name}").status == 404


def test_a_server_without_the_route_for_queues_deletes_each_part(proxy, server, name):
    queue = trilog.Client(proxy.address).queue(name)
    queue.add(1)

    def refuse_once(body, forward):
        proxy.rules.clear()
        return 404, NO_SUCH_ROUTE

    proxy.rules[f"DELETE {name}"] = refuse_once
    assert queue.delete()
    for path in (f"groups/{name}", f"topics/{name}", f"topics/{name}.history"):
        assert urllib3.request("GET", f"http://{server.address}/{path}").status == 404


def test_a_deletion_that_a_new_worker_interrupts_has_an_unknown_outcome(proxy, name):
    queue = trilog.Client(proxy.address).queue(name)
    queue.add(1)
    refusal = {"status": "failure", "code": "group_not_empty", "message": "It has workers"}
    responses = iter([(404, NO_SUCH_ROUTE), (409, refusal)])
    proxy.rules[f"DELETE {name}"] = lambda body, forward: next(responses)
    with fails_with("outcome_unknown"):
        queue.delete()


@pytest.mark.parametrize("ending", ["done", "running", "outage"])
def test_a_wait_reads_once_more_if_its_long_poll_fails_after_the_deadline(monkeypatch, ending):
    clock = SimpleNamespace(monotonic=lambda: 0)
    monkeypatch.setattr(_handle, "time", clock)
    outage = trilog.TrilogError("unavailable", "Cannot get a response from the cluster")

    def response(state):
        status = _handle._unscanned_status("q/0/0")
        return {**status, "job": {**status["job"], "state": state, "ended": state == "done"}}

    wait = _handle._Wait(trilog.Client("127.0.0.1:1").queue("q").job("q/0/0"), 6).result()
    next(wait)
    assert wait.send(response("running")).fields["wait_seconds"] == 6
    clock.monotonic = lambda: 14
    step = wait.throw(outage)
    while isinstance(step, Pause):
        step = wait.send({})
    assert step.fields["wait_seconds"] == 0
    with pytest.raises(StopIteration) if ending == "done" else fails_with("deadline_exceeded"):
        wait.throw(outage) if ending == "outage" else wait.send(response(ending))


def test_an_outcome_that_always_gets_an_internal_error_holds_up_no_other(proxy, name, caplog):
    queue = trilog.Client(proxy.address).queue(name, retries=0)
    failure = 500, {"status": "failure", "code": "internal", "message": "Cannot: it broke"}
    # The word is not hexadecimal, so no random id in the body can contain it.
    proxy.rules["POST done"] = lambda body, forward: failure if "sour" in str(body) else forward()
    queue.handler(lambda job: job.data)
    bad, good = queue.add_many(["sour", "good"])
    proxy.work(queue)
    assert good.result(PATIENCE) == "good"
    with fails_with("job_failed"):
        bad.result(PATIENCE)
    assert "Cannot report the outcome" in caplog.text


def test_a_wait_without_a_timeout_ends_when_its_queue_is_deleted(proxy, client, name):
    job = trilog.Client(proxy.address).queue(name).add(1)

    def delete_after_the_first_read(body, forward):
        del proxy.rules[rule]
        response = forward()
        client.queue(name).delete()
        return response

    rule = f"GET job?address={name}%2F0%2F0&wait_seconds=1"
    proxy.rules[rule] = delete_after_the_first_read
    with fails_with("no_such_job"):
        job.result(None)
