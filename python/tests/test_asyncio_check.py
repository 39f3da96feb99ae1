"""Checks the self-test of the code that reads asyncio's private state."""

import asyncio

import trilog
from trilog._steps import asyncio_check, task_groups
from trilog._worker.host import Host
from trilog._worker.options import WorkerOptions


def rename_callback(monkeypatch, function, callback):
    """Imitates a Python in which an inner function of asyncio has another name."""

    def renamed(constant):
        if getattr(constant, "co_name", None) != callback:
            return constant
        return constant.replace(co_qualname="renamed")

    code = function.__code__
    monkeypatch.setattr(
        function, "__code__", code.replace(co_consts=(*map(renamed, code.co_consts),))
    )


def warnings_of_worker(caplog):
    queue = trilog.Client("127.0.0.1:1").queue("any")

    @queue.handler
    async def handle(job):
        pass

    Host([queue._definition], WorkerOptions())
    return [one.getMessage() for one in caplog.records]


def test_this_python_passes_even_inside_an_event_loop():
    async def check():
        return asyncio_check.unrecognised_situations()

    assert asyncio.run(check()) == []


def test_a_changed_wait_is_found(monkeypatch):
    rename_callback(monkeypatch, asyncio.tasks._wait, "_on_completion")
    assert asyncio_check.unrecognised_situations() == ["a race that is lost"]


def test_a_changed_task_group_is_found(monkeypatch):
    monkeypatch.setattr(task_groups, "errors_of", lambda group: [])
    assert asyncio_check.unrecognised_situations() == ["a task group that has failed"]


def test_a_worker_warns_on_an_unknown_python_that_has_changed(monkeypatch, caplog):
    monkeypatch.setattr(asyncio_check, "_NEWEST_TESTED", (3, 9))
    assert warnings_of_worker(caplog) == []
    rename_callback(monkeypatch, asyncio.gather, "_done_callback")
    [warning] = warnings_of_worker(caplog)
    assert "trilog cannot recognise a gather that has failed." in warning
