"""Runs a generated program as a handler.

tests/coordinator/workflows/generated/interpreter.ts is its twin.
"""

import asyncio
import collections
import contextlib
import re
import sys
from functools import partial

import trilog

TOPIC = "sent"
_REQUEUES = {"retry": trilog.Retry, "release": trilog.Release}
_PARTS = trilog.Client().queue("parts")


class Injected(Exception):
    """A failure that the test has caused, which no `try` of a program catches."""


class Rejected(trilog.PermanentError):
    """No `try` of a program catches this either."""


def _flattened(part):
    return [part, *(one for inner in part.get("parts", ()) for one in _flattened(inner))]


class Interpreter:
    """It serves all runs of one job. `form` runs it with tasks or with threads."""

    def __init__(self, program, interruption, form, owner):
        self._program = program
        self._interruption = interruption
        self._form = form
        self._owner = owner
        self.winners = {}
        self.reactions = []
        self.returns = collections.Counter()
        self.declines = collections.Counter()
        self.caught = {}
        self.has_cancelled_step = False
        #: The steps that must not run any more, because the handler has reacted to a failure.
        self._compensated = set()
        #: The steps that join those when this run begins its next step.
        self._covered = set()
        #: Its keys are the interruptions that the runs so far could have had.
        self.possible = {}
        self._limited = collections.deque()
        self._has_interrupted = False
        self._running = set()
        #: The steps that were running beside the failure of `permanent`.
        self._siblings = set()
        #: The step that a rollback has removed from the handler.
        self._removed = None
        self._has_called_step = False

    async def handle(self, job):
        self._running, self._siblings, self._covered = set(), set(), set()
        if busy_ms := self._program["busyMs"]:
            self._submit(partial(self._pause, busy_ms), keeps_context=False)
        body = self._program["body"]
        self._has_called_step = False
        value = await self._run(job, body, "")
        if self._removed is not None and not self._has_called_step:
            # A handler that calls no step at all may finish.
            await self._call(job.step, "added", lambda _: None)
        if body["parts"][-1]["kind"] != "timeout":
            await self._arrive(job, "the end", True)
        return value

    def reach(self, kind, point):
        """Returns whether to interrupt the handler in this way at this point."""
        self.possible[kind, point] = None
        if (kind, point) != self._interruption or self._has_interrupted:
            return False
        self._has_interrupted = kind != "wait"
        if kind == "failure":
            raise Injected(point)
        if kind == "stop":
            self._owner.stop_worker()
        if kind == "cancel":
            self._owner.cancel()
        if kind in _REQUEUES:
            raise _REQUEUES[kind](delay=0.007)
        return True

    def note_write(self, name, failed):
        """Is called after each write, with the steps whose failures the record has."""
        if self._removed is not None and name != "trilog-failures":
            self.reactions.append("written")
        # A handler that reads a cursor may skip any step.
        if not failed or any(one["kind"] == "cursor" for one in _flattened(self._program["body"])):
            return
        if self.reach("rollback", f"after {name}"):
            self._removed = failed[-1]
            self._owner.stop_worker()

    def _trouble_step(self, name, is_doomed):
        trouble = self._program["trouble"]
        if is_doomed and trouble == "permanent":
            return
        if name in self._siblings:
            self.reactions.append("rejected")
            raise Rejected("for good")
        if trouble != "permanent":
            self.reach(trouble, f"in {name}")
        elif self._running and self.reach(trouble, f"in {name}"):
            self._siblings = set(self._running)
            raise Injected(name)

    async def _pause(self, ms):
        if ms:
            await self._form.sleep(ms / 1000)

    def _submit(self, task, *, keeps_context=True):
        """Runs one task at a time, in the context of the one that has found the limiter idle."""
        self._limited.append((task, future := self._form.future()))
        if len(self._limited) == 1:
            self._form.spawn(self._run_limited, keeps_context=keeps_context)
        return future

    async def _run_limited(self):
        while self._limited:
            task, future = self._limited[0]
            try:
                future.set_result(await task())
            except (Exception, trilog.Suspended) as error:
                future.set_exception(error)
            self._limited.popleft()

    async def _through(self, detour, task):
        if detour is None:
            return await task()
        is_pool = detour == "pool"
        future = self._form.spawn(task, keeps_context=False) if is_pool else self._submit(task)
        await self._form.wait([future])
        return future.result()

    async def _call(self, method, *arguments, **options):
        return await self._form.awaitable(method(*arguments, **options))

    def _store(self, job, name, function, retries=None):
        async def watched(step):
            try:
                return await function(step)
            except asyncio.CancelledError:
                self.has_cancelled_step = True
                raise

        return self._call(job.step, name, self._form.for_job(watched), retries=retries)

    def _catch(self, error, body, round):
        """Raises an error again unless a step of `body` has declined."""
        if re.fullmatch(r"in \S+( inner| book)?", str(error)):
            self.reactions.append("saw")
        if not isinstance(error, trilog.StepError) or error.message != "declined":
            raise error
        name = "Error" if error.name == "ValueError" else error.name
        seen = self.caught.setdefault(error.step, [])
        if (text := f"{name} {str(error.may_have_succeeded).lower()}") not in seen:
            seen.append(text)
        for one in (one for one in _flattened(body) if one.get("isDoomed")):
            # A step that has declined may run again if its worker stops before the handler goes on.
            names = self._covered if one["ending"] == "declines" else self._compensated
            names.add(one["id"] + round)

    async def _arrive(self, job, point, may_wait, is_guarded=False):
        if not is_guarded:
            self.reach("failure", point)
        if self._running and not is_guarded and self._program["trouble"] in _REQUEUES:
            self.reach(self._program["trouble"], point)
        if may_wait and self.reach("wait", point):
            await self._call(job.sleep, "inserted", 1)

    async def _run(self, job, part, round):
        if "parts" in part:
            return [part["id"] + round, *await self._compound(job, part, round)]
        name = part["id"] + round
        job.log(f"before {name}")
        await self._arrive(job, f"before {name}", part["mayWait"], part.get("isGuarded"))
        if part["kind"] == "step":
            value = await self._step(job, part, round)
        else:
            value = [name, *await self._simple(job, part, name)]
        job.log(f"after {name}")
        return value

    async def _branch(self, job, part, round):
        if part["kind"] != "step":
            return await self._run(job, part, round)
        if "wrapper" not in part:
            return await self._step(job, part, round)
        return (await self._form.all([partial(self._step, job, part, round)], False))[0]

    async def _compound(self, job, part, round):
        kind, parts = part["kind"], part["parts"]
        branches = [partial(self._branch, job, one, round) for one in parts]
        match kind:
            case "sequence":
                return [await self._run(job, one, round) for one in parts]
            case "loop":
                rounds = range(part["times"])
                return [await self._run(job, parts[0], f"{round}.{at}") for at in rounds]
            case "later":
                steps = list(map(self._form.spawn, branches))
                return [await self._form.result_of(step) for step in steps]
            case "beaten":
                # A timeout of Python cancels its step, as the winner of a race does.
                return [await branches[0]()]
            case "limit":
                return [await self._through("limiter", branches[0])]
            case "try" | "compensate":
                try:
                    return [await self._run(job, parts[0], round)]
                except Exception as error:
                    self._catch(error, parts[0], round)
                    value = await self._run(job, parts[1], round)
                    if kind == "compensate":
                        raise
                    return [value]
            case "finally":
                try:
                    return [await self._run(job, parts[0], round)]
                except Exception as error:
                    self._catch(error, parts[0], round)
                    raise
                finally:
                    # Unlike TypeScript, Python runs this block at a wait too, until its first call.
                    is_suspended = isinstance(sys.exc_info()[1], trilog.Suspended)
                    await (self._step if is_suspended else self._run)(job, parts[1], round)
            case "settled":
                values = await self._form.settled(branches)
                for error in (one for one in values if isinstance(one, BaseException)):
                    self._catch(error, part, round)
                return ["declined" if isinstance(one, Exception) else one for one in values]
            case "race" | "any":
                name, value = part["id"] + round, await self._race(branches, kind == "any")
                winner = value[0]
                self.winners[name] = sorted({*self.winners.get(name, []), winner})
                book = partial(self._ended, f"{name} book", winner)
                await self._store(job, f"{name} book {winner}", book)
                return [value]
        return await self._form.all(branches, kind == "group")

    async def _race(self, branches, ignores_errors):
        pending = list(map(self._form.spawn, branches))
        try:
            while pending:
                await self._form.wait(pending)
                pending.remove(first := next(one for one in pending if one.done()))
                if not ignores_errors or not isinstance(first.exception(), Exception):
                    return first.result()
            raise Injected("no branch is left")
        finally:
            for loser in pending:
                loser.cancel()

    async def _simple(self, job, part, name):
        match part["kind"]:
            case "send":
                await self._through(part["detour"], partial(self._send, job, name))
                return []
            case "waived":
                job.waive(name)
                return []
            case "cursor":
                return [await self._pages(job, part, name)]
            case "sleep":
                return [await self._call(job.sleep, name, part["ms"] / 1000)]
            case "deadline":
                return [await self._call(job.sleep, name, part["ms"] / 1000 - self._form.time())]
            case "signal":
                signals = [name if part["source"] == "step" else part["source"]]
                timeout = 0.5 if part["source"] == "never" else None
                signal = await self._call(job.wait_for, name, signals=signals, timeout=timeout)
                return [signal and signal.value]
            case "children":
                children = [_PARTS.child(f"{name} child {at}") for at in range(part["count"])]
                return [child.result for child in await self._call(job.children, name, children)]
            case "timeout":
                step = partial(self._store, job, name, lambda _: self._outlast_timer())
                if not self._form.can_cancel:
                    self.reactions.append("left a thread")
                await self._form.wait(
                    list(map(self._form.spawn, [step, partial(self._pause, 200)]))
                )
                try:
                    raise TimeoutError
                except TimeoutError:
                    self.reach("failure", f"the timeout of {name}")
                return []
        try:
            return [await self._refused_call(job, part["call"])]
        except Exception:
            self.reactions.append("caught")
            return [
                await self._call(job.step, "refund", lambda _: self.reactions.append("refunded"))
            ]

    async def _send(self, sender, text):
        sender.send(TOPIC, text)

    async def _outlast_timer(self):
        """A return waits for a thread, whereas a `TimeoutError` leaves it after 30 seconds."""
        await (self._hang() if self._form.can_cancel else self._pause(60_000))
        return 1

    async def _hang(self):
        await self._form.wait([self._form.future()])

    async def _step(self, job, part, round):
        name = part["id"] + round
        if name == self._removed:
            return [name]
        self._has_called_step = True
        if part["hasInnerStep"]:
            # Otherwise a job that is interrupted between the inner and the outer step is held.
            job.waive(f"{name} inner")

        async def work(step):
            await self._pause(part["ms"])
            if part["send"] is not None:
                await self._send(job if part["send"] == "job" else step, name)

        async def function(step):
            if self._has_interrupted and self._interruption[0] == "cancel":
                self.reactions.append("started")
            if name in self._compensated:
                self.reactions.append("overtook")
            self._compensated |= self._covered
            self._running.add(name)
            if part["ending"] == "hangs":
                # A thread that hangs cannot be cancelled, which the manual lists as a mistake.
                await (self._hang() if self._form.can_cancel else self._pause(100))
            if part["hasInnerStep"]:
                await self._store(job, f"{name} inner", partial(self._ended, f"{name} inner", 1))
            if "cursor" in part:
                await self._pages(job, part["cursor"], f"{name} cursor")
            await self._through(part["detour"], partial(work, step))
            self._running.discard(name)
            if part["ending"] == "declines":
                self.declines[name] += 1
                self.reach("stop", f"in {name}")
                raise (trilog.PermanentError if part["isPermanent"] else ValueError)("declined")
            self._trouble_step(name, part.get("isDoomed"))
            value = await self._ended(name, [name, part["send"] is not None])
            if part["answers"] is not None:
                self._owner.record.signal(part["answers"] + round)
            return value

        return await self._store(job, name, function, part.get("retries"))

    async def _ended(self, name, value, _step=None):
        """Ends the function of a step."""
        self.reach("failure", f"in {name}")
        self.reach("stop", f"in {name}")
        self.returns[name] += 1
        return value

    async def _pages(self, job, part, name):
        for page in range(job.saved(name, 0), part["pages"]):
            text = f"{name} page {page}"
            await self._pause(part["ms"])
            job.log(text)
            if part["send"] == "job":
                job.send(TOPIC, text)
            await self._arrive(job, f"in {text}", part["mayWait"], part.get("isGuarded"))
            messages = [trilog.NewMessage(TOPIC, text)] if part["send"] == "save" else []
            await self._call(job.save, name, page + 1, messages=messages)
            if part["rests"]:
                await self._call(job.sleep, f"{text} rest", 0.1)
        return job.saved(name)

    async def _refused_call(self, job, call):
        async def swallow(function, _step):
            with contextlib.suppress(Exception):
                await function()

        async def send():
            await self._pause(1)
            await self._through("pool", partial(self._send, job, "unclear"))

        first, second = (partial(self._call, job.sleep, name, 0.1) for name in ("first", "second"))
        match call:
            case "second_wait":
                return await self._form.all([first, second], False)
            case "reused_name":
                return [await self._call(job.step, "same", lambda _: 1) for _ in range(2)]
            case "wait_in_step":
                return await self._store(job, "outer", partial(swallow, first))
            case "bad_duration":
                return await self._call(job.sleep, "nap", "long")
        sender = partial(self._store, job, "sender", partial(swallow, send))
        other = partial(self._store, job, "other", lambda _: self._pause(10))
        return await self._form.all([sender, other], False)
