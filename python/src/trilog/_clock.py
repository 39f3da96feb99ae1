"""The clocks that a process shares with its supervisor and with the servers.

They keep running while an application's tests freeze the time. freezegun replaces every variable
of a module that refers to a clock, and time-machine changes the built-in functions themselves.
"""

import contextlib
import sys
import time
from collections.abc import Callable
from typing import Any


def _time_machine_original(name: str) -> Callable[[], float] | None:
    """Returns None unless time-machine is replacing this clock. Version 3 spares `monotonic`."""
    hatch: Any = getattr(sys.modules.get("time_machine"), "escape_hatch", None)
    return getattr(hatch.time, name, None) if hatch and hatch.is_travelling() else None


def _real(name: str) -> Callable[[], float]:
    # The time may already be frozen when the library is imported.
    freezegun = sys.modules.get("freezegun.api")
    built_in: Callable[[], float] = getattr(freezegun, f"real_{name}", getattr(time, name))

    def read() -> float:
        if "time_machine" in sys.modules and (original := _time_machine_original(name)):
            # Another thread may have ended the travel meanwhile.
            with contextlib.suppress(ValueError):
                return original()
        return built_in()

    return read


monotonic = _real("monotonic")
wall = _real("time")
RESOLUTION_SECONDS = time.get_clock_info("monotonic").resolution


def is_frozen() -> bool:
    """Returns whether a test controls the monotonic clock that the standard library reads."""
    is_replaced = getattr(time.monotonic, "__module__", None) == "freezegun.api"
    return is_replaced or _time_machine_original("monotonic") is not None


def application_time() -> float:
    """Returns the possibly frozen time, to compare with a date that the application has chosen."""
    return time.time()


def real_type(kind: Any) -> Any:
    """freezegun replaces `datetime` and `date` with subclasses, also where they declare a type."""
    is_fake = isinstance(kind, type) and kind.__module__ == "freezegun.api"
    return kind.__bases__[0] if is_fake else kind


def sleep(seconds: float) -> None:
    """gevent may replace `time.sleep` after this module has been imported."""
    time.sleep(seconds)
