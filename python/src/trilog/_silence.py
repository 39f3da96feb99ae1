"""What a process knows about silent servers, and which request leaves one. It does no I/O.

Threads share this state without a lock, so each field is replaced or changed in a single step.
"""

import math
from collections.abc import Sequence
from typing import Literal

from . import _clock
from ._http import endpoint_of

#: A load balancer is expected to stop using a silent server within this time.
DOUBT_SECONDS = 60
#: For this long after a server's return, its connections may still wait for TCP to resend.
RETURN_SECONDS = 10
_WRITE_ROUTES = ("step", "save", "wait", "version", "restart", "upload")
#: A lease or a registration fences these routes.
_FENCED_ROUTES = frozenset(
    ("renew", "done", "retry", "release", "reject", "producer", "consumer", *_WRITE_ROUTES)
)

Verdict = Literal["heard", "doubtful", "silent"]


def is_protected(method: str, path: str, has_identity: bool) -> bool:
    """Returns whether a late copy of the request has no second effect."""
    is_read = method == "GET" or path == "/jobs/search" or path.endswith(("/download", "/values"))
    is_recognised = has_identity or path.endswith("/log")
    return is_read or is_recognised or path.rpartition("/")[2] in _FENCED_ROUTES


class Silence:
    def __init__(self, urls: Sequence[str]) -> None:
        self.urls = tuple(dict.fromkeys(urls))
        #: The servers that have responded at each URL. A single server has no name.
        self._names: dict[str, frozenset[str]] = {}
        #: The current report of each stream.
        self._reports: list[Sequence[str]] = [(), ()]
        #: The witness of each stream, while it hears all servers.
        self._well_connected: list[str | None] = [None, None]
        #: The time of the first report of each silent server.
        self._reported_at: dict[str, float] = {}
        self._returned_at = -math.inf
        #: How long a doubtful attempt waits. Requests share it, so that all back off together.
        self.patience = 0.0
        #: How long a dial and a first response have last taken at each URL.
        self.greeting_seconds: dict[str, float] = {}

    @property
    def silent(self) -> set[str]:
        return {*self._reports[0], *self._reports[1]}

    def record_name(self, url: str, name: str | None) -> None:
        names = self._names.setdefault(url, frozenset())
        if name is not None and name not in names:
            self._names[url] = names | {name}

    def record_report(self, stream: int, names: Sequence[str], witness: str | None = None) -> None:
        self._reports[stream] = names
        self._well_connected[stream] = None if names else witness
        now, earlier = _clock.monotonic(), self._reported_at
        self._reported_at = {name: earlier.get(name, now) for name in self.silent}

    def record_response(self, seconds: float) -> None:
        """Moves the patience halfway to twice the time of a response."""
        self.patience = self.patience / 2 + seconds

    def record_return(self, seconds_ago: float) -> None:
        self._returned_at = max(self._returned_at, _clock.monotonic() - seconds_ago)

    def withdraw_report(self, stream: int) -> None:
        """Without a stream, nothing would tell of a server's return."""
        self.record_report(stream, ())

    def is_direct(self, url: str) -> bool:
        """Whether the URL has the address that its server advertises."""
        return self._names.get(url) == frozenset([endpoint_of(url).authority])

    def can_be_reported(self, url: str) -> bool:
        is_nameless = self._names.get(url) == frozenset()
        return not is_nameless and (len(self.urls) > 1 or not self.is_direct(url))

    def verdict_on(self, url: str) -> Verdict:
        """A request is doubtful if it may be at a silent server, or just as well at another."""
        now = _clock.monotonic()
        is_recovering = now - self._returned_at < RETURN_SECONDS
        if not (is_recovering or any(self._reports)):
            return "heard"
        silent, server = self.silent, self.server_at(url)
        if (server or endpoint_of(url).authority) in silent:
            return "silent"
        if server is not None or not self.can_be_reported(url):
            return "heard"
        if is_recovering and (len(self.urls) == 1 or url in self._names):
            return "doubtful"
        elsewhere = {self.server_at(one) or endpoint_of(one).authority for one in self.urls}
        ages = [now - self._reported_at.get(name, now) for name in silent - elsewhere]
        is_untried = url not in self._names
        return "doubtful" if ages and (is_untried or min(ages) < DOUBT_SECONDS) else "heard"

    def risk_at(self, url: str) -> int:
        """Ranks a URL as the next for a request. The lowest is the best.

        Both ends of a broken link report each other, and only a third server reaches all leaders.
        """
        if self.verdict_on(url) != "heard":
            return 2
        server = self.server_at(url)
        return 0 if server is not None and server in self._well_connected else 1

    def server_at(self, url: str) -> str | None:
        """A client's only URL may be a load balancer, even if one server has always responded."""
        names = self._names.get(url, frozenset())
        is_fixed = len(names) == 1 and (len(self.urls) > 1 or self.is_direct(url))
        return next(iter(names)) if is_fixed else None

    def dial_seconds(self, url: str) -> float:
        """Returns the time after which another dial would clearly have been faster."""
        times = self.greeting_seconds.copy()
        if len(self.urls) > 1:
            times.pop(url, None)
        return 2 * min(times.values(), default=math.inf)
