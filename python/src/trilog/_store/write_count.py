"""Gives a write the store's count of writes, by which the store refuses a forgotten repeat."""

import dataclasses
import math

from .. import _clock
from .._compat import is_unknown_parameter
from .._errors import TrilogError
from .._options import Fields
from .._requests import Operation, Request

#: A client asks again after this time whether its servers, which had no count, have been upgraded.
_RECHECK_SECONDS = 60


class WriteCount:
    def __init__(self) -> None:
        #: The count of the last response. A lower one only makes the store refuse a write earlier.
        self._count: int | None = None
        self._unsupported_at = -math.inf

    def send(self, write: Request) -> Operation[Fields]:
        while True:
            if (count := self._count) is None and (count := (yield from self._read())) is None:
                return (yield write)
            fields = {**(write.fields or {}), "store_writes": count}
            try:
                response = yield dataclasses.replace(write, fields=fields)
            except TrilogError as error:
                is_old_server = is_unknown_parameter(error, "store_writes")
                if error.code != "session_expired" and not is_old_server:
                    raise
                self._count = None
                if is_old_server:
                    self._unsupported_at = _clock.monotonic()
                if error._follows_lost_response:
                    reason = (
                        "its response was lost, and the store could not tell whether the "
                        "repeated request was a duplicate. Read the key to find out"
                    )
                    message = f"Cannot determine the outcome of the write: {reason}"
                    raise TrilogError("outcome_unknown", message) from error
            else:
                self._count = response["store_writes"]
                return response

    def _read(self) -> Operation[int | None]:
        """Returns None if the servers are of a release without the count."""
        if _clock.monotonic() - self._unsupported_at < _RECHECK_SECONDS:
            return None
        try:
            self._count = count = int((yield Request("GET", "/store"))["store_writes"])
        except TrilogError as error:
            if error.code != "no_such_route":
                raise
            self._unsupported_at = _clock.monotonic()
            return None
        return count
