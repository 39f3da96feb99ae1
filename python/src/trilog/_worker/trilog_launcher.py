"""The first code that a handler process runs.

It is imported there as a top-level module, and needs only the standard library, because a script
such as `manage.py` may have to patch `ssl` or `socket` before trilog's dependencies import them.
"""

import contextlib
import importlib
import json
import os
import runpy
import sys
from dataclasses import dataclass
from typing import Any

#: Holds the setup while the command's program runs again, so that it starts no second supervisor.
SETUP_VARIABLE = "TRILOG_WORKER_SETUP"


@dataclass(frozen=True)
class Program:
    """The script or the module that an interpreter was started with."""

    target: str
    is_module: bool
    arguments: list[str]

    @classmethod
    def current(cls) -> Program | None:
        """Returns None if it cannot run again, as with `python -c`."""
        main = sys.modules["__main__"]
        spec, file = getattr(main, "__spec__", None), getattr(main, "__file__", None)
        if spec is not None and spec.name != "__main__":
            module = spec.name.removesuffix(".__main__")
            return cls(module, True, _arguments_after(module))
        if file is None or not os.path.isfile(file):
            return None
        folder, name = os.path.split(file)
        # A deployment may point a link at the next release, while `sys.path` stays with this one.
        return cls(os.path.join(os.path.realpath(folder), name), False, _arguments_after(name))

    def run(self) -> None:
        sys.argv[1:] = self.arguments
        if self.is_module:
            runpy.run_module(self.target, run_name="__main__", alter_sys=True)
        else:
            runpy.run_path(self.target, run_name="__main__")


@dataclass(frozen=True)
class Setup:
    """What a supervisor tells a handler process at its start."""

    #: The function that returns the queues, as `package.module:function`, and its arguments.
    loader: str
    arguments: list[str]
    #: The fields of `WorkerOptions`.
    options: dict[str, Any]
    argv: list[str]
    #: The file of the supervisor's module `sitecustomize`.
    sitecustomize: str | None
    #: With None, the process calls the loader without running the command's program first.
    program: Program | None

    @classmethod
    def of(cls, fields: dict[str, Any]) -> Setup:
        own = {name: fields[name] for name in cls.__dataclass_fields__ if name != "program"}
        program = fields.get("program")
        return cls(**own, program=Program(**program) if program else None)


def launch(text: str) -> bool:
    """Runs the command's program, which starts the worker. Returns False if there is none."""
    setup = Setup.of(json.loads(text))
    sys.argv[:] = setup.argv
    _customize_like_supervisor(setup.sitecustomize)
    if setup.program is None:
        return False
    os.environ[SETUP_VARIABLE] = text
    setup.program.run()
    return True


def _arguments_after(program: str) -> list[str]:
    """The program may have removed arguments of its own from `sys.argv`, and needs them again."""
    for at, word in enumerate(sys.orig_argv):
        if os.path.basename(word) == program:
            return sys.orig_argv[at + 1 :]
    return sys.argv[1:]


def _customize_like_supervisor(file: str | None) -> None:
    """Many releases of `opentelemetry-instrument` remove their folder from PYTHONPATH."""
    if file is not None and getattr(sys.modules.get("sitecustomize"), "__file__", None) != file:
        sys.modules.pop("sitecustomize", None)
        with contextlib.suppress(ImportError):
            importlib.import_module("sitecustomize")
