"""Adds jobs inside a database transaction, as rows that a relay moves to their queues."""

from ._adding import add, add_async
from ._relay import Relay
from ._schema import Dialect, schema

__all__ = ["Dialect", "Relay", "add", "add_async", "schema"]
