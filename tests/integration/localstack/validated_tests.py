"""
This pytest plugin selects the tests that were validated against Amazon, runs them concurrently,
and writes their outcomes to the file that OUTCOMES names.
"""

import json
import multiprocessing
import os
import signal
import socket

import pytest
import stand_ins
from _pytest.runner import runtestprotocol

if [name for _, name in socket.if_nameindex()] != ["lo"]:
    raise SystemExit("Cannot run the tests: there is a network other than loopback")

stand_ins.install()
pytest_plugins = ["sqs_fixtures", "snapshots"]

# The tests mostly sleep. Forked processes share the collected tests, so they start cheaply.
PROCESSES = 24
TIMEOUT_SECONDS = 180
# This test pauses for five minutes. tests/gateways/sqs covers the same rule on virtual time.
LEFT_OUT = "test_deduplication_interval"
tests = []


def pytest_collection_modifyitems(items):
    validated = [item for item in items if item.get_closest_marker("validated")]
    items[:] = [item for item in validated if item.originalname != LEFT_OUT]
    for item in items:
        # LocalStack skips the tests of behaviour that it lacks.
        item.own_markers = [mark for mark in item.own_markers if mark.name != "skip"]


def outcomes_of(indexes):
    outcomes = []
    for index in indexes:
        signal.signal(signal.SIGALRM, lambda *_: pytest.fail("The test has timed out"))
        signal.alarm(TIMEOUT_SECONDS)
        reports = runtestprotocol(tests[index], log=False)
        signal.alarm(0)
        failure = "".join(report.longreprtext for report in reports if not report.passed)
        outcome = {"test": tests[index].originalname, "name": tests[index].name, "failure": failure}
        outcomes.append(outcome)
    return outcomes


def pytest_runtestloop(session):
    if session.testsfailed:
        raise session.Interrupted("Cannot collect the tests")
    tests.extend(session.items)
    # The cases of one test may use the same queue names, so they run one after another.
    cases = {}
    for index, test in enumerate(tests):
        cases.setdefault(test.function, []).append(index)
    context = multiprocessing.get_context("fork")
    with context.Pool(PROCESSES) as pool, open(os.environ["OUTCOMES"], "w") as file:
        for outcomes in pool.imap_unordered(outcomes_of, cases.values()):
            for outcome in outcomes:
                print(json.dumps(outcome), file=file, flush=True)
    return True
