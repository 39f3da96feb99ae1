"""Keeps a queue within its concurrency while runs give up their slots and take others."""

from collections.abc import Callable

from .._shared_slots import Wake

#: Each run without a slot keeps its job's record in memory.
MAX_TASKS_WITHOUT_SLOT = 1_000
#: A blocking one also keeps its thread, and perhaps that thread's connection to a database.
MAX_THREADS_WITHOUT_SLOT = 100


class Slots:
    """It knows runs by the names of their jobs. Its owner holds a lock during each call."""

    def __init__(self, concurrency: int, max_vacated: int) -> None:
        self._concurrency, self._max_vacated = concurrency, max_vacated
        self._occupied: set[str] = set()
        self._vacated: set[str] = set()
        self._regaining: dict[str, Wake] = {}

    @property
    def has_room(self) -> bool:
        """A run that is waiting for a slot goes before any new job."""
        return len(self._occupied) + len(self._regaining) < self._concurrency

    @property
    def may_regain(self) -> bool:
        return bool(self._regaining) and len(self._occupied) < self._concurrency

    def is_vacated(self, name: str) -> bool:
        return name in self._vacated

    def occupy(self, name: str) -> None:
        self._occupied.add(name)

    def vacate(self, name: str) -> bool:
        if name not in self._occupied or len(self._vacated) >= self._max_vacated:
            return False
        self._occupied.discard(name)
        self._vacated.add(name)
        return True

    def ask_again(self, name: str, wake: Wake) -> bool:
        """Returns False if the run has a slot, or has asked for one already."""
        if name not in self._vacated or name in self._regaining:
            return False
        self._regaining[name] = wake
        return True

    def free(self, name: str) -> None:
        self._occupied.discard(name)
        self._vacated.discard(name)
        self._regaining.pop(name, None)

    def hand_over(self, take_shared: Callable[[str], bool] | None) -> list[Wake]:
        """Gives the free slots to the runs that have asked, and returns what wakes those."""
        wakes = []
        while self.may_regain:
            name = next(iter(self._regaining))
            if take_shared is not None and not take_shared(name):
                break
            wakes.append(self._regaining.pop(name))
            self._vacated.discard(name)
            self._occupied.add(name)
        return wakes
