"""Makes the errors of a queue name the queue, because the servers know only topics and groups.

The TypeScript library has the same words in `queue_terms.ts` and `queue_errors.ts`.
"""

from ._sentences import Phrase, Sentence, parts_of, sentence


def in_queue_terms(kind: str, name: str, message: str, verb: str = "use") -> Sentence:
    """`kind` is `queue`, `subscription` or `event`, and `verb` is what the call does to it."""
    label = f"{kind} {name}"
    words: dict[tuple[str, str | None], str] = {}
    if kind != "subscription":
        words["topic", name] = label
    if kind != "event":
        words["group", name] = label
        words["leading_group", name] = f"{kind.capitalize()} {name}"
        words["this_group", None] = kind
    # In the middle of a message, a failed action is a cause, and keeps its words.
    opening = words | {
        ("partition_action", None): f"Cannot {verb} {label}",
        ("no_response", None): f"Cannot get a response from the cluster to {verb} {label}",
    }

    def worded(index: int, part: str | Phrase) -> str | Phrase:
        if isinstance(part, str):
            return part
        return (words if index else opening).get((part.kind, part.name), part)

    return sentence(*(worded(index, part) for index, part in enumerate(parts_of(message))))
