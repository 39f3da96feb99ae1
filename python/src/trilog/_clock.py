"""The clocks that a process shares with its supervisor and with the servers.

They keep running while an application's tests freeze the time. Such tests replace the functions of
the module `time`, so these clocks come from a second instance of it, which nothing else can import.
"""

import contextlib
import importlib.util
import sys
import time
from collections.abc import Callable
from datetime import date
from types import BuiltinFunctionType
from typing import Any

assert time.__spec__ is not None
_private_time = importlib.util.module_from_spec(time.__spec__)

monotonic: Callable[[], float] = _private_time.monotonic
RESOLUTION_SECONDS = time.get_clock_info("monotonic").resolution


def wall() -> float:
    # time-machine changes this clock in all instances, and offers the real one in its escape hatch.
    if hatch := getattr(sys.modules.get("time_machine"), "escape_hatch", None):
        # The hatch is closed unless a test is travelling.
        with contextlib.suppress(ValueError):
            return float(hatch.time.time())
    return float(_private_time.time())


def is_frozen() -> bool:
    """Returns whether a test has replaced the monotonic clock that the standard library reads."""
    return not isinstance(time.monotonic, BuiltinFunctionType)


def application_time() -> float:
    """Returns the possibly frozen time, to compare with a date that the application has chosen."""
    return time.time()


def real_type(kind: Any) -> Any:
    """A test's stand-in for `date` or `datetime` is a subclass that also passes for its base."""
    is_date = isinstance(kind, type) and issubclass(kind, date)
    return kind.__bases__[0] if is_date and issubclass(kind.__bases__[0], kind) else kind


def sleep(seconds: float) -> None:
    """gevent may replace `time.sleep` after this module has been imported."""
    time.sleep(seconds)
