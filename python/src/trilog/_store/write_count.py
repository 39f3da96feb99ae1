"""Gives a write the store's count of writes, by which the store refuses a forgotten repeat."""

import dataclasses

from .._errors import TrilogError
from .._options import Fields
from .._requests import Operation, Request


class WriteCount:
    def __init__(self) -> None:
        #: The count of the last response. A lower one only makes the store refuse a write earlier.
        self._count: int | None = None

    def send(self, write: Request) -> Operation[Fields]:
        while True:
            if (count := self._count) is None:
                self._count = count = int((yield Request("GET", "/store"))["store_writes"])
            fields = {**(write.fields or {}), "store_writes": count}
            try:
                response = yield dataclasses.replace(write, fields=fields)
            except TrilogError as error:
                if error.code != "session_expired":
                    raise
                self._count = None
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
