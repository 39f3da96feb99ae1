"""Notices that another cluster has replaced the one that a client has used. It does no I/O."""

import time
from collections.abc import Collection

from ._errors import TrilogError

#: A server names its cluster in this header, and refuses a request that names another one.
CLUSTER_HEADER = "trilog-cluster"
#: How long to wait for servers that do not respond at all, because they may be restarting.
_RESTART_SECONDS = 30


class KnownCluster:
    """The cluster that has responded to a client first. Servers of 0.5.0 do not name theirs."""

    def __init__(self) -> None:
        self.id: str | None = None
        #: The servers of another cluster that have responded since this cluster last did.
        self._foreign: frozenset[str] = frozenset()
        self._foreign_since = 0.0

    def record_response(self, id: str | None) -> None:
        self.id = self.id or id
        self._foreign = frozenset()

    def record_foreign(self, url: str) -> None:
        if not self._foreign:
            self._foreign_since = time.monotonic()
        self._foreign |= {url}

    def require_present(self, urls: Collection[str]) -> None:
        """One foreign server is not enough, because it may have been started without `--join`."""
        if not (foreign := self._foreign):
            return
        if foreign >= set(urls) or time.monotonic() - self._foreign_since >= _RESTART_SECONDS:
            reason = (
                f"another cluster now runs at {', '.join(sorted(foreign))}, for example one "
                "restored from a backup. Restart this program to use the new cluster"
            )
            raise TrilogError("wrong_cluster", f"Cannot reach the cluster of this client: {reason}")
