"""The clock that a handler process shares with its supervisor."""

import functools
import time

#: In an application's tests, freezegun replaces every variable that refers to `time.monotonic`.
monotonic = functools.partial(time.monotonic)
