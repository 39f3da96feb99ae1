"""The Django application: a backend for Django's Tasks API, and the commands of its worker."""

from ._connections import clean_connections
from ._invocation import current_job
from ._keys import keyed_by
from ._queues import task_queue
from ._retries import retry

__all__ = ["clean_connections", "current_job", "keyed_by", "retry", "task_queue"]
