"""A sentence is a message that keeps apart the phrases whose words depend on the reader.

An f-string loses the phrases, so a message that includes another is built with `sentence`. The
TypeScript library has the same mechanism in `lib/base/text/sentence.ts`.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal, NamedTuple

PhraseKind = Literal[
    "group", "leading_group", "this_group", "topic", "partition_action", "no_response"
]


class Phrase(NamedTuple):
    kind: PhraseKind
    #: The words for a reader who has none of its own for this kind.
    text: str
    #: The group or the topic that the phrase names.
    name: str | None = None


class Sentence(str):
    parts: tuple[str | Phrase, ...]


def parts_of(message: str | Phrase) -> tuple[str | Phrase, ...]:
    return message.parts if isinstance(message, Sentence) else (message,)


def sentence(*pieces: str | Phrase) -> Sentence:
    """Joins texts, phrases and other sentences."""
    parts = tuple(part for piece in pieces for part in parts_of(piece) if part)
    joined = Sentence("".join(part if isinstance(part, str) else part.text for part in parts))
    joined.parts = parts
    return joined


def with_phrases(text: str, placed: Iterable[tuple[int, Phrase]]) -> Sentence:
    """Takes each phrase with its index, in order, and skips one that the text lacks there."""
    parts: list[str | Phrase] = []
    position = 0
    for start, phrase in placed:
        if start >= position and text.startswith(phrase.text, start):
            parts += (text[position:start], phrase)
            position = start + len(phrase.text)
    return sentence(*parts, text[position:])
