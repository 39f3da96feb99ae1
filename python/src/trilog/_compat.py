"""Reads what earlier servers say only in text: the phrases of a message, and some refusals."""

import re

from ._sentences import Phrase, PhraseKind, Sentence, with_phrases

#: A pattern's group is the name in its phrase. Of two matches that overlap, the earlier row wins.
_PHRASES: tuple[tuple[PhraseKind | None, str], ...] = (
    # A quoted text and the error of a handler come from the user, and are fixed text.
    (None, r'(?s)"(?:[^"\\]|\\.)*"|last error was: .*'),
    ("partition_action", r'^Cannot (?:(?!: )[^"])* [\w.-]+/\d+(?=: |\Z)'),
    (
        "this_group",
        r"(?:(?<=\bthe )|(?<=\bits )|(?<=\ba )|(?<=\ban ordered )|(?<=\ba debounced ))group\b",
    ),
    # The noun in a flag, in a command or in "dead-letter topic" is fixed text.
    ("group", r"(?<!-)(?<!trilog )(?<!letter )\b(?:queue or )?(?:work )?group ([\w.-]*[\w-])"),
    ("leading_group", r"\bGroup ([\w.-]*[\w-])"),
    ("topic", r"(?<!-)(?<!trilog )(?<!letter )\btopic ([\w.-]*[\w-])"),
)


def released_sentence(text: str) -> Sentence:
    """Finds the phrases of a message, which servers up to release 0.9.0 do not send."""
    taken: list[tuple[int, int]] = []
    placed: list[tuple[int, Phrase]] = []
    for kind, pattern in _PHRASES:
        for match in re.finditer(pattern, text):
            if all(end <= match.start() or match.end() <= start for start, end in taken):
                taken.append(match.span())
                if kind:
                    placed.append((match.start(), Phrase(kind, match[0], *match.groups())))
    return with_phrases(text, sorted(placed))
