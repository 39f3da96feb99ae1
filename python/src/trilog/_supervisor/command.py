"""The entry point of every command that runs a worker, such as `python -m trilog worker`."""

import argparse
import asyncio
import contextlib
import dataclasses
import logging
import os
import sys
from collections.abc import Mapping, Sequence
from typing import Any

from .._errors import TrilogError
from .._logs import log_to_stderr
from .._requests import is_outage
from .._worker import process
from .._worker.options import WorkerOptions
from .._worker.single_process import load_worker
from .._worker.trilog_launcher import SETUP_VARIABLE, Program, Setup
from .._worker.worker import Worker
from .changes import require_watchfiles, watching

log = logging.getLogger("trilog")

_HAS_PROCESS_GROUPS = sys.platform != "win32"


def add_worker_flags(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument
    add("--processes", type=int, default=1, metavar="N", help="processes that run handlers (1)")
    concurrency = "jobs of each queue that run at a time in each process"
    add("--concurrency", type=int, metavar="N", help=concurrency)
    slots = "jobs of all queues together that run at a time in each process"
    add("--slots", type=int, metavar="N", help=slots)
    add("--prefetch", type=int, default=1_000, metavar="N", help="short jobs to fetch ahead (1000)")
    grace = "time to finish at a stop (30, or 25 in Kubernetes)"
    add("--grace", type=float, metavar="SECONDS", help=grace)
    cut_off = "abort a job whose lease runs out while the cluster cannot be reached"
    add("--abort-when-cut-off", action="store_true", help=cut_off)
    hard_timeout = (
        "replace a process whose handler outlives its queue's timeout by 5 seconds "
        "(on, except on Windows)"
    )
    add(
        "--hard-timeout",
        action=argparse.BooleanOptionalAction,
        default=WorkerOptions.hard_timeout,
        help=hard_timeout,
    )
    add("--max-jobs", type=int, metavar="N", help="replace a process after this many jobs")
    max_memory = "replace a process after a job if its memory has exceeded this"
    add("--max-memory", type=int, metavar="MIB", help=max_memory)
    reload = "restart when a Python file below this directory changes; needs watchfiles"
    add("--reload", action="store_true", help=reload)
    add("--name", help="the name of the worker in stored errors (HOST-PID)")


def supervise(
    loader: str, arguments: Sequence[str], flags: Mapping[str, Any], program: Program | None = None
) -> int:
    """Runs a worker until SIGTERM or Ctrl-C, and returns the exit status of the command.

    `loader` names a function as `package.module:function`. Each handler process is a new
    interpreter, with this one's `sys.path` and environment, which calls it with the `arguments`.
    It returns the queues to run, or raises `TrilogError` to end the command with status 2. With a
    `program`, the process runs that first, and its call of this function runs the handlers.

    `flags` has the parsed flags of `add_worker_flags`. Missing ones get their defaults, and other
    keys are ignored. The call needs the main thread, and reaps every child of this process.
    On Windows, this process calls the loader and runs the handlers itself.
    """
    if (own_setup := os.environ.pop(SETUP_VARIABLE, None)) is not None:
        process.main(own_setup)
        return 0
    names = [field.name for field in dataclasses.fields(WorkerOptions)]
    try:
        options = WorkerOptions(**{name: flags[name] for name in names if name in flags})
        worker = None if _HAS_PROCESS_GROUPS else load_worker(loader, arguments, options)
        if options.reload:
            require_watchfiles()
    except TrilogError as error:
        return _exit_with(error, 1 if is_outage(error) else 2)
    if worker is not None:
        return _run_worker(worker)
    log_to_stderr()
    setup = Setup(
        loader=loader,
        arguments=list(arguments),
        options=dataclasses.asdict(options),
        argv=sys.argv,
        sitecustomize=getattr(sys.modules.get("sitecustomize"), "__file__", None),
        program=program,
    )
    return asyncio.run(_run_pool(options, setup))


def _run_worker(worker: Worker) -> int:
    try:
        worker.run()
    except TrilogError as error:
        return _exit_with(error, 1)
    log.info("The worker has stopped")
    return 0


async def _run_pool(options: WorkerOptions, setup: Setup) -> int:
    # Windows cannot import this module.
    from .pool import LoadError, Pool

    pool = Pool(options, setup)
    with watching(pool.reload, pool.fail) if options.reload else contextlib.nullcontext():
        failure = await pool.run()
    if failure is not None:
        # The systemd unit does not restart after status 2, and an import may need the cluster.
        is_mistake = isinstance(failure, LoadError) and not is_outage(failure)
        return _exit_with(failure, 2 if is_mistake else 1)
    log.info("The worker has stopped")
    return 0


def _exit_with(error: TrilogError, status: int) -> int:
    print(f"trilog: {error} ({error.code})", file=sys.stderr)
    return status
