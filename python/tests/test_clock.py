"""The library keeps its own time while an application's tests freeze theirs."""

import ast
import asyncio
import dataclasses
import datetime
import re
import runpy
import time
from pathlib import Path

import freezegun
import pytest
import time_machine
from processes import PATIENCE

import trilog
import trilog.testing
from trilog import _clock, _json, _timers
from trilog._worker.threads import in_thread

SOURCE = Path(trilog.__file__).parent
CLOCKS = re.compile(
    r"import time\b|(datetime\.)+(date\.)?(now|utcnow|today)\("
    # The timeouts of these read `time.monotonic`, unlike those of locks, events and SimpleQueue.
    r"|import sched\b|threading\.(\w*Semaphore|Barrier)\(|queue\.(Lifo|Priority)?Queue\b"
    r"|concurrent\.futures\.as_completed\(|(subprocess\.\w+|[\w.]+\.communicate)\(.*timeout="
    r"|(?!asyncio\.|waits\.)[\w.]+\.wait_for\(.*,"
)
LOOP_CLOCKS = re.compile(
    r"[\w.()]+\.(time|call_at|call_later)\("
    r"|asyncio\.(sleep\((?!0\))|wait_for|timeout|(wait|as_completed)\(.*timeout=)"
)


def uses_in(text):
    """Yields the absolute imports and the calls of a module, with imported names in full."""
    nodes, names = list(ast.walk(ast.parse(text))), {}
    for node in nodes:
        if isinstance(node, ast.Import | ast.ImportFrom) and not getattr(node, "level", 0):
            prefix = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
            for alias in node.names:
                names[alias.asname or alias.name] = prefix + alias.name
                yield f"import {prefix}{alias.name}"
    for node in nodes:
        if isinstance(node, ast.Call):
            yield re.sub(r"^\w+", lambda name: names.get(name[0], name[0]), ast.unparse(node))


def foreign_clocks_in(text, may_ask_loop=False):
    patterns = [CLOCKS] if may_ask_loop else [CLOCKS, LOOP_CLOCKS]
    return [use for use in uses_in(text) if any(one.match(use) for one in patterns)]


def test_all_code_uses_the_clock_of_the_library():
    found = {}
    for path in set(SOURCE.rglob("*.py")) - {SOURCE / "_clock.py"}:
        # A supervisor's event loop has a process of its own, in which no test runs.
        may_ask_loop = path.name == "_timers.py" or path.parent.name == "_supervisor"
        if uses := foreign_clocks_in(path.read_text("utf-8"), may_ask_loop):
            found[str(path.relative_to(SOURCE))] = uses
    assert not found, "Use _clock.py or _timers.py instead"


@pytest.mark.parametrize(
    "text",
    [
        "import time as clock",
        "from time import monotonic",
        "from datetime import datetime; datetime.now()",
        "from threading import Semaphore; Semaphore(1)",
        "from asyncio import sleep; sleep(0.1)",
        "self._changed.wait_for(is_done, 1)",
        "asyncio.wait(tasks, timeout=1)",
        "asyncio.get_running_loop().call_later(1, print)",
    ],
)
def test_the_check_finds_another_clock(text):
    assert foreign_clocks_in(text)


@pytest.fixture
def frozen(monkeypatch):
    # freezegun would otherwise spare the calls near the start of a thread.
    monkeypatch.setattr(freezegun.api, "call_stack_inspection_limit", 0)
    with freezegun.freeze_time("2020-03-01"):
        yield


def blocking(job):
    job.sleep("pause", 60)
    return job.step("year", lambda _: datetime.date.today().year)


async def asynchronous(job):
    await job.sleep("pause", 60)
    return datetime.date.today().year


@pytest.mark.parametrize("handler", [blocking, asynchronous])
def test_a_workflow_passes_its_wait_and_sees_the_frozen_date(mock_cluster, frozen, handler):
    queue = trilog.Client(mock_cluster.address(0)).workflow(f"frozen-{handler.__name__}")
    queue.handler(handler)
    run = in_thread("test", lambda: trilog.testing.run_job(queue, None))
    assert run.result(PATIENCE).result == 2020


@pytest.mark.parametrize("accepts_dials", [False, True])
def test_a_timeout_ends_a_call(mock_cluster, sender_to, frozen, accepts_dials):
    mock_cluster.set(hung={0})
    address = mock_cluster.address(0) if accepts_dials else mock_cluster.black_hole()
    with pytest.raises(trilog.TrilogError):
        sender_to(address, timeout=0.1).send()


def test_timers_fire_in_a_frozen_loop_unless_they_are_cancelled(frozen):
    async def main():
        calls = []
        _timers.after(asyncio.get_running_loop(), 0, calls.append, "cancelled").cancel()
        await _timers.sleep(0.01)
        return calls

    assert in_thread("test", lambda: asyncio.run(main())).result(PATIENCE) == []


def test_an_import_in_frozen_time_finds_the_real_clocks(frozen):
    clock = runpy.run_path(_clock.__file__)
    assert clock["wall"]() != time.time() == clock["application_time"]()
    assert clock["monotonic"]() != time.monotonic()


def test_a_type_that_is_declared_in_frozen_time_is_read_then_and_later():
    @dataclasses.dataclass
    class Visit:
        at: "datetime.datetime"
        day: "datetime.date | None"

    value = {"at": "2020-03-01T10:00:00", "day": "2020-03-02"}
    expected = Visit(datetime.datetime(2020, 3, 1, 10), datetime.date(2020, 3, 2))
    with freezegun.freeze_time("2020-03-01"):
        assert _json.convert(datetime.datetime, value["at"], "read") == expected.at
        assert _json.convert(Visit, value, "read") == expected
    assert _json.convert(Visit, value, "read") == expected


def test_the_clocks_keep_running_under_time_machine():
    began, now = _clock.monotonic(), _clock.wall()
    with time_machine.travel(0, tick=False):
        assert _clock.application_time() == 0
        assert _clock.wall() >= now and _clock.monotonic() >= began
        assert not _clock.is_frozen()


def test_an_applications_own_subclass_of_datetime_is_kept(frozen):
    class Moment(_clock.real_type(datetime.datetime)):
        pass

    assert _clock.real_type(Moment) is Moment
