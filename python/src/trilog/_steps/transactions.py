"""Finds the database transaction of Django that encloses a call, without importing Django."""

import sys

HAZARD = (
    "If the job waits or fails, the transaction would roll back the writes of completed steps, "
    "and those steps never run again. Open the transaction inside the step"
)


def open_transaction() -> str | None:
    """Returns the alias of the database. The transactions of a `TestCase` do not count."""
    # Another thread may be importing these modules.
    connections = getattr(sys.modules.get("django.db"), "connections", None)
    settings = getattr(sys.modules.get("django.conf"), "settings", None)
    if connections is None or settings is None or not settings.configured:
        return None
    for connection in connections.all(initialized_only=True):
        blocks = getattr(connection, "atomic_blocks", ())
        if not all(getattr(block, "_from_testcase", False) for block in blocks):
            return str(connection.alias)
    return None
