"""What Python's probes share. ../trial.ts describes their input and output."""

import json
import os
import sys
import threading
import time
from collections.abc import Callable, Iterator


def note(probe: str, operation: object, event: object) -> None:
    line = json.dumps([probe, str(operation), str(event), time.time() * 1000])
    # A single write keeps the lines of different threads apart.
    os.write(1, f"{line}\n".encode())


def in_thread(function: Callable[..., object], *arguments: object) -> None:
    threading.Thread(target=function, args=arguments, daemon=True).start()


def ticks() -> Iterator[tuple[int, int]]:
    """Announces that the probes are ready, and yields each tick with the server under test."""
    os.write(1, b"ready\n")
    for line in sys.stdin:
        tick, server = line.split()
        yield int(tick), int(server)
