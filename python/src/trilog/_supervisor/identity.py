"""The identity with which a worker takes the jobs of one queue. Nothing here does I/O."""

import uuid
from collections.abc import Collection

from .._options import Fields

#: The most jobs that one request can list.
MAX_HELD = 10_000


class Identity:
    """No job may arrive between the making of a list and of its sequence number."""

    def __init__(self) -> None:
        self._id = uuid.uuid4().hex
        self._sequence = 0
        #: The first request whose list would release all forgotten jobs, or None if there are none.
        self._list_from: int | None = None
        self.is_accepted = False
        self.has_left = False

    @property
    def id(self) -> str:
        return self._id

    @property
    def must_list(self) -> bool:
        return self._list_from is not None

    def next_request(self, demand: Fields, held: Collection[str]) -> Fields:
        """Returns the fields of one attempt of `take`. A request for no jobs always lists them."""
        self._sequence += 1
        listed = {"held": list(held)} if self.must_list or demand["max"] == 0 else {}
        return {**demand, "worker": self._id, "sequence": self._sequence, **listed}

    def record_forgotten_jobs(self) -> None:
        """The cluster may have leased jobs to this worker that the worker will never end."""
        self._list_from = self._sequence + 1

    def list_above(self, sequence: int) -> None:
        """A former coordinator could still send jobs in response to the numbers up to this one."""
        self._sequence = max(self._sequence, sequence)
        self.record_forgotten_jobs()

    def record_success(self, request: Fields) -> None:
        self.is_accepted = True
        if "held" in request and request["sequence"] >= (self._list_from or 0):
            self._list_from = None
        if request["sequence"] == self._sequence:
            self.has_left = request["max"] == 0 and not request["held"]
