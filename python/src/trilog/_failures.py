"""The body of a failed response has a message, and says where its phrases are."""

from __future__ import annotations

from typing import Any

from ._compat import released_sentence
from ._sentences import Phrase, Sentence, with_phrases


def message_of(body: dict[str, Any], default: str) -> Sentence:
    """A body without phrases may be that of an earlier server, so its text is searched."""
    text = body.get("message", default)
    if "phrases" not in body:
        return released_sentence(text)
    placed = (
        (one["start"], Phrase(one["kind"], one["text"], one.get("name"))) for one in body["phrases"]
    )
    return with_phrases(text, placed)
