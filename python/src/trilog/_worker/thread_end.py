"""Lets a framework close what the application has opened in one of the worker's threads."""

import logging
import threading
from collections.abc import Callable

log = logging.getLogger("trilog")


_functions: list[Callable[[], object]] = []


def at_thread_end(function: Callable[[], object]) -> None:
    """Has the function called in each thread that has run handlers or hooks, when that ends."""
    _functions.append(function)


def start_application_thread(name: str, body: Callable[[], object]) -> None:
    threading.Thread(target=run_and_clean_up, args=(body,), name=name, daemon=True).start()


def run_and_clean_up[T](body: Callable[[], T]) -> T:
    """Is the whole life of a thread that calls the application."""
    try:
        return body()
    finally:
        for function in _functions:
            try:
                function()
            except Exception:
                log.exception("Cannot close the resources of a thread")
