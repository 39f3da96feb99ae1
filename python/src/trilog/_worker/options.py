"""The options of a worker, which its supervisor and its handler processes share."""

import os
import re
import socket
import sys
from dataclasses import dataclass

from .._errors import invalid
from .._options import Duration, seconds_of
from .._shared_slots import checked_concurrency

_GRACE_SECONDS = 30
#: Kubernetes kills a container 30 seconds after SIGTERM, and the jobs must be released before that.
_KUBERNETES_GRACE_SECONDS = 25
#: The supervisor has two descriptors for each process, and twice as many processes at a reload.
MAX_PROCESSES = 128


@dataclass(frozen=True)
class WorkerOptions:
    """Each field is a flag of the command. Only the first six apply to a `Worker`."""

    concurrency: int | None = None
    prefetch: int = 1_000
    grace: float | None = None
    name: str | None = None
    abort_when_cut_off: bool = False
    slots: int | None = None
    processes: int = 1
    #: Windows has no handler process that could be replaced.
    hard_timeout: bool = sys.platform != "win32"
    max_jobs: int | None = None
    #: In MiB.
    max_memory: int | None = None
    reload: bool = False

    def __post_init__(self) -> None:
        if self.concurrency is not None:
            checked_concurrency(self.concurrency)
        if self.slots is not None:
            checked_concurrency(self.slots, "slots")
        if type(self.prefetch) is not int or self.prefetch < 0:
            raise invalid("use option prefetch", "it is not a whole number of 0 or more")
        grace_seconds_of(self.grace)
        name = self.name
        if name is not None and not (isinstance(name, str) and re.fullmatch("[!-~]{1,100}", name)):
            reason = "it must have 1 to 100 printable ASCII characters without spaces"
            raise invalid("use option name", reason)
        if type(self.abort_when_cut_off) is not bool:
            raise invalid("use option abort_when_cut_off", "it must be True or False")
        if type(self.processes) is not int or not 1 <= self.processes <= MAX_PROCESSES:
            raise invalid("use option processes", f"it must be from 1 to {MAX_PROCESSES}")
        for option, limit in (("max-jobs", self.max_jobs), ("max-memory", self.max_memory)):
            if limit is not None and (type(limit) is not int or limit < 1):
                raise invalid(f"use option {option}", "it is not a whole number of 1 or more")


def grace_seconds_of(grace: Duration | None) -> float:
    if grace is not None:
        return seconds_of("grace", grace)
    is_in_pod = bool(os.environ.get("KUBERNETES_SERVICE_HOST"))
    return _KUBERNETES_GRACE_SECONDS if is_in_pod else _GRACE_SECONDS


def default_name() -> str:
    host = re.sub("[^!-~]", "_", socket.gethostname())[:80]
    return f"{host}-{os.getpid()}"
