"""Runs `trilog server` as a child process, with a temporary data directory."""

import contextlib
import json
import os
import shutil
import subprocess
import sys
import sysconfig
import tempfile
import threading
from collections.abc import Iterator, Sequence
from pathlib import Path

from .._errors import TrilogError

_START_SECONDS = 60
_STOP_SECONDS = 10


@contextlib.contextmanager
def server_process(command: str | os.PathLike[str] | None, flags: Sequence[str]) -> Iterator[str]:
    """Gives the address of a server that is ready, and kills and deletes the server afterwards."""
    program = os.fspath(command or os.environ.get("TRILOG_BINARY") or _installed_command())
    # The developer's token and certificates are for another cluster.
    variables = {name: text for name, text in os.environ.items() if not name.startswith("TRILOG_")}
    with tempfile.TemporaryDirectory(prefix="trilog-test-") as folder:
        data, log = Path(folder, "data"), Path(folder, "log")
        words = [program, "server", "--json", "--listen", "127.0.0.1:0", "--data", str(data)]
        try:
            with log.open("w") as stderr:
                process = subprocess.Popen(
                    [*words, *flags],
                    stdin=subprocess.PIPE,
                    stdout=subprocess.PIPE,
                    stderr=stderr,
                    # The server then also ends if this process is killed.
                    env={**variables, "TRILOG_ENDS_WITH_STDIN": "1"},
                )
        except OSError as error:
            advice = "Install the command trilog, or set TRILOG_BINARY to its path"
            raise _start_error(f"{error}. {advice}") from None
        with process:
            try:
                yield _address_of(process, log)
            finally:
                _end(process)


def _installed_command() -> str:
    """An editor may run pytest without putting its virtual environment on the PATH."""
    # On Windows, the file without an extension is a shell script.
    names = ["trilog.exe", "trilog.cmd"] if sys.platform == "win32" else ["trilog"]
    places = [sysconfig.get_path("scripts"), None]
    found = (shutil.which(name, path=place) for place in places for name in names)
    return next(filter(None, found), "trilog")


def _end(process: subprocess.Popen[bytes]) -> None:
    """On Windows, the process may be a batch file's shell, which a server would survive."""
    if sys.platform == "win32" and process.stdin is not None:
        process.stdin.close()
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(_STOP_SECONDS)
    process.kill()


def _address_of(process: subprocess.Popen[bytes], log: Path) -> str:
    assert process.stdout is not None
    timer = threading.Timer(_START_SECONDS, _end, [process])
    timer.start()
    try:
        line = process.stdout.readline()
    finally:
        timer.cancel()
    if b'"address"' in line:
        return str(json.loads(line)["address"])
    process.wait()
    lines = log.read_text(errors="replace").strip().splitlines()
    raise _start_error(_reason_in(lines[-1]) if lines else "it has exited without any output")


def _reason_in(line: str) -> str:
    """With `--json`, a server prints the error that ends it as JSON."""
    try:
        return str(json.loads(line)["message"])
    except ValueError, KeyError, TypeError:
        return line


def _start_error(reason: str) -> TrilogError:
    return TrilogError("unavailable", f"Cannot start a test server: {reason}")
