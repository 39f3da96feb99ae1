"""Plays the coordinator for one job. Its handler runs through the same code as in a worker."""

import base64
import contextlib
import copy
import itertools
import json
import uuid
from collections.abc import Generator, Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from .. import _clock
from .._attempt import Attempt, Terms
from .._attempt_log import Line
from .._definition import Definition
from .._errors import TrilogError, awaiting_repair, invalid
from .._holds import RESULTS_STEP_PREFIX, is_entry_of_handler
from .._json import convert, dumps
from .._options import Fields
from .._returned import refusal_of_result
from .._steps import failure_codes, sent_messages, step_key
from .._steps.failed_steps import step_error_of
from .._steps.messages import SENT_HEADER
from .._worker.wrappers import Handler
from ._local_lifetime import LocalLifetime
from ._local_run import LocalReporter, LocalRun
from ._replay import OWN_CURSORS, Replay
from ._run_records import JobRun, SentMessage, Wait

#: These eight values are those of a server.
_DEFAULT_RETRIES = 12
_CHILD_ERROR_CHARACTERS = 200
_MAX_STEPS = 1_000
_MAX_RECORD_BYTES = 512 * 1024
_MAX_BYTES_WITH_CHILDREN = 416 * 1024
_MAX_VALUES_BYTES = 64 * 1024 * 1024
_MAX_UNMOVED_BYTES = 64
_STEP_BYTES = 150
#: A handler that always releases its job would otherwise block the test for ever.
_MAX_DELIVERIES = 10_000

_offsets = itertools.count()


@dataclass(frozen=True)
class Surroundings:
    """What a job shares with its descendants."""

    #: The signals that no wait has consumed.
    signals: list[Fields]
    handlers: Mapping[str, Handler]
    max_restarts: int


class Delivery(LocalRun):
    """One run of the handler, which the caller of `LocalJob.deliveries` performs."""

    def __init__(self, owner: LocalJob, job: Fields, terms: Terms) -> None:
        super().__init__(owner, owner.queue, owner.handler, job, terms)
        self._owner = owner
        self.give_steps(owner.given_steps)
        #: The request of the wait or the restart that has ended the run.
        self.wait: Fields = {}
        #: The route of the outcome, which is None after those, with its fields and its exception.
        self.outcome: tuple[str | None, Fields, BaseException | None] = None, {}, None

    def respond(self, route: str, fields: Fields) -> Fields:
        fields = copy.deepcopy(fields)
        if route == "restart":
            self.wait = fields
            return {}
        if route == "job":
            return self._owner.ended_children[fields["address"]]
        name, value, owner = fields["name"], fields.get("value"), self._owner
        if "value_json" in fields:
            value = json.loads(fields["value_json"])
        limit = owner.exceeded_limit(name, value, is_step=route == "step")
        if limit := limit or owner.lifetime.add_end_messages(fields):
            error = TrilogError("value_too_large", f"Cannot store step {name!r}: {limit}")
            self.end("reject", {"error": str(error)}, awaiting_repair(str(error)))
            raise error
        if route == "wait":
            self.wait = fields
            return {"suspended": True}
        if "error" in fields:
            owner.store_failure(name, fields["error"])
        else:
            owner.store(name, "step" if route == "step" else "cursor", value)
        owner.send(fields.get("messages", []))
        if route == "step":
            owner.attempt = 1
        return {"value": copy.deepcopy(value), "attempt": owner.attempt}


class LocalJob(LocalReporter):
    def __init__(
        self, surroundings: Surroundings, queue: Definition, handler: Handler | None, job: Fields
    ) -> None:
        if handler is None:
            reason = (
                "it has no handler. Declare one. If this is the queue of a child, you can also "
                "pass its handler in the test's option children"
            )
            raise invalid(f"run a job of queue {queue.name}", reason)
        self._surroundings = surroundings
        self.queue = queue
        self.handler: Handler = handler
        self.attempt = 1
        self.given_steps: frozenset[str] = frozenset()
        self.run: JobRun[Any] = JobRun(queue.name, json.loads(job["text"]))
        self.lifetime = LocalLifetime(queue)
        self._ended: dict[str, Fields] = {}
        self._sizes: dict[str, int] = {}
        #: What a server would answer about each child, by its address.
        self.ended_children: dict[str, Fields] = {}
        self._outcome: Fields = {}
        self._has_failed_permanently = False
        self._is_cleaned_up = False
        address = f"{queue.topic}/0/{next(_offsets)}"
        self._job: Fields = {
            **{"id": None, "key": None, "idempotency_key": uuid.uuid4().hex, **job},
            **{"job": address, "address": address, "message": job["text"]},
            "time": datetime.fromtimestamp(_clock.application_time(), UTC).isoformat(),
        }

    def deliveries(self) -> Iterator[LocalRun]:
        """Yields each run of a handler, including those of descendants, until the job ends."""
        yield from self._attempts()
        if self.run.state != "suspended":
            due = self.lifetime.end(is_dead=self.run.state == "dead")
            self.send(due)
            self._is_cleaned_up = bool(due)
            yield from self._require_replayable()
        self.run.end_messages = list(map(_sent_message_of, self.lifetime.unsent))

    def _attempts(self) -> Iterator[LocalRun]:
        for _ in range(_MAX_DELIVERIES):
            yield (delivery := self._deliver())
            route, fields, error = delivery.outcome
            if delivery.hold is not None:
                raise _held_error(delivery.hold.message)
            if fields.get("steps_ended") is False:
                self._job["interrupted_after"] = len(self._ended)
            if route is None:
                end = self._restart if "state" in delivery.wait else self._end_wait
                if not (yield from end(delivery)):
                    return
            elif route == "done":
                self.send(fields.get("messages", []))
                self._outcome = {"result": fields.get("result")}
                self.run.state = "done"
                if refusal := refusal_of_result(fields.get("result"), self._job["address"]):
                    self.run.errors.append(refusal)
                elif delivery.needs_result:
                    action = "use the result of the job"
                    self.run.result = convert(self.queue.output, fields.get("result"), action)
                return
            elif route != "release":
                # Ctrl-C, `pytest.fail` and `pytest.skip` are meant for the test.
                if not isinstance(error, Exception):
                    raise error or AssertionError("a failed attempt has no exception")
                self.run.errors.append(error)
                if route == "reject" or delivery.is_last:
                    reported = fields["error"]
                    text = reported if isinstance(reported, str) else reported["message"]
                    self._outcome = {"error": text[:_CHILD_ERROR_CHARACTERS]}
                    self.run.state = "dead"
                    is_repairable = fields.get("awaits_repair", False)
                    self._has_failed_permanently = route == "reject" and not is_repairable
                    return
                self.attempt += 1
        reason = (
            f"it has not ended after {_MAX_DELIVERIES:,} runs of its handler. Check whether the "
            "handler waits, restarts or fails in an endless loop"
        )
        raise invalid("run the job in this test", reason)

    def _require_replayable(self) -> Iterator[LocalRun]:
        """A crash may precede any ending, so even a handler without waits must match its record."""
        if self.lifetime.version and any(map(is_entry_of_handler, self._ended.values())):
            replay = Replay(self.queue, self.handler, self._delivered())
            replay.give_steps(self.given_steps)
            yield replay
            if replay.verdict.outcome == "held":
                raise _held_error(str(replay.verdict.error))

    def _restart(self, delivery: Delivery) -> Generator[LocalRun, None, bool]:
        """Returns False if the job must not run again."""
        yield from self._require_replayable()
        self.send(delivery.wait["messages"])
        self.lifetime.restart(delivery.wait["state"])
        self.run.restarts.append(delivery.wait["state"])
        if len(self.run.restarts) >= self._surroundings.max_restarts:
            return False
        self._ended, self._sizes, self.run.steps, self.run.failures = {}, {}, {}, {}
        self.attempt, self.given_steps = 1, frozenset()
        self._job.pop("interrupted_after", None)
        return True

    def report(self, attempt: Attempt, route: str | None, fields: Fields) -> None:
        assert isinstance(attempt, Delivery)
        attempt.outcome = route, fields, attempt.failure

    def report_progress(self, attempt: Attempt, value: object) -> None:
        self.run.progress.append(value)

    def report_line(self, address: str, line: Line) -> None:
        self.run.logs.append(line.text)

    def store(self, name: str, kind: str, value: object) -> None:
        self._ended[name] = {"name": name, "kind": kind, "value": value}
        if kind != "children":
            self._sizes[name] = _size_of(value)
        is_own = name in (*OWN_CURSORS, sent_messages.CURSOR) or name.startswith(
            RESULTS_STEP_PREFIX
        )
        if kind in ("step", "cursor") and not is_own:
            self.run.steps[name] = value

    def store_failure(self, name: str, failure: Fields) -> None:
        if name in self._ended:
            return
        codes = failure_codes.FailureCodes(self._ended.get(failure_codes.CURSOR, {}).get("value"))
        if "code" in failure:
            codes.set(name, failure)
            self.store(failure_codes.CURSOR, "cursor", codes.cursor)
        error = failure_codes.without_code(failure)
        self._ended[name] = {"name": name, "kind": "step", "error": error}
        self._sizes[name] = _size_of(failure)
        self.run.failures[name] = step_error_of(name, {**error, "code": codes.by_step.get(name)})

    def send(self, messages: list[Fields]) -> None:
        self.run.messages.extend(map(_sent_message_of, messages))

    def exceeded_limit(self, name: str, value: object, *, is_step: bool) -> str | None:
        """A server also counts some overhead for each child, and the unconsumed signals."""
        if name not in self._ended and len(self._ended) >= _MAX_STEPS:
            return f"a job has at most {_MAX_STEPS:,} steps"
        sizes = {**self._sizes, name: _size_of(value)}
        steps = self._steps_with_values | ({name} if is_step else set())
        if sum(sizes[step] for step in steps) > _MAX_VALUES_BYTES:
            return f"the steps of a job have at most {_MAX_VALUES_BYTES:,} bytes"
        if self.lifetime.size + _size_in_record(sizes, steps) > _MAX_RECORD_BYTES:
            return (
                "the received signals, children's results, cursors and step names of a job have at "
                f"most {_MAX_RECORD_BYTES:,} bytes together. Call job.restart (continue-as-new) "
                "more often, or divide the work among child jobs"
            )
        return None

    @property
    def _steps_with_values(self) -> set[str]:
        return {
            name for name, one in self._ended.items() if one["kind"] == "step" and "value" in one
        }

    @property
    def _status(self) -> Fields:
        keeps_results = self.queue.settings.get("keep_results_seconds") != 0
        result = self._outcome.get("result") if keeps_results else None
        error = {"message": self._outcome["error"]} if "error" in self._outcome else None
        job = {"state": self.run.state, "result": result, "error": error}
        return {"job": job, "keeps_results": keeps_results}

    def _delivered(self) -> Fields:
        job = self.lifetime.delivered(self._job)
        return {**job, "steps": json.loads(json.dumps(list(self._ended.values())))}

    def _deliver(self) -> Delivery:
        settings = self.queue.settings
        retries = settings.get("retries", _DEFAULT_RETRIES)
        job = {**self._delivered(), "attempt": self.attempt, "last_attempt": self.attempt > retries}
        keeps_results = settings.get("keep_results_seconds") != 0
        terms: Terms = {"retries": retries, "keeps_results": keeps_results, "keeps_logs": True}
        return Delivery(self, job, terms)

    def _end_wait(self, delivery: Delivery) -> Generator[LocalRun, None, bool]:
        """Stores the answer of a wait, or returns False if it has none."""
        wait = delivery.wait
        name, seconds = wait["name"], wait.get("seconds")
        if "until_ms" in wait:
            seconds = max(0, wait["until_ms"] / 1000 - _clock.application_time())
        self.run.waits.append(Wait(name, seconds))
        if "children" in wait:
            outcomes = yield from self._run_children(delivery)
            for outcome in outcomes:
                is_permanent = outcome.pop("is_permanent")
                waits = not outcome.pop("is_cleaned_up") and (
                    wait.get("repairable") or (wait.get("report_permanent") and not is_permanent)
                )
                if outcome["state"] == "suspended" or (outcome["state"] == "dead" and waits):
                    if seconds is None:
                        return False
                    outcome["state"] = "cancelled"
            self._store_outcomes(name, outcomes)
        elif "signals" in wait:
            signals = self._surroundings.signals
            signal = next((one for one in signals if one["name"] in wait["signals"]), None)
            if signal is not None:
                signals.remove(signal)
            elif seconds is None:
                return False
            self.store(name, "signal", signal)
        else:
            self.store(name, "sleep", None)
        return True

    def _store_outcomes(self, name: str, outcomes: list[Fields]) -> None:
        """Like a server, it omits the results and errors for which the job has no room."""
        self._sizes[name] = 0
        room = _MAX_BYTES_WITH_CHILDREN - _size_in_record(self._sizes, self._steps_with_values)
        for outcome in outcomes:
            value = outcome.get("result", outcome.get("error"))
            size = 0 if value is None else _size_of(value)
            if size and self._sizes[name] + size > room:
                outcome.update(result=None, error=None, omitted=True)
            else:
                self._sizes[name] += size
        self.store(name, "children", outcomes)

    def _run_children(self, delivery: Delivery) -> Generator[LocalRun, None, list[Fields]]:
        call_key = step_key(delivery.job["idempotency_key"], delivery.wait["name"])
        parent = {"group": self.queue.name, "address": self._job["address"]}
        outcomes = []
        for index, message in enumerate(delivery.wait["children"]):
            queue = delivery.child_queues[message["topic"]]
            handler = self._surroundings.handlers.get(queue.name, queue.handler)
            key = step_key(f"{call_key}-{index}", "")
            job = {**message, "parent": parent, "idempotency_key": key}
            child = LocalJob(self._surroundings, queue, handler, job)
            self.run.children.append(child.run)
            yield from child.deliveries()
            address = child._job["address"]
            ending = {"state": child.run.state, "is_permanent": child._has_failed_permanently}
            ending["is_cleaned_up"] = child._is_cleaned_up
            self.ended_children[address] = child._status
            outcomes.append({"address": address, **ending, **child._outcome})
        return outcomes


def _held_error(message: str) -> TrilogError:
    return TrilogError(
        "invalid_argument",
        (
            f"{message}. A worker would hold this job, and run no further step until you deploy "
            "corrected code"
        ),
    )


def _size_in_record(sizes: Mapping[str, int], steps: set[str]) -> int:
    """A server moves the values of steps to the disk when it needs their room."""
    moved = sum(max(0, sizes[step] - _MAX_UNMOVED_BYTES) for step in steps)
    return sum(_STEP_BYTES + len(name.encode()) + size for name, size in sizes.items()) - moved


def _size_of(value: object) -> int:
    return len(dumps(value, "measure the value").encode())


def _sent_message_of(message: Fields) -> SentMessage:
    fields = dict(message)
    value = fields.pop("text") if "text" in fields else base64.b64decode(fields.pop("base64"))
    with contextlib.suppress(ValueError):
        value = value if isinstance(value, str) else value.decode()
        value = json.loads(value)
    topic, key, headers = fields.pop("topic"), fields.pop("key", None), fields.pop("headers", {})
    headers = {name: text for name, text in headers.items() if name != SENT_HEADER}
    return SentMessage(topic, value, key, headers, fields)
