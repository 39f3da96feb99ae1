"""Starts a new interpreter that is connected to this one by a pair of pipes.

A fork would be faster, but the application may have threads.
"""

import json
import os
import subprocess
import sys
from collections.abc import Sequence
from typing import Any, NamedTuple

from .._errors import TrilogError, invalid
from .._options import Fields

#: The first line is what `ps` shows.
_PROGRAM = """# {title}
import sys
setup, sys.path[:] = sys.argv[1], sys.argv[2:]
{code}
"""


class Interpreter(NamedTuple):
    process: "subprocess.Popen[bytes]"
    incoming: int
    outgoing: int


def require_posix() -> None:
    if os.name != "posix":
        raise invalid("start a worker", "it needs Linux or macOS. On Windows, use WSL")


def start_interpreter(
    title: str, code: str, setup: Fields, *, inherited: Sequence[int] = (), **options: Any
) -> Interpreter:
    """`code` passes its variable `setup` to `read_setup`. `options` are those of `Popen`."""
    require_posix()
    pipes: list[int] = []
    try:
        pipes += os.pipe()
        pipes += os.pipe()
        incoming, other_outgoing, other_incoming, outgoing = pipes
        passed = [other_incoming, other_outgoing, *inherited]
        text = json.dumps({**setup, "descriptors": passed})
        program = _PROGRAM.format(title=title, code=code)
        words = [sys.executable, *_flags(), "-c", program, text, *map(str, sys.path)]
        process = subprocess.Popen(words, pass_fds=passed, **options)
        pipes = [other_incoming, other_outgoing]
        return Interpreter(process, incoming, outgoing)
    except OSError as error:
        raise TrilogError("unavailable", f"Cannot start a process: {error}") from error
    finally:
        for pipe in pipes:
            os.close(pipe)


def read_setup(text: str) -> tuple[Fields, int, int]:
    """Returns the setup of this interpreter, and its incoming and outgoing pipes."""
    setup = json.loads(text)
    descriptors = setup.pop("descriptors")
    for descriptor in descriptors:
        os.set_inheritable(descriptor, False)
    return setup, descriptors[0], descriptors[1]


def _flags() -> list[str]:
    """Returns flags such as -O and -X dev, as `multiprocessing` does, and also -u."""
    flags: list[str] = getattr(subprocess, "_args_from_interpreter_flags", list)()
    return [*flags, "-u"] if getattr(sys.__stdout__, "write_through", False) else flags
