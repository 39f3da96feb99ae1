"""Starts the player, and runs the submission's servers on its behalf.

The arguments are the submission's entry file and the player's command as JSON. A line of the player
that begins with `@` is a request to this process (../bridge.ts). Its other lines go to the grader.
"""

import io
import json
import os
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

from . import simulation
from .findings import Unawaited
from .server import Server
from .submission import Submission

MAX_MEMORY_BYTES = 2 << 30


class Host:
    def __init__(self, submission: Submission, output: io.StringIO, unawaited: Unawaited) -> None:
        self.unawaited = unawaited
        self.submission = submission
        self.output = output
        self.servers: dict[int, Server] = {}

    def answer(self, request: dict[str, Any]) -> dict[str, Any]:
        simulation.violations.clear()
        self.unawaited.counts.clear()
        try:
            reply = self.run(request)
            if simulation.violations:
                # The submission has caught the error, and would fail in a way that hides it.
                raise simulation.violations[0]
        except BaseException as error:
            reply = {"error": self.submission.describe(error)}
            reply["error"]["message"] += "".join(f"; {text}" for text in self.unawaited.counts)
        printed = self.output.getvalue()
        self.output.seek(0)
        self.output.truncate()
        return {**reply, "printed": printed}

    def run(self, request: dict[str, Any]) -> dict[str, Any]:
        kind = request["kind"]
        if kind == "load":
            self.submission.load()
            return {}
        if kind == "usage":
            return {"processorMs": 1000 * time.process_time()}
        me = request["server"]
        if kind in ("make", "stop") and me in self.servers:
            self.servers.pop(me).stop()
        if kind == "stop":
            return {}
        if kind == "make":
            simulation.seed(request["seed"])
            self.servers[me] = Server(self.submission, request["wallOffset"])
        server = self.servers[me]
        if kind == "waits":
            return {"waits": server.waits()}
        if kind == "mayRead":
            return {"mayRead": server.may_read(request["nowMs"] / 1000)}
        step = server.step(request)
        for text in self.unawaited.counts:
            server.emit("warning", text.encode())
        return {**step, "effects": server.effects}


def start_player(command: dict[str, Any]) -> subprocess.Popen[bytes]:
    # Windows cannot start a program without this variable.
    inherited = {name: os.environ[name] for name in ["SYSTEMROOT"] if name in os.environ}
    return subprocess.Popen(
        command["words"],
        env={**inherited, **command["env"]},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    )


def limit_memory() -> None:
    """Only Linux enforces this limit. The player must not inherit it."""
    if sys.platform == "linux":
        import resource

        _, highest = resource.getrlimit(resource.RLIMIT_AS)
        if highest == resource.RLIM_INFINITY or highest > MAX_MEMORY_BYTES:
            resource.setrlimit(resource.RLIMIT_AS, (MAX_MEMORY_BYTES, MAX_MEMORY_BYTES))


def main() -> int:
    folder, entry, command = sys.argv[1:]
    grader = sys.stdout.buffer
    request = sys.stdin.buffer.read().rstrip()
    token = json.loads(request)["token"]

    def report(**fields: object) -> None:
        grader.write(f"\n{token} {json.dumps(fields)}\n".encode())
        grader.flush()

    player = start_player(json.loads(command))
    report(simulatorPid=player.pid)
    assert player.stdin is not None and player.stdout is not None
    player.stdin.write(request + b"\n")
    player.stdin.flush()
    limit_memory()
    sys.stdout = sys.stderr = output = io.StringIO()
    submission = Submission(Path(folder), Path(entry))
    host = Host(submission, output, Unawaited(submission, lambda text: report(slowness=text)))
    simulation.install()
    for line in player.stdout:
        if line.startswith(b"@"):
            player.stdin.write(json.dumps(host.answer(json.loads(line[1:]))).encode() + b"\n")
            player.stdin.flush()
        else:
            grader.write(line)
            grader.flush()
    return player.wait()


try:
    status = main()
finally:
    sys.stderr = sys.__stderr__
# An orderly exit would run more of the submission's code.
os._exit(status)
