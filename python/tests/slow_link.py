"""A link of limited speed to a server, which needs neither root nor a network namespace."""

import contextlib
import math
import socket
import threading
import time

_PIECE_BYTES = 4_096


class SlowLink(contextlib.ExitStack):
    """Its small buffer acknowledges bytes only as they pass. With `is_proxy`, it takes all at once.

    `up` and `down` are bytes per second, and may be changed at any time.
    """

    def __init__(self, server_address, *, is_proxy=False):
        super().__init__()
        self.up = self.down = math.inf
        #: The bytes that have left for the server. While `is_mute`, none returns.
        self.sent, self.is_mute = 0, False
        self._port, self._is_proxy = int(server_address.rpartition(":")[2]), is_proxy
        self._listener = self.enter_context(socket.socket())
        if not is_proxy:
            self._listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2 * _PIECE_BYTES)
        self._listener.bind(("127.0.0.1", 0))
        self._listener.listen()
        self.callback(_shut, self._listener)
        self.address = f"127.0.0.1:{self._listener.getsockname()[1]}"
        _start(self._accept)

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                near = self.enter_context(self._listener.accept()[0])
                far = self.enter_context(socket.create_connection(("127.0.0.1", self._port)))
                self.callback(_shut, near, far)
                _start(self._forward, near, far, True)
                _start(self._forward, far, near, False)

    def _forward(self, source, target, is_up):
        with contextlib.suppress(OSError):
            while data := self._read(source, is_up):
                for at in range(0, len(data), _PIECE_BYTES):
                    piece = data[at : at + _PIECE_BYTES]
                    time.sleep(len(piece) / (self.up if is_up else self.down))
                    self.sent += len(piece) if is_up else 0
                    if is_up or not self.is_mute:
                        target.sendall(piece)
        _shut(source, target)

    def _read(self, source, is_up):
        data = source.recv(_PIECE_BYTES)
        if is_up and self._is_proxy:
            source.settimeout(0.1)
            with contextlib.suppress(TimeoutError):
                while more := source.recv(1 << 20):
                    data += more
            source.settimeout(None)
        return data


def _shut(*connections):
    for connection in connections:
        with contextlib.suppress(OSError):
            connection.shutdown(socket.SHUT_RDWR)


def _start(target, *arguments):
    threading.Thread(target=target, args=arguments, daemon=True).start()
