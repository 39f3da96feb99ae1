"""Warns of a schedule whose jobs would fail, which may otherwise show only weeks later."""

import logging

from .._logs import escaped
from ._calls import NO_CALL, Call

log = logging.getLogger("trilog")


def check_schedule(name: str, text: str) -> None:
    """It refuses nothing, because the workers may have another release than this process."""
    if (call := Call.parse(text)) is None:
        warning = "The jobs of schedule %r will fail, because %s. Set it again with such an input"
        return log.warning(warning, name, NO_CALL)
    try:
        call.find_task()
    except Exception as error:  # The import of a module may raise anything.
        warning = "The jobs of schedule %r will fail unless the workers can import their task: %s"
        log.warning(warning, name, escaped(str(error)))
