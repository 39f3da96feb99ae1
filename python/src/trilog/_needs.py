"""Lists every topic and permission that a worker needs, because a server names only the first.

The TypeScript library has the same list in `worker_needs.ts`.
"""

from ._definition import Definition
from ._options import Fields
from ._shell_words import argument_word

_STEP_PERMISSIONS_PAGE = "docs/jobs/steps.md#permissions"


def worker_needs(queue: Definition) -> str:
    settings = queue.settings
    named = (settings.get("dead_letters"), settings.get("outcomes"))
    outputs: dict[str, list[str]] = {topic: [] for topic in named if topic}
    if (history := queue.history) is not None:
        topic = history.get("topic", f"{queue.name}.history")
        topics = (topic, history.get("log_topic", f"{topic}.logs"))
        outputs |= {one: _retention_flags(history) for one in topics if one}
    partitions = [f"--partitions {queue.partitions}"] if (queue.partitions or 1) > 1 else []
    created = {queue.topic: ["--until-done", *partitions], **outputs}
    commands = [
        *(_creation(one, flags) for one, flags in created.items()),
        f"trilog grant USER consume {argument_word(queue.topic)}",
        *(f"trilog grant USER produce {argument_word(one)}" for one in outputs),
    ]
    return (
        "An administrator provides all that this worker needs with these commands, some of which "
        f"may have been run already: `{'; '.join(commands)}`. Messages and children need more "
        f"(see {_STEP_PERMISSIONS_PAGE})"
    )


def _creation(topic: str, flags: list[str]) -> str:
    """The flags come first, because none may follow a name that starts with a dash."""
    return " ".join(["trilog topic create", *flags, argument_word(topic)])


def _retention_flags(history: Fields) -> list[str]:
    seconds = history.get("keep_seconds")
    time = f"{seconds:.3f}".rstrip("0").rstrip(".") + "s" if seconds else "7d"
    return [f"--retention-time {time}", f"--retention-bytes {history.get('keep_bytes') or '1GiB'}"]
