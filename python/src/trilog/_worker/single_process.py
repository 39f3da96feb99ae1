"""The worker command on Windows, which has no process groups and runs the handlers itself."""

import pkgutil
import signal
from collections.abc import Sequence

from .._errors import invalid
from .._logs import log_to_stderr
from .options import WorkerOptions
from .stop_signals import STOP_SIGNALS
from .worker import Worker


def load_worker(loader: str, arguments: Sequence[str], options: WorkerOptions) -> Worker:
    """Returns a worker that stops at SIGTERM, Ctrl-C or Ctrl-Break."""
    defaults = WorkerOptions()
    for name in ("processes", "hard_timeout", "max_jobs", "max_memory", "reload"):
        if getattr(options, name) != getattr(defaults, name):
            reason = "it needs Linux or macOS. On Windows, use WSL"
            raise invalid(f"use option {name.replace('_', '-')}", reason)
    queues = pkgutil.resolve_name(loader)(*arguments)
    log_to_stderr()
    worker = Worker(
        *queues,
        concurrency=options.concurrency,
        slots=options.slots,
        prefetch=options.prefetch,
        grace=options.grace,
        name=options.name,
        abort_when_cut_off=options.abort_when_cut_off,
    )
    graces = iter([options.grace])
    for number in STOP_SIGNALS:
        signal.signal(number, lambda *_: worker.stop(next(graces, 0)))
    return worker
