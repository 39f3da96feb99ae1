"""Runs one job of a generated program on virtual time, with the library's own classes.

The job has version 0, whose rules also allow nested steps and cursors outside steps.
"""

import functools
import logging
import types
import zlib

import trilog
from trilog._attempt import Attempt
from trilog._verdicts import verdict_of
from trilog.testing._local_run import LocalReporter

from .interpreter import Interpreter
from .memory_record import MemoryRecord
from .virtual_tasks import VirtualTasks
from .virtual_threads import VirtualThreads

_RETRIES = 2
_MAX_DELIVERIES = 50
_TIMEOUT_SECONDS = 3_600
_QUEUE = trilog.Client().queue("q")._definition
_QUEUE.work_path = functools.cache(_QUEUE.work_path)
_JOB = {"job": "q/0/0", "address": "q/0/0", "id": None, "key": None, "idempotency_key": "key"}
_ENDED = trilog.TrilogError("fenced", "Cannot continue the job: its attempt has ended")


class _Attempt(Attempt):
    def prepare_child(self, queue):
        yield from ()


class MemoryJob(LocalReporter):
    """`start` is the state in which another library has left the job, which is then suspended."""

    def __init__(self, program, interruption, start=None):
        self._form = VirtualThreads() if program["usesThreads"] else VirtualTasks()
        self.record = MemoryRecord(start or {})
        self.interpreter = Interpreter(program, interruption, self._form, self)
        self.interpreter.winners = start["winners"] if start else {}
        self._ending = {"state": "suspended" if start else "running"}
        self._warnings = []
        self._lines = []
        self._delays = []
        self._running = None
        self._attempt = 1

    def run(self):
        """Runs the job until it ends or nothing wakes it, and returns its outcome."""
        logging.getLogger("trilog").warning = lambda _, *words: self._warnings.append(words[-1])
        self._form.run(self._deliver_all)
        return {
            **{"result": None, "error": None, **self._ending},
            "steps": dict(sorted(self.record.steps().items())),
            "messages": sorted(self.record.messages),
            "winners": self.interpreter.winners,
            "repeated": [name for name, count in self.interpreter.returns.items() if count > 1],
            "reactions": self.interpreter.reactions,
            "declines": self.interpreter.declines,
            "caught": self.interpreter.caught,
            "hasCancelledStep": self.interpreter.has_cancelled_step,
            "warnings": self._warnings,
            "lines": sorted(self._lines),
            "delays": self._delays,
        }

    def stop_worker(self):
        error = trilog.TrilogError("cancelled", "Cannot finish the job: its worker was stopped")
        if self._running is not None:
            self._running.abort("release", {}, error, 0)

    def cancel(self):
        if self._running is not None:
            self._running.abort("cancel", {}, trilog.TrilogError("fenced", "cancelled"), 0)

    def report_line(self, address, line):
        self._lines.append(line.text)

    def report(self, attempt, route, fields):
        if self._running is attempt:
            self._running = None
            if fields.get("steps_ended") is False:
                self.record.interrupted_after = len(self.record.delivered())
        attempt.reported.set_result((route, fields))

    async def _deliver_all(self):
        form = self._form
        for _ in range(_MAX_DELIVERIES):
            now_ms = 1000 * form.time()
            due_ms = self.record.wake(now_ms) if self._ending["state"] == "suspended" else 0
            if due_ms is None:
                return
            await form.sleep((max(0, due_ms - now_ms) + 5) / 1000)
            self._ending = {"state": "running"}
            route, fields = await form.result_of(self._deliver())
            self._attempt += route == "retry"
            if fields.get("mismatch"):
                self._ending = {"state": "held", "error": fields["error"]}
                return
            if fields.get("pause"):
                self._delays.append(f"{route} {round(1000 * fields['pause'])}")
            if route == "cancel":
                self._ending = {"state": "cancelled"}
                return
            if route == "done":
                self.record.send(fields["messages"])
                self._ending = {"state": "done", "result": fields["result"]}
                return
            if route == "reject" or self._attempt > _RETRIES + 1:
                self._ending = {"state": "dead", "error": fields["error"]}
                return
            if route is None:
                self._ending = {"state": "suspended"}

    def _deliver(self):
        """Starts one run of the handler, and returns the future of the worker's report."""
        numbers = {"attempt": self._attempt, "last_attempt": self._attempt > _RETRIES}
        job = {
            **_JOB,
            **numbers,
            "steps": self.record.delivered(),
            "in_wait": bool(self.record.open_waits()),
            "versioned": {"version": 0, "open_waits": self.record.open_waits()},
        }
        if self.record.interrupted_after is not None:
            job["interrupted_after"] = self.record.interrupted_after
        attempt = self._running = _Attempt(
            self,
            _QUEUE,
            job,
            {"retries": _RETRIES, "keeps_logs": True, "guards_library_entries": True},
        )
        attempt.reported = self._form.future()
        task = self._form.spawn(lambda: self._handle(attempt), keeps_context=False)
        attempt.on_abort = task.cancel
        if self._form.can_cancel:
            self._form.spawn(lambda: self._time_out(attempt))
        return attempt.reported

    async def _time_out(self, attempt):
        """Python does not show that a step is in a race, so a failed sibling waits for its end."""
        await self._form.sleep(_TIMEOUT_SECONDS)
        error = trilog.TrilogError("deadline_exceeded", "timeout")
        attempt.abort("retry", {"error": str(error)}, error, 0)

    async def _handle(self, attempt):
        form = self._form
        run = form.for_job(lambda operation: self._perform(attempt, operation))
        job = form.job_class(types.SimpleNamespace(run=run), attempt, None)
        try:
            result = await form.awaitable(job._call(form.for_job(self.interpreter.handle)))
            attempt.end(
                "done", {"result": result, "messages": job._steps.outgoing.messages}, _ENDED
            )
        except Exception as error:
            route, cause, pause = verdict_of(attempt, error)
            attempt.end(route, {"error": str(cause), "pause": pause}, _ENDED)

    async def _perform(self, attempt, operation):
        try:
            request = next(operation)
            while True:
                response = await self._respond(attempt, request)
                request = operation.send(response) if response else operation.throw(_ENDED)
        except StopIteration as end:
            return end.value
        finally:
            operation.close()

    async def _respond(self, attempt, request):
        """Returns None if the delivery has ended. Requests overtake each other, as over HTTP."""
        route, fields = request.path.rpartition("/")[2], request.fields
        there, back = divmod(zlib.crc32(fields["name"].encode()) % 4, 2)
        await self._form.sleep(0.001 + 0.008 * there)
        if attempt is not self._running:
            return None
        entry = self.record.write(route, fields, 1000 * self._form.time())
        is_open = entry["isOpen"]
        if route == "step":
            self._attempt = 1
        number = self._attempt
        if is_open:
            self._running = None
        else:
            self.interpreter.reach("stop", f"after {fields['name']} {fields.get('sequence', 0)}")
            self.interpreter.note_write(fields["name"], self.record.failed_steps())
        await self._form.sleep(0.001 + 0.008 * back)
        return {"suspended": is_open, "value": entry.get("value"), "attempt": number}
