"""Imports a submission, and finds its lines in exceptions and tasks."""

import importlib.util
import inspect
import sys
import traceback
from collections.abc import Iterable, Iterator
from pathlib import Path
from types import CodeType, FrameType, ModuleType
from typing import Any

# A file of this name in the submission must not replace ours.
import course  # noqa: F401

from .loop import BusyLoopError, Task

Frames = list[dict[str, Any]]


class MethodError(TypeError):
    """A method has the wrong form or result. No traceback leads into it, so it is kept here."""

    def __init__(self, method: object, message: str) -> None:
        super().__init__(message)
        self.code: CodeType | None = getattr(method, "__code__", None)


class Submission:
    def __init__(self, folder: Path, entry: Path) -> None:
        self.folder = folder
        self.entry = entry
        self.modules: dict[str, ModuleType] = {}
        """The copies of the submission's modules that `sys.modules` holds at present."""
        self.known_modules = len(sys.modules)
        sys.path[:0] = [str(entry.parent), str(folder)]

    def load(self) -> Any:
        """Import new copies of the modules, so that servers share no variables. Return `Raft`."""
        self.activate({})
        specification = importlib.util.spec_from_file_location("raft", self.entry)
        assert specification is not None and specification.loader is not None
        sys.modules["raft"] = module = importlib.util.module_from_spec(specification)
        specification.loader.exec_module(module)
        if not hasattr(module, "Raft"):
            raise ImportError(f"{self.entry.name} does not define the class Raft")
        return module.Raft

    def activate(self, modules: dict[str, ModuleType]) -> None:
        """Make a server's copies the ones that `import` and `pickle` find."""
        if len(sys.modules) != self.known_modules:
            self.modules.update(
                (name, module) for name, module in sys.modules.items() if self.owns(module)
            )
        if modules is not self.modules:
            for name in self.modules:
                sys.modules.pop(name, None)
            sys.modules.update(modules)
            self.modules = modules
        self.known_modules = len(sys.modules)

    def owns(self, module: ModuleType) -> bool:
        attributes = getattr(module, "__dict__", {})
        paths = [attributes.get("__file__") or "", *attributes.get("__path__", [])]
        return any(path.startswith(str(self.folder)) for path in paths)

    def describe(self, error: BaseException) -> dict[str, Any]:
        while isinstance(members := getattr(error, "exceptions", None), tuple):
            error = members[0]
        message = str(error)
        frames = self.frames(traceback.walk_tb(error.__traceback__))
        if isinstance(error, BusyLoopError) and error.tasks:
            frames = self.frames((frame, frame.f_lineno) for frame in stack_of(error.tasks[0]))
        if isinstance(error, MethodError) and error.code is not None:
            frames = self.frames_at(error.code.co_filename, error.code.co_firstlineno)
        if isinstance(error, SyntaxError):
            message = error.msg
            frames = self.frames_at(error.filename or "", error.lineno or 1) + frames
        if isinstance(error, TypeError | AttributeError):
            message += "".join(f"; {name} has not been awaited" for name in self.unstarted(error))
        for path in (str(self.folder / "x")[:-1], str(self.folder)):
            message = message.replace(path, "")
        name = type(error).__name__
        return {"name": name, "message": message or name, "frames": frames}

    def unstarted(self, error: BaseException) -> list[str]:
        """Name the variables of the failing function that hold a coroutine which has never run."""
        own = [step[0] for step in traceback.walk_tb(error.__traceback__) if self.frames([step])]
        return [
            name
            for name, value in (own[-1].f_locals.items() if own else [])
            if inspect.iscoroutine(value) and inspect.getcoroutinestate(value) == "CORO_CREATED"
        ]

    def frames(self, stack: Iterable[tuple[FrameType, int]]) -> Frames:
        """Return the submission's part of a stack, innermost first."""
        places = [(frame.f_code.co_filename, line) for frame, line in stack]
        return [frame for place in reversed(places) for frame in self.frames_at(*place)]

    def frames_at(self, file: str, line: int) -> Frames:
        if not Path(file).is_relative_to(self.folder):
            return []
        return [{"file": Path(file).relative_to(self.folder).as_posix(), "line": line}]


def stack_of(task: Task) -> Iterator[FrameType]:
    """Yield the frames of a suspended task, outermost first."""
    awaited: Any = task.get_coro()
    while (frame := getattr(awaited, "cr_frame", None)) is not None:
        yield frame
        awaited = awaited.cr_await
