"""Watches the Python files below the current directory for `--reload`."""

import asyncio
import contextlib
import importlib.util
import logging
import os
import threading
from collections.abc import Callable, Iterator

from .._errors import TrilogError, invalid


def require_watchfiles() -> None:
    if importlib.util.find_spec("watchfiles") is None:
        raise invalid("use option reload", "its package is missing. Install watchfiles")


@contextlib.contextmanager
def watching(
    on_change: Callable[[str], None], on_failure: Callable[[TrilogError], None]
) -> Iterator[None]:
    """Both functions are called in the event loop."""
    import watchfiles

    # It would log each change, also that of a file which the filter ignores.
    logging.getLogger("watchfiles").setLevel(logging.WARNING)
    loop, ended = asyncio.get_running_loop(), threading.Event()

    def watch() -> None:
        try:
            for changes in watchfiles.watch(
                ".",
                watch_filter=watchfiles.PythonFilter(),
                stop_event=ended,
                ignore_permission_denied=True,
            ):
                loop.call_soon_threadsafe(on_change, os.path.relpath(min(changes)[1]))
        except Exception as error:
            failure = TrilogError("internal", f"Cannot watch {os.getcwd()} for changes: {error}")
            loop.call_soon_threadsafe(on_failure, failure)

    thread = threading.Thread(target=watch, name="trilog-reload")
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()
