"""Runs the handlers of tests/coordinator/workflows/generated/releases, which judges their jobs.

Each line of the standard input asks for one run or one replay. Each write of a run is printed with
what the handler has done since the last one, and the next line is its response.
"""

import contextlib
import functools
import json
import logging
import sys
import types
import zlib
from unittest.mock import patch

import trilog
from trilog._logs import running_attempt
from trilog.testing import ReplayError, _replay_jobs, replay_jobs_async
from trilog.testing._local_run import LocalRun
from trilog.testing._replay import Replay, _Reporter

from .interpreter import Interpreter
from .virtual_tasks import VirtualTasks
from .virtual_threads import VirtualThreads

_TERMS = {"retries": 2, "keeps_results": True, "keeps_logs": True, "guards_library_entries": True}
_TIMEOUT_SECONDS = 3_600
_CLIENT = trilog.Client()
_events = []


def _print(**fields):
    print(json.dumps({**fields, "events": _events}), flush=True)
    _events.clear()


@functools.cache
def _workflow_of(version):
    """Version 0 stands for a worker of release 0.10.0, whose writes carry no version."""
    queue = _CLIENT.queue("q")
    queue._definition.version = version
    return queue


class _WatchedJob:
    """Notes the calls of a handler, except those that it makes while its run unwinds."""

    def __init__(self, job, form):
        self._job, self._form, self._attempt = job, form, running_attempt.get()
        self.send, self.save = job.send, job.save
        self.sleep, self.wait_for, self.children = (
            functools.partial(self._wait, one) for one in (job.sleep, job.wait_for, job.children)
        )

    def _note(self, *event):
        if self._attempt.end_reason is None and self._attempt.match.refusal is None:
            _events.append(event)

    def _wait(self, method, name, *arguments, **options):
        self._note("call", name, options.get("signals"))
        return method(name, *arguments, **options)

    def log(self, line):
        pass

    def saved(self, name, *default):
        self._note("read cursor", name)
        return self._job.saved(name, *default)

    def waive(self, name):
        self._note("waive", name)
        return self._job.waive(name)

    def step(self, name, function, **options):
        async def watched(step):
            _events.append(("begun", name))
            value = await self._form.awaitable(function(step))
            _events.append(("effect", name))
            return value

        self._note("call", name)
        return self._job.step(name, self._form.for_job(watched), **options)


def _handler_of(code, form):
    record = types.SimpleNamespace(signal=lambda name: _events.append(("signal", name)))

    async def handle(job):
        _events.append(("version", job.version))
        view = _WatchedJob(job, form)
        for name in code["waived"]:
            view.waive(name)
        reached = [one for one in code["paths"] if one["since"] <= job.version]
        body = (reached or code["paths"][:1])[-1]["body"]
        program = {"body": body, "busyMs": 0, "trouble": "cancel"}
        owner = types.SimpleNamespace(record=record)
        result = await Interpreter(program, None, form, owner).handle(view)
        if job.data > 0 and job.version > 0:
            await form.awaitable(job.restart(job.data - 1))
        return result

    return form.for_job(handle)


class _Worker(_Reporter):
    outcome = None

    def report(self, attempt, route, fields):
        self.outcome = {"route": route, **fields}


class _Run(LocalRun):
    def __init__(self, code, job):
        self._form = VirtualThreads() if code["usesThreads"] else VirtualTasks()
        queue = _workflow_of(code["version"])._definition
        super().__init__(_Worker(), queue, _handler_of(code, self._form), job, _TERMS)

    def run(self):
        self._form.run(self._supervise)

    async def _supervise(self):
        form = self._form
        task = form.spawn(self.run_async if form.can_cancel else self._run_in_thread)
        self.on_abort = task.cancel
        # Python does not show that a step is in a race, so a failed sibling waits for its end.
        await form.sleep(_TIMEOUT_SECONDS)
        error = trilog.TrilogError("deadline_exceeded", "timeout")
        self.abort("retry", {"error": str(error)}, error, 0)
        await form.sleep(_TIMEOUT_SECONDS)
        _print(report=self.reporter.outcome)

    async def _run_in_thread(self):
        self.run_blocking()

    def respond(self, route, fields):
        return self._form.for_job(self.respond_async)(route, fields)

    async def respond_async(self, route, fields):
        """Requests overtake each other, as over HTTP."""
        there, back = divmod(zlib.crc32(fields.get("name", "").encode()) % 4, 2)
        await self._form.sleep(0.001 + 0.008 * there)
        response = None
        if self.end_reason is None:
            _print(route=route, fields=fields)
            response = json.loads(sys.stdin.readline())
        await self._form.sleep(0.001 + 0.008 * back)
        if response is None:
            raise trilog.TrilogError("fenced", "Cannot continue the job: its delivery has ended")
        return response


class _Cluster(_replay_jobs.AsyncTransport):
    """Serves the list of jobs and their timelines."""

    def __init__(self, jobs):
        self._jobs = jobs

    async def send(self, request):
        if request.path.endswith("/timeline"):
            return self._jobs[int(request.fields["address"].rpartition("/")[2])]["timeline"]
        return {"jobs": self._jobs, "next": None}

    async def close(self):
        pass


def _replay(code, jobs):
    tasks = VirtualTasks()

    async def verdict_in_threads(replayer, job, slot):
        threads = VirtualThreads()
        replay = Replay(replayer._queue, _handler_of(code, threads), job)

        async def run():
            replay.run_blocking()

        threads.run(run)
        return replay.verdict

    async def replay_all():
        try:
            workflow, handler = _workflow_of(code["version"]), _handler_of(code, tasks)
            report, has_failed = await replay_jobs_async(workflow, handler), False
        except ReplayError as error:
            report, has_failed = error.report, True
        fields = ("outcome", "version", "uncalled")
        predictions = [{field: getattr(job, field) for field in fields} for job in report.jobs]
        _print(report={"hasFailed": has_failed, "jobs": predictions})

    with contextlib.ExitStack() as stack:
        stack.enter_context(patch.object(_replay_jobs, "AsyncTransport", lambda _: _Cluster(jobs)))
        if code["usesThreads"]:
            # The library's own threads would run on real time.
            replayer = _replay_jobs._Replayer
            stack.enter_context(patch.object(replayer, "_verdict_on", verdict_in_threads))
        tasks.run(replay_all)


logging.disable(logging.CRITICAL)
# Formatting tracebacks would take much of the time.
sys.tracebacklimit = 1
while line := sys.stdin.readline():
    request = json.loads(line)
    _events.clear()
    if "jobs" in request:
        _replay(request["code"], request["jobs"])
    else:
        _Run(request["code"], request["job"]).run()
