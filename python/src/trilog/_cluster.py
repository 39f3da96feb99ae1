"""Notices that another cluster has replaced the one that a client has used. It does no I/O.

A client continues only with a cluster that was restored from a backup of its own. A request
never moves there by itself, because its addresses and leases may name other jobs.
"""

import logging
from collections.abc import Collection
from typing import Any

from . import _clock as time
from ._errors import TrilogError

log = logging.getLogger("trilog")

#: A server names its cluster in this header, and refuses a request that names another one.
CLUSTER_HEADER = "trilog-cluster"
#: How long to wait for servers that do not respond at all, because they may be restarting.
_RESTART_SECONDS = 30


class ClusterRestoredError(TrilogError):
    """The failure of a request for the cluster `lost`, which its client has left."""

    def __init__(self, lost: str) -> None:
        reason = (
            "this client has switched to a cluster that was restored from a backup, where an "
            "earlier address may name another job. Look the job up again by its id. For a "
            "producer or a consumer, call register_producer or register_consumer again, and "
            "discard its old id. Repeat any other call"
        )
        super().__init__("wrong_cluster", f"Cannot continue with the earlier cluster: {reason}")
        self.lost = lost


class Response(dict[str, Any]):
    """The fields of a success, and the cluster that has sent it."""

    cluster: str | None = None


def cluster_of(response: dict[str, Any]) -> str | None:
    return response.cluster if isinstance(response, Response) else None


class KnownCluster:
    """The cluster that a client uses."""

    def __init__(self) -> None:
        self.id: str | None = None
        #: The clusters that restored ones have replaced.
        self.lost: frozenset[str] = frozenset()
        #: The servers of another cluster that have responded since this cluster last did.
        self._foreign: frozenset[str] = frozenset()
        self._foreign_since = 0.0
        #: The cluster that one of them has replaced by a restore, and its own.
        self._succession: tuple[str, str] | None = None

    def record_response(self, id: str | None) -> None:
        self.id = self.id or id
        self._foreign = frozenset()
        self._succession = None

    def record_foreign(
        self, url: str, expected: str | None = None, successor: str | None = None
    ) -> None:
        """`successor` is the server's cluster, if that was restored from the `expected` one."""
        if expected is not None and successor is not None:
            if successor == self.id:
                self.lost |= {expected}
            self._succession = expected, successor
        if expected in self.lost:
            return
        if not self._foreign:
            self._foreign_since = time.monotonic()
        self._foreign |= {url}

    def require_present(self, urls: Collection[str], expected: str | None = None) -> None:
        """One foreign server is not enough, because it may have been started without `--join`."""
        foreign, succession = self._foreign, self._succession
        is_overdue = time.monotonic() - self._foreign_since >= _RESTART_SECONDS
        is_replaced = foreign and (foreign >= set(urls) or is_overdue)
        if is_replaced and succession is not None and succession[0] not in self.lost:
            self._follow(*succession)
        if expected is not None and expected in self.lost:
            raise ClusterRestoredError(expected)
        if is_replaced and succession is None:
            reason = (
                f"another cluster now runs at {', '.join(sorted(foreign))}, for example one "
                "restored from a backup. Restart this program to use the new cluster"
            )
            raise TrilogError("wrong_cluster", f"Cannot reach the cluster of this client: {reason}")

    def _follow(self, lost: str, successor: str) -> None:
        self.id, self.lost = successor, self.lost | {lost}
        self.record_response(successor)
        log.warning(
            "The cluster was restored from a backup, and this client continues with it. "
            "What was stored after that backup is lost"
        )
