"""Finds the name of the first job in a poll's response while the rest is still on its way.

The leases began when the server sent the response, which may take longer than they last. A renewal
of any one job renews all leases of its worker.
"""

import re
from collections.abc import Callable

from .._http import HttpResponse, ResponseReader

_FIRST_JOB = re.compile(rb'\{(?:"status":"success",)?"jobs":\[\{"job":"([ !#-\[\]-~]+)"')
_START_BYTES = 1024


class ArrivalReader(ResponseReader):
    def __init__(self, on_first_job: Callable[[str], None]) -> None:
        super().__init__()
        self._on_first_job = on_first_job
        self._start = b""
        self._is_found = False

    def on_body(self, part: bytes) -> None:
        super().on_body(part)
        self._start += part[: _START_BYTES - len(self._start)]

    def feed(self, data: bytes) -> HttpResponse | None:
        response = super().feed(data)
        if response is None and not self._is_found and (match := _FIRST_JOB.match(self._start)):
            self._is_found = True
            self._on_first_job(match[1].decode())
        return response
