"""The body of a request for aiohttp, which can give up what a silent server has not read."""

import asyncio
import contextlib

from aiohttp import Payload
from aiohttp.abc import AbstractStreamWriter


class Body(Payload):
    def __init__(self, data: bytes) -> None:
        super().__init__(data, content_type="application/json")
        self._data = data
        self._size = len(data)
        self._transport: asyncio.Transport | None = None

    def decode(self, encoding: str = "utf-8", errors: str = "strict") -> str:
        return self._data.decode(encoding, errors)

    async def write(self, writer: AbstractStreamWriter) -> None:
        self._transport = getattr(writer, "transport", None)
        await writer.write(self._data)

    def discard_unsent(self) -> None:
        """asyncio keeps the socket of a closed connection until it has sent its whole buffer."""
        # A TLS transport may have dropped its protocol already.
        with contextlib.suppress(AttributeError):
            if self._transport is not None and self._transport.is_closing():
                self._transport.abort()
