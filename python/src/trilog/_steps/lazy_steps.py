"""Creates the `Steps` of a run at their first use, because they cost more than a simple job."""

import threading
from typing import Any

from .._attempt import Attempt
from . import input_defaults
from .messages import Scopes
from .steps import Steps


class LazySteps:
    def __init__(self, attempt: Attempt, data: Any) -> None:
        self._attempt, self._data = attempt, data
        self._lock = threading.Lock()
        self._has_ended_unused = False
        #: They exist from the start, because the handler's tasks inherit its scope.
        self.scopes = Scopes(attempt.job["address"])
        self.created: Steps | None = None
        #: The cursor with the generated defaults of the input, if this run must store it.
        self.new_defaults: object = None
        attempt.match.has_valid_input = True
        # A run must be compared with its record even if its handler calls nothing.
        if attempt.job["steps"] or attempt.job.get("in_wait") or attempt.match.uncalled:
            self.get()

    def get(self) -> Steps:
        if self.created is not None:
            return self.created
        with self._lock:
            if self.created is None:
                steps = Steps(self._attempt, self.scopes, self._data)
                if self._has_ended_unused:
                    steps.end_handler(None)
                    steps.end_run(None)
                self.created = steps
            return self.created

    def stable_input(self) -> Any:
        """Returns the input with the defaults that its type has generated in an earlier run."""
        queue = self._attempt.queue
        if self._data is None or queue.input is None or not queue.is_workflow:
            return self._data
        defaults, steps = input_defaults.InputDefaults(self._attempt, self._data), self.created
        cursor = steps and steps.names.claim("read cursor", input_defaults.CURSOR, "cursor")
        self.new_defaults = defaults.restore(cursor and cursor.value)
        return defaults.data

    @property
    def next_position(self) -> int:
        return 0 if self.created is None else self.created.names.count

    def warn_about_slow_step(self) -> None:
        self.get().warn_about_slow_step()

    def note_return(self) -> None:
        if (steps := self.created) is not None and not steps.names.called:
            steps.uncalled.note_return_before_steps()

    def end_if_unused(self) -> bool:
        """Follows the handler's return. Middleware or a thread that calls later finds it over."""
        with self._lock:
            self._has_ended_unused = self.created is None
            return self._has_ended_unused
