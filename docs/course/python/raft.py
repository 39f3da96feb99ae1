"""The skeleton of your Raft implementation.

Fill it in, then run the first scenarios with `trilog grade . --assignment election --unsandboxed`.
The assignments are described in trilog's docs/course/README.md, which also has the rules
for Python.

Use asyncio, `time.monotonic` and `random` as usual. The grader simulates the clock and the random
numbers, so a seed that fails once fails every time. Threads and `time.sleep` cannot work.
"""

from collections.abc import Sequence

from course import Apply, Message, Peer, Persister, ServerState, StartResult


class Raft:
    def __init__(
        self, peers: Sequence[Peer], me: int, persister: Persister, apply: Apply, lease: float
    ) -> None:
        """Create server number `me` out of `len(peers)`.

        `lease` is the number of seconds for which a leader may answer reads locally, counted from
        when it sent a request that a majority has responded to. It is 0, which disables leases,
        in all assignments except that on leases.
        """
        self.peers = peers
        self.me = me
        self.persister = persister
        self.apply = apply
        self.lease = lease
        # Read the persisted state and start your tasks here. The event loop is already running.

    def get_state(self) -> ServerState:
        """Return the current term, and whether this server believes that it is the leader."""
        raise NotImplementedError("get_state is not written yet")

    def start(self, command: str) -> StartResult:
        """Propose a command, and return without waiting for the commit."""
        raise NotImplementedError("start is not written yet")

    async def handle(self, request: Message) -> Message:
        """Return the response to another server's request."""
        raise NotImplementedError("handle is not written yet")

    def snapshot(self, index: int, state: str) -> None:
        """Store the service's state up to and including `index`, and discard the log up to it."""
        raise NotImplementedError("snapshot is not written yet")

    def may_read(self) -> bool:
        """Return whether this server may answer a read right now without contacting the others."""
        raise NotImplementedError("may_read is not written yet")
