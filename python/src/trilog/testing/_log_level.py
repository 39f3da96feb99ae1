"""Gives a local run the level of logging that the worker command would choose."""

import logging
import threading
from collections.abc import Iterator
from contextlib import contextmanager

from .._logs import JobLogHandler

_lock = threading.Lock()
#: Runs may overlap, so the last one restores the level.
_runs = 0


@contextmanager
def worker_log_level() -> Iterator[None]:
    """Lets INFO records pass during a run, unless the application has configured logging."""
    global _runs
    root = logging.getLogger()
    with _lock:
        if takes_part := _runs > 0 or (root.level == logging.WARNING and not _is_configured()):
            _runs += 1
            root.setLevel(logging.INFO)
    try:
        yield
    finally:
        with _lock:
            _runs -= takes_part
            if takes_part and _runs == 0 and root.level == logging.INFO:
                root.setLevel(logging.WARNING)


def _is_configured() -> bool:
    """A worker would not have the handlers with which pytest captures records."""
    own = logging.getLogger("trilog").handlers
    handlers = [one for one in own if not isinstance(one, logging.NullHandler)]
    return any(
        not isinstance(one, JobLogHandler) and not type(one).__module__.startswith("_pytest.")
        for one in (*logging.getLogger().handlers, *handlers)
    )
