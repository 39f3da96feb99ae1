"""Creates the `Steps` of a run at their first use, because they cost more than a simple job."""

import threading
from typing import Any

from .._attempt import Attempt
from .input_defaults import CURSOR, InputDefaults
from .messages import Scopes
from .steps import Steps


class LazySteps:
    def __init__(self, attempt: Attempt, data: Any) -> None:
        self._attempt = attempt
        self._lock = threading.Lock()
        self._has_ended_unused = False
        #: They exist from the start, because the handler's tasks inherit its scope.
        self.scopes = Scopes()
        self.created: Steps | None = None
        is_typed = data is not None and attempt.queue.input is not None
        self._defaults = defaults = InputDefaults(attempt, data) if is_typed else None
        attempt.match.has_valid_input = True
        # A run must be compared with its record even if its handler calls nothing.
        if attempt.job.get("steps") or attempt.job.get("in_wait") or attempt.match.required:
            self.get()
        #: The input, with the defaults that its type has generated in an earlier run.
        self.data = data
        #: Whether new defaults are stored before the handler begins, and not at its first call.
        self.stores_defaults_first = False
        if defaults is not None and (self.created is not None or not defaults.are_repeatable):
            defaults.restore(self.created and self.created.names.value_of_cursor(CURSOR))
            self.data, self.stores_defaults_first = defaults.data, True

    def get(self) -> Steps:
        if self.created is not None:
            return self.created
        with self._lock:
            if self.created is None:
                steps = Steps(self._attempt, self.scopes, self._defaults)
                if self._has_ended_unused:
                    steps.end_handler(None)
                    steps.end_run(None)
                self.created = steps
            return self.created

    @property
    def next_position(self) -> int:
        return 0 if self.created is None else self.created.names.count

    def warn_about_slow_step(self) -> None:
        self.get().warn_about_slow_step()

    def note_return(self) -> None:
        """A handler without calls has found its job unneeded, or has worked without steps."""
        steps = self.created
        if steps is not None and not steps.names.called and not steps.scopes.attempt.messages:
            steps.uncalled.excuse_all()

    def end_if_unused(self) -> bool:
        """Follows the handler's return. Middleware or a thread that calls later finds it over."""
        with self._lock:
            self._has_ended_unused = self.created is None
            return self._has_ended_unused
