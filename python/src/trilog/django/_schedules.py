"""A schedule whose jobs would fail may otherwise show that only weeks later."""

import logging

from .._errors import invalid
from .._logs import escaped
from ._calls import NO_CALL, Call

log = logging.getLogger("trilog")


def check_schedule(name: str, text: str) -> None:
    """An unknown task causes only a warning, because the workers may have another release."""
    if (call := Call.parse(text)) is None:
        raise invalid(f"run the jobs of schedule {name!r}", f"{NO_CALL}. Set it with such an input")
    try:
        call.find_task()
    except Exception as error:  # The import of a module may raise anything.
        warning = "The jobs of schedule %r will fail unless the workers can import their task: %s"
        log.warning(warning, name, escaped(str(error)))
