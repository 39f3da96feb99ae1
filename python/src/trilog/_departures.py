"""Decides when the attempts of one request leave a server before their timeout."""

from . import _clock, _http
from ._witnesses import Witnesses

#: A doubtful long poll waits only this long, so that a missing response soon means something.
DOUBTFUL_WAIT_SECONDS = 1
_DOUBTFUL_RESPONSE_SECONDS = 0.45


class Departures:
    def __init__(self, witnesses: Witnesses) -> None:
        self._witnesses, self.silence = witnesses, witnesses.silence
        self.count = 0
        self._url, self._began = "", 0.0

    def begin(self, url: str) -> None:
        self._url, self._began = url, _clock.monotonic()

    def is_due(self, is_connected: bool, level: float, usual_seconds: float) -> bool:
        """`level` protects the request, and a healthy server may keep it for `usual_seconds`."""
        silence, url = self.silence, self._url
        has_rival = not is_connected and len(silence.urls) > 1
        if not (has_rival or silence.can_be_reported(url)):
            return False
        self._witnesses.summon(url)
        verdict, waited = silence.verdict_on(url), _clock.monotonic() - self._began
        # Without proof of silence, the patience grows until it suffices for a slow server.
        factor = 2.0 ** min(10, max(0, self.count - 1))
        if is_connected:
            if silence.level < level or verdict == "heard":
                return False
            patience = usual_seconds + _DOUBTFUL_RESPONSE_SECONDS * factor
        else:
            patience = max(_http.STALL_SECONDS, silence.dial_seconds(url)) * factor
        is_due = verdict == "silent" or waited >= patience
        self.count += is_due
        return is_due
