"""The command `python -m trilog worker MODULE[:QUEUE]...`."""

import argparse
import importlib
import logging
import os
import signal
import sys
from types import ModuleType
from typing import Any

from ._errors import TrilogError, invalid
from ._queue import BaseQueue
from ._worker.worker import Worker

log = logging.getLogger("trilog")


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m trilog")
    worker = parser.add_subparsers(dest="command", required=True).add_parser(
        "worker",
        help="run the handlers of queues",
        description="Runs the handlers of queues until SIGTERM or Ctrl-C. It connects as the "
        "client of each queue does. A client without options reads TRILOG_BOOTSTRAP, "
        "TRILOG_TLS_CA, TRILOG_USER, TRILOG_PASSWORD_FILE and TRILOG_TOKEN_FILE.",
    )
    add = worker.add_argument
    add(
        "queues",
        nargs="+",
        metavar="MODULE[:QUEUE]",
        help="one queue, such as app:mail, or all of a module's queues that have a handler",
    )
    add("--concurrency", type=int, metavar="N", help="jobs of each queue that run at a time")
    add("--prefetch", type=int, default=1_000, metavar="N", help="short jobs to fetch ahead (1000)")
    grace = "time to finish at a stop (30, or 25 in Kubernetes)"
    add("--grace", type=float, metavar="SECONDS", help=grace)
    add("--name", help="the name of the worker in stored errors (HOST-PID)")
    return parser


def _module_of(target: str) -> ModuleType:
    module_name, colon, name = target.partition(":")
    action = f"load {target}"
    if (colon and not name) or not all(part.isidentifier() for part in module_name.split(".")):
        raise invalid(action, "name a module or one of its queues, such as app or app:mail")
    try:
        return importlib.import_module(module_name)
    except ModuleNotFoundError as error:
        # If the application itself lacks a module, its traceback shows where.
        if not f"{module_name}.".startswith(f"{error.name}."):
            raise
        advice = ". Omit .py from its name" if module_name.endswith(".py") else ""
        raise invalid(action, f"there is no module {module_name} here{advice}") from error


def _queues_of(target: str) -> list[BaseQueue[Any, Any]]:
    module, name, action = _module_of(target), target.partition(":")[2], f"load {target}"
    queues = {key: value for key, value in vars(module).items() if isinstance(value, BaseQueue)}
    if not name:
        handled = [queue for queue in queues.values() if queue._definition.handler is not None]
        if not handled:
            reason = "it has no queue with a handler. Name the module that declares the handlers"
            raise invalid(action, reason)
        return handled
    queue = getattr(module, name, None)
    if not isinstance(queue, BaseQueue):
        raise invalid(action, f"it is not a queue. The module has {', '.join(queues) or 'none'}")
    return [queue]


def _load(targets: list[str]) -> list[BaseQueue[Any, Any]]:
    for target in targets:
        # A later module may declare the handler of a queue in an earlier one.
        _module_of(target)
    # Several modules may import the same queue, which must not multiply its concurrency.
    return list(dict.fromkeys(queue for target in targets for queue in _queues_of(target)))


def _stop_at_signals(worker: Worker) -> None:
    def stop(*_: object) -> None:
        worker.stop()
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, lambda *_: worker.stop(0))

    def restore() -> None:
        for number, handler in originals.items():
            signal.signal(number, handler)

    originals = {number: signal.signal(number, stop) for number in (signal.SIGINT, signal.SIGTERM)}
    # multiprocessing ends the processes that a handler has forked with SIGTERM, and waits for them.
    if hasattr(os, "register_at_fork"):
        os.register_at_fork(after_in_child=restore)


def main() -> int:
    options = _parser().parse_args()
    try:
        worker = Worker(
            *_load(options.queues),
            concurrency=options.concurrency,
            prefetch=options.prefetch,
            grace=options.grace,
            name=options.name,
        )
    except TrilogError as error:
        print(f"trilog: {error} ({error.code})", file=sys.stderr)
        return 2
    # This does nothing if the application has configured logging.
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    _stop_at_signals(worker)
    try:
        worker.run()
    except TrilogError as error:
        print(f"trilog: {error} ({error.code})", file=sys.stderr)
        return 1
    log.info("The worker has stopped")
    return 0


if __name__ == "__main__":
    sys.exit(main())
