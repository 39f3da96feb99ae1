"""Steps read private state of asyncio, and silently find nothing where a Python has changed it.

On a Python that the package has not been tested with, a starting worker therefore stages each
situation that `branches.py` and `task_groups.py` must recognise.
"""

import asyncio
import contextlib
import logging
import platform
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from .branches import is_in_race, watch_branch, watch_races
from .task_groups import failing_groups

log = logging.getLogger("trilog")

#: The newest CPython on which `unrecognised_situations` is known to be empty.
_NEWEST_TESTED = (3, 15)


def warn_about_unknown_python() -> None:
    if sys.implementation.name == "cpython" and sys.version_info[:2] <= _NEWEST_TESTED:
        return
    if situations := unrecognised_situations():
        log.warning(
            "On %s %s, trilog cannot recognise %s. An async handler with parallel steps or waits "
            "may then be suspended or retried wrongly. Upgrade trilog, or use CPython %d.%d",
            platform.python_implementation(),
            platform.python_version(),
            ", or ".join(situations),
            *_NEWEST_TESTED,
        )


def unrecognised_situations() -> list[str]:
    """The probes run in a thread of their own, because the caller's may have an event loop."""
    with ThreadPoolExecutor(1) as executor:
        return executor.submit(lambda: asyncio.run(_run_probes())).result()


async def _run_probes() -> list[str]:
    probes = {
        "a gather that has failed": _sees_failed_gather,
        "a race that is lost": _sees_lost_race,
        "a task that is being cancelled": _sees_cancellation,
        "a task group that has failed": _sees_failed_group,
    }
    # A probe that raises has failed too.
    outcomes = await asyncio.gather(*(one() for one in probes.values()), return_exceptions=True)
    return [name for name, outcome in zip(probes, outcomes, strict=True) if outcome is not True]


async def _fail() -> None:
    await asyncio.sleep(0)
    raise LookupError


async def _hang(watch: Callable[[], object]) -> None:
    """`asyncio.run` cancels it at the end."""
    watch()
    await asyncio.Event().wait()


async def _sees_failed_gather() -> bool:
    checks: list[Callable[[], bool]] = []
    with contextlib.suppress(LookupError):
        await asyncio.gather(_hang(lambda: checks.append(watch_branch())), _fail())
    return checks[0]()


async def _sees_lost_race() -> bool:
    seen: list[tuple[bool, Callable[[], bool]]] = []
    loser = asyncio.create_task(_hang(lambda: seen.append((is_in_race(), watch_races()))))
    winner = asyncio.create_task(asyncio.sleep(0))
    await asyncio.wait([loser, winner], return_when=asyncio.FIRST_COMPLETED)
    was_in_race, has_lost = seen[0]
    return was_in_race and has_lost()


async def _sees_cancellation() -> bool:
    checks: list[Callable[[], bool]] = []
    task = asyncio.create_task(_hang(lambda: checks.append(watch_races())))
    await asyncio.sleep(0)
    was_cancelled = checks[0]()
    task.cancel()
    return not was_cancelled and checks[0]()


async def _sees_failed_group() -> bool:
    found: list[object] = []

    async def sibling() -> None:
        try:
            await asyncio.Event().wait()
        finally:
            found.extend(failing_groups())

    async def run_group() -> None:
        async with asyncio.TaskGroup() as group:
            group.create_task(sibling())
            group.create_task(_fail())

    await asyncio.gather(run_group(), return_exceptions=True)
    return len(found) == 1
