"""Connects log records with the job whose handler or hook has written them."""

import json
import logging
import sys
from contextvars import ContextVar

from ._attempt import Attempt
from ._attempt_log import without_controls
from ._options import Fields

running_attempt: ContextVar[Attempt | None] = ContextVar("trilog_attempt", default=None)

_NO_JOB: Fields = dict.fromkeys(("job_queue", "job_address", "job_attempt"))


def escaped(text: str) -> str:
    return "".join(one if one.isprintable() else repr(one)[1:-1] for one in text)


def label_of(attempt: Attempt) -> str:
    """The address alone is the same in all subscriptions, and operators search by id."""
    address: str = attempt.job["address"]
    details = [attempt.queue.label] if attempt.queue.event else []
    if (job_id := attempt.job["id"]) is not None:
        details.append(f"id {escaped(json.dumps(job_id, ensure_ascii=False))}")
    return f"{address} ({', '.join(details)})" if details else address


def log_fields_of(attempt: Attempt) -> Fields:
    return {
        # For the member of an enum, the supervisor would have to import the application.
        "job_queue": str.__str__(attempt.queue.name),
        "job_address": attempt.job["address"],
        "job_attempt": attempt.number,
    }


class JobLogFilter(logging.Filter):
    """Gives each record `job_queue`, `job_address` and `job_attempt`, which are None outside a job.

    Add it to a handler of `logging`, because a logger does not filter the records of its children.
    """

    def filter(self, record: logging.LogRecord) -> bool:
        """Adds the attributes, and lets every record pass."""
        attempt = running_attempt.get()
        for name, value in (_NO_JOB if attempt is None else log_fields_of(attempt)).items():
            record.__dict__.setdefault(name, value)
        return True


class JobLogHandler(logging.Handler):
    """Adds each record to the log of the job whose handler or hook has written it.

    It ignores records outside a job, and those of a queue without a history. A thread that a
    handler starts itself needs `contextvars.copy_context().run` to belong to the job.
    """

    def __init__(self, level: int | str = logging.NOTSET) -> None:
        super().__init__(level)
        self.setFormatter(logging.Formatter("%(levelname)s %(name)s: %(message)s"))

    def handle(self, record: logging.LogRecord) -> bool:
        """Filters and emits a record. It takes no common lock, because each attempt has its own."""
        attempt = running_attempt.get()
        if attempt is None or not attempt.log.is_stored or not (passed := self.filter(record)):
            return False
        self.emit(passed if isinstance(passed, logging.LogRecord) else record)
        return True

    def emit(self, record: logging.LogRecord) -> None:
        """Formats the record, and adds it to the log of the running job."""
        try:
            if (attempt := running_attempt.get()) is not None:
                attempt.log.add(self.format(record), attempt.number)
        except Exception:
            self.handleError(record)


def enable_worker_log() -> None:
    """By default, `dictConfig` disables every logger that an earlier import has created."""
    logging.getLogger("trilog").disabled = False


class _StderrFormatter(logging.Formatter):
    """An exception may quote a job's input, whose control characters a terminal would obey."""

    def format(self, record: logging.LogRecord) -> str:
        # `formatException` is not called if another handler has formatted the record first.
        text = super().format(record)
        return "\n".join(map(without_controls, text.split("\n"))) if record.exc_text else text


def log_to_stderr() -> None:
    """This adds no handler if the application has configured logging for more than its jobs."""
    root, handlers = logging.getLogger(), logging.getLogger("trilog").handlers
    if all(isinstance(handler, logging.NullHandler | JobLogHandler) for handler in handlers):
        stderr = logging.StreamHandler()
        stderr.addFilter(_is_not_on_stderr)
        stderr.setFormatter(_StderrFormatter("%(asctime)s %(levelname)s %(message)s"))
        if not root.handlers:
            logging.basicConfig(level=logging.INFO, handlers=[stderr])
        elif all(isinstance(handler, JobLogHandler) for handler in root.handlers):
            root.addHandler(stderr)
            if root.level == logging.WARNING:
                root.setLevel(logging.INFO)
    enable_worker_log()


def _is_not_on_stderr(record: logging.LogRecord) -> bool:
    """A logger below the root may have written the record already, as Django's does with DEBUG."""
    logger = logging.getLogger(record.name)
    while logger.parent is not None:
        for handler in logger.handlers:
            is_stderr = getattr(handler, "stream", None) is sys.stderr
            if is_stderr and record.levelno >= handler.level and handler.filter(record):
                return False
        logger = logger.parent
    return True
