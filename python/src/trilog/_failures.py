"""The body of a failed response has a message, and says where its phrases are."""

from __future__ import annotations

from typing import Any

from ._sentences import Phrase, Sentence, with_phrases


def message_of(body: dict[str, Any], default: str) -> Sentence:
    text = body.get("message", default)
    placed = (
        (one["start"], Phrase(one["kind"], one["text"], one.get("name")))
        for one in body.get("phrases", ())
    )
    return with_phrases(text, placed)
