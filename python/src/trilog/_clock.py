"""The clocks that a process shares with its supervisor and with the servers."""

import functools
import time

#: In an application's tests, freezegun replaces every variable that refers to `time.monotonic`.
monotonic = functools.partial(time.monotonic)
wall = functools.partial(time.time)
