"""Starts a new interpreter that is connected to this one by a pair of sockets.

A fork would be faster, but the application may have threads. Pipes would block all of gevent's
threads, and on Windows no event loop could read them without a thread.
"""

import json
import os
import socket
import subprocess
import sys
from collections.abc import Sequence
from typing import Any, NamedTuple

from .._errors import TrilogError
from .._options import Fields

#: The first line is what `ps` shows.
_PROGRAM = """# {title}
import sys
setup, sys.path[:] = sys.argv[1], sys.argv[2:]
{code}
"""
#: The default of macOS is 8 KiB, which is less than one batch of small jobs.
_BUFFER_BYTES = 262_144


class Interpreter(NamedTuple):
    process: subprocess.Popen[bytes]
    connection: socket.socket


def start_interpreter(
    title: str, code: str, setup: Fields, *, inherited: Sequence[int] = (), **options: Any
) -> Interpreter:
    """`code` passes its variable `setup` to `read_setup`. `options` are those of `Popen`.

    On Windows, the interpreter has no standard input or output, and inherits nothing.
    """
    try:
        own, other = socket.socketpair()
        try:
            for end in (own, other):
                _avoid_delays(end)
            passed = [other.fileno(), *inherited]
            text = json.dumps({**setup, "descriptors": passed})
            program = _PROGRAM.format(title=title, code=code)
            words = [sys.executable, *_flags(), "-c", program, text, *map(str, sys.path)]
            return Interpreter(_start(words, other, passed, options), own)
        except BaseException:
            own.close()
            raise
        finally:
            other.close()
    except OSError as error:
        raise TrilogError("unavailable", f"Cannot start a process: {error}") from error


def read_setup(text: str) -> tuple[Fields, int]:
    """Returns the setup of this interpreter, and the descriptor of its socket."""
    setup = json.loads(text)
    return setup, _receive(setup.pop("descriptors"))


def _avoid_delays(end: socket.socket) -> None:
    for buffer in (socket.SO_SNDBUF, socket.SO_RCVBUF):
        end.setsockopt(socket.SOL_SOCKET, buffer, _BUFFER_BYTES)
    # On Windows, the pair is a TCP connection.
    if end.family in (socket.AF_INET, socket.AF_INET6):
        end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)


if sys.platform == "win32":
    # Windows does not support inheriting a socket, but can duplicate one for a given process. The
    # interpreter reports its own id, because a virtual environment puts a launcher in between.
    _ID_PREFIX = b"trilog process "

    def _start(
        words: list[str], connection: socket.socket, passed: list[int], options: dict[str, Any]
    ) -> subprocess.Popen[bytes]:
        pipes: dict[str, Any] = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        process = subprocess.Popen(words, **{**options, **pipes})
        assert process.stdin is not None
        assert process.stdout is not None
        with process.stdin, process.stdout:
            # A module such as `sitecustomize` may print first.
            for line in process.stdout:
                if line.startswith(_ID_PREFIX):
                    process.stdin.write(connection.share(int(line.removeprefix(_ID_PREFIX))))
                    return process
        raise OSError(f"Python has exited with status {process.wait()}")

    def _receive(descriptors: list[int]) -> int:
        sys.stdout.flush()
        os.write(1, b"\n%b%d\n" % (_ID_PREFIX, os.getpid()))
        with open(os.devnull, "wb") as nowhere:
            os.dup2(nowhere.fileno(), 1)
        return socket.fromshare(sys.stdin.buffer.read()).detach()

else:

    def _start(
        words: list[str], connection: socket.socket, passed: list[int], options: dict[str, Any]
    ) -> subprocess.Popen[bytes]:
        return subprocess.Popen(words, pass_fds=passed, **options)

    def _receive(descriptors: list[int]) -> int:
        for descriptor in descriptors:
            os.set_inheritable(descriptor, False)
        return descriptors[0]


def _flags() -> list[str]:
    """Returns flags such as -O and -X dev, as `multiprocessing` does, and also -u."""
    flags: list[str] = getattr(subprocess, "_args_from_interpreter_flags", list)()
    return [*flags, "-u"] if getattr(sys.__stdout__, "write_through", False) else flags
