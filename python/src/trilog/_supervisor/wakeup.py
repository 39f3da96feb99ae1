"""Lets one task sleep until something has changed, or until a time."""

import asyncio


class Wakeup:
    def __init__(self) -> None:
        self._event = asyncio.Event()
        self._timer: asyncio.TimerHandle | None = None

    def set(self) -> None:
        self._event.set()

    def set_within(self, seconds: float) -> None:
        loop = asyncio.get_running_loop()
        at = loop.time() + seconds
        if self._timer is None or at < self._timer.when():
            self._cancel_timer()
            self._timer = loop.call_at(at, self.set)

    async def wait(self) -> None:
        await self._event.wait()
        self._event.clear()
        self._cancel_timer()

    def _cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
