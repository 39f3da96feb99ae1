"""A prefetched job may expire while it waits in its worker."""

import math

from . import _clock
from ._options import Fields


def expiry_of(job: Fields) -> float:
    """Returns the monotonic time from which a job that has just arrived must not start.

    A job that arrives after its expiry is one that the cluster lets run, as after a retry of a
    dead job.
    """
    header = job.get("headers", {}).get("trilog-expires")
    if not isinstance(header, str) or not header.isdecimal():
        return math.inf
    remaining = float(header) / 1000 - _clock.wall()
    return _clock.monotonic() + remaining if remaining > 0 else math.inf
