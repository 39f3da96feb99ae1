"""Decides when the attempts of one request leave a server before their timeout."""

from . import _clock, _http
from ._witnesses import Witnesses

#: A doubtful long poll waits only this long, so that a missing response soon means something.
DOUBTFUL_WAIT_SECONDS = 1
#: The least patience with a doubtful attempt.
_DOUBTFUL_RESPONSE_SECONDS = 0.1
#: The patience grows by this factor for each departure so far. A few misses of a load balancer
#: therefore cost little, and a slow server soon gets its time.
_GROWTH = 1.15
_MAX_PATIENCE_SECONDS = 8


class Departures:
    """A healthy server may keep a request for `usual_seconds` longer than a simple one."""

    def __init__(self, witnesses: Witnesses) -> None:
        self._witnesses, self.silence = witnesses, witnesses.silence
        self.count = 0
        self._url, self._began, self._sent_after = "", 0.0, 0.0
        self.patience = _DOUBTFUL_RESPONSE_SECONDS

    def begin(self, url: str) -> None:
        self._url = url
        self._began = self._sent_after = _clock.monotonic()
        self.patience = max(self.patience, self.silence.patience)

    def record_movement(self) -> None:
        """A doubtful attempt is not overdue while its own bytes are moving."""
        self._sent_after = _clock.monotonic()

    def record_response(self, usual_seconds: float) -> None:
        """One slow response, such as that during an election, raises the patience only by half."""
        seconds = max(0, _clock.monotonic() - self._began - usual_seconds)
        self.silence.record_response(min(seconds, self.patience))

    def is_due(self, is_connected: bool, is_protected: bool, usual_seconds: float) -> bool:
        """A request that has been sent leaves only if it is protected against late copies."""
        silence, url, now = self.silence, self._url, _clock.monotonic()
        has_rival = not is_connected and len(silence.urls) > 1
        if not (has_rival or silence.can_be_reported(url)):
            return False
        self._witnesses.summon(url)
        verdict = silence.verdict_on(url)
        if is_connected:
            if not is_protected or verdict == "heard":
                return False
            due_at = self._sent_after + usual_seconds + self.patience
        else:
            self._sent_after = now
            # Without proof of silence, the time for a dial grows until it suffices for a slow link.
            factor = 2.0 ** min(10, max(0, self.count - 1))
            due_at = self._began + max(_http.STALL_SECONDS, silence.dial_seconds(url)) * factor
        if verdict != "silent" and now < due_at:
            return False
        self.patience = min(_MAX_PATIENCE_SECONDS, self.patience * _GROWTH ** min(10, self.count))
        silence.patience = max(silence.patience, self.patience)
        self.count += 1
        return True
