"""Gives each job the context variables that the application has set before its worker started."""

import contextvars
import copy

#: These describe the thread or the operation that has created the worker, and no job is part of it.
_NOT_INHERITED = (
    # Django keeps its connections to caches in these, and selects the thread of its queries.
    *("asgiref.local", "thread_sensitive_context", "deadlock_context"),
    # Flask-SQLAlchemy has one session for each of these, so jobs would commit each other's changes.
    *("flask.app_ctx", "flask.request_ctx"),
    # This is OpenTelemetry's active span.
    "current_context",
    *("trilog_attempt", "trilog_scope", "trilog_task_job"),
)


class ApplicationContext:
    def __init__(self) -> None:
        self._values = {
            variable: _isolated(value)
            for variable, value in contextvars.copy_context().items()
            if variable.name not in _NOT_INHERITED
        }

    def copy(self) -> contextvars.Context:
        """Returns a context in which a job does not see what other jobs have set."""
        context = contextvars.Context()
        for variable, value in self._values.items():
            context.run(variable.set, _isolated(value))
        return context


def _isolated(value: object) -> object:
    """`decimal` and Sentry change their values in place. An object such as a pool stays shared."""
    if type(value) not in (dict, list, set) and not hasattr(type(value), "__copy__"):
        return value
    try:
        return copy.copy(value)
    except Exception:  # A class may define the method only to forbid copies.
        return value
