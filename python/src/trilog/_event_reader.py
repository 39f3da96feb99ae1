"""Reads a response that may be a stream of server-sent events. It does no I/O."""

from collections.abc import Callable

from ._http import HttpResponse, ResponseReader

_MAX_LINE_BYTES = 1 << 20


class EventReader(ResponseReader):
    """Passes each event's data and the server's name to `on_event`, which may raise `OSError`."""

    def __init__(self, on_event: Callable[[bytes, str], None], idle_seconds: float) -> None:
        super().__init__()
        self._on_event, self._seconds_between_events = on_event, idle_seconds

    def feed(self, data: bytes) -> HttpResponse | None:
        response = super().feed(data)
        if self._status == 200 and (server := self._text(b"trilog-server")):
            *lines, rest = b"".join(self._parts).split(b"\n")
            if len(rest) > _MAX_LINE_BYTES:
                raise OSError("an event of the response is too long")
            self._parts = [rest]
            for line in lines:
                if line.startswith(b"data:"):
                    self.idle_seconds = self._seconds_between_events
                    self._on_event(line.removeprefix(b"data:"), server)
        return response
