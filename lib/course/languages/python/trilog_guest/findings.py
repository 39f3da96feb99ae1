"""Finds coroutines that are never awaited. That fails no run, but may explain a failure."""

import gc
import warnings
from collections.abc import Callable
from typing import Any

from .submission import Submission

LOOP_LENGTH = 100
"""This many repetitions in one event suggest a loop that never ends."""


class Unawaited:
    def __init__(self, submission: Submission, on_loop: Callable[[str], None]) -> None:
        self.submission = submission
        self.on_loop = on_loop
        self.counts: dict[str, int] = {}
        """How often each finding has occurred during the current request."""
        self.is_collecting = False
        self.show_other: Callable[..., None] = warnings.showwarning
        warnings.filterwarnings("always", "coroutine .* was never awaited")
        vars(warnings)["showwarning"] = self.show
        gc.callbacks.append(self.on_collection)

    def on_collection(self, phase: str, _: object) -> None:
        self.is_collecting = phase == "start"

    def show(self, message: object, category: Any, file: str, line: int, *rest: Any) -> None:
        if not str(message).endswith("was never awaited"):
            self.show_other(message, category, file, line, *rest)
        # The collector frees the coroutines of crashed servers, at an unrelated line.
        elif not self.is_collecting and (frames := self.submission.frames_at(file, line)):
            text = f"{message} at {frames[0]['file']}:{line}: use await or asyncio.create_task"
            self.counts[text] = self.counts.get(text, 0) + 1
            if self.counts[text] == LOOP_LENGTH:
                self.on_loop(text)
