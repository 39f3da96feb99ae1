"""A supervisor's end of the connection to one handler process. It never blocks."""

import asyncio
import socket
from collections.abc import Callable

from .._worker.protocol import READ_BYTES, Decoder, FromHandlers, FromSupervisor, encode


class Link:
    """When the other end has closed, it passes on the message `closed`."""

    def __init__(
        self, connection: socket.socket, on_message: Callable[[FromHandlers], None]
    ) -> None:
        self._connection = connection
        self._on_message = on_message
        self._decoder: Decoder[FromHandlers] = Decoder()
        self._unsent = bytearray()
        self._is_reading = True
        self._is_open = True
        self._loop = asyncio.get_running_loop()
        connection.setblocking(False)
        self._loop.add_reader(connection, self.read)

    @property
    def has_unsent(self) -> bool:
        return bool(self._unsent)

    def read(self) -> None:
        """Passes on every message that the process has written by now."""
        while self._is_reading:
            try:
                data = self._connection.recv(READ_BYTES)
            except BlockingIOError:
                return
            except ConnectionError:  # The process has ended without reading all messages.
                data = b""
            if not data:
                self._stop_reading()
                return self._on_message(("closed",))
            for message in self._decoder.feed(data):
                self._on_message(message)
            if len(data) < READ_BYTES:
                return

    def send(self, message: FromSupervisor) -> None:
        if not self._is_open:
            return
        is_waiting = self.has_unsent
        self._unsent += encode(message)
        if not is_waiting:
            self._write()
            if self.has_unsent:
                self._loop.add_writer(self._connection, self._write_rest)

    def close(self) -> None:
        self._stop_reading()
        self._loop.remove_writer(self._connection)
        self._is_open = False
        self._unsent.clear()
        self._connection.close()

    def _stop_reading(self) -> None:
        self._is_reading = False
        self._loop.remove_reader(self._connection)

    def _write(self) -> None:
        try:
            del self._unsent[: self._connection.send(self._unsent)]
        except BlockingIOError:
            pass
        except ConnectionError:
            self._unsent.clear()

    def _write_rest(self) -> None:
        self._write()
        if not self.has_unsent:
            self._loop.remove_writer(self._connection)
