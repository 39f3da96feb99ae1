"""The leases of one queue, which its polls, renewals and reports share."""

from collections.abc import Callable
from dataclasses import dataclass, field

from .._async_transport import AsyncTransport
from .._definition import Definition
from .._json import dumps
from .._options import Fields
from .identity import Identity

#: Each JSON value takes two characters, and a request may have 50,000 values.
BATCH_CHARACTERS = 90_000
#: The codes with which a server refuses a whole request because of one item.
INVALID_ITEM = ("invalid_argument", "malformed", "message_too_large", "value_too_large")


@dataclass
class Leases:
    queue: Definition
    transport: AsyncTransport
    warn: Callable[[str], None]
    identity: Identity = field(default_factory=Identity)
    #: The jobs from their arrival until the cluster has confirmed their outcomes.
    names: set[str] = field(default_factory=set)
    #: A job of a response that is still arriving.
    arriving: str | None = None
    #: The length of a lease. The first response replaces this cautious value.
    seconds: float = 1.0
    #: The cluster that has granted the leases, or None until it has responded.
    cluster: str | None = None
    #: The jobs that a lost cluster had leased. A restored one may use the same names for others.
    lost_names: set[str] = field(default_factory=set)

    @property
    def renewable(self) -> set[str]:
        return self.names | {self.arriving} if self.arriving else self.names


def size_of(item: Fields) -> int:
    return len(dumps(item, "report the job"))
