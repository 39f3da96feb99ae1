"""Creates a worker's queue and applies its settings."""

import asyncio

from .._cluster import ClusterRestoredError
from .._errors import TrilogError, sentence_of, set_message
from .._needs import worker_needs
from .._requests import is_outage
from .._sentences import sentence
from .leases import Leases

_RETRY_SECONDS = 1


async def prepare(leases: Leases) -> None:
    """Waits for the cluster, and for an administrator if the user may not create a topic."""
    queue, transport = leases.queue, leases.transport
    reported: set[str] = set()
    while True:
        has_topics = False
        try:
            await transport.run(queue.has_own_group())
            await transport.run(queue.create_topics())
            has_topics = True
            for line in await transport.run(queue.apply_settings()):
                leases.warn(line)
            return
        except ClusterRestoredError:
            continue
        except TrilogError as error:
            needs = worker_needs(queue)
            # An administrator provides the topics and the grants one by one, so a worker that has
            # asked for them goes on waiting.
            is_waiting = not has_topics or needs in reported
            may_not_create = error.code == "not_authorized" and is_waiting
            may_not_create |= queue.lacks_history_topic(error)
            if not may_not_create and not is_outage(error):
                if error.code == "not_authorized":
                    set_message(error, sentence(sentence_of(error), f". {needs}"))
                raise
            # The messages of one outage vary, whereas each missing topic needs its own remedy.
            obstacle = str(error) if may_not_create else "outage"
            if obstacle not in reported:
                awaited = "a topic that it may not create" if may_not_create else "the cluster"
                leases.warn(f"The worker of {queue.label} waits for {awaited}. {error}")
            reported.add(obstacle)
            if may_not_create and needs not in reported:
                leases.warn(needs)
                reported.add(needs)
        await asyncio.sleep(_RETRY_SECONDS)
