"""Tells the application's time limits from failures of the network.

Many such limits raise `TimeoutError`, which is an `OSError`. A request that took it for its
socket's would be repeated, and the application would never see it.
"""

import itertools
import traceback
from types import FrameType


def is_interruption(error: BaseException) -> bool:
    """Returns whether a signal handler has raised the error."""
    frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__)]
    return any(_handles_signal(frame, caller) for caller, frame in itertools.pairwise(frames))


def _handles_signal(frame: FrameType, caller: FrameType) -> bool:
    """A handler receives the frame that it has interrupted, possibly at the end of `*args`."""
    values = list(frame.f_locals.values())
    return any((one[-1] if type(one) is tuple and one else one) is caller for one in values)
