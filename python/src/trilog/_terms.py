"""Makes the errors of a queue name the queue, because the servers know only topics and groups.

The TypeScript library has the same rules in `queue_terms.ts` and `queue_errors.ts`.
"""

import re

_TERMS = re.compile(
    # A quoted text and the error of a handler come from the user, and stay as they are.
    r'"(?:[^"\\]|\\.)*"|last error was: .*'
    # A flag, a command or a dead-letter topic needs its noun.
    r"|(?<!-)(?<!trilog )(?<!letter )\b(?P<noun>(?:queue or )?(?:work )?[Gg]roup|topic)"
    r" (?P<name>[\w.-]*[\w-])"
    r"|\b(?P<article>the|its|a|an ordered|a debounced) group\b",
    re.DOTALL,
)


def in_queue_terms(kind: str, name: str, message: str, verb: str = "use") -> str:
    """`kind` is `queue`, `subscription` or `event`, and `verb` is what the call does to it."""

    def replace(term: re.Match[str]) -> str:
        if kind == ("subscription" if term["noun"] == "topic" else "event"):
            return term[0]
        if term["article"]:
            return f"{term['article']} {kind}"
        if term["name"] != name:
            return term[0]
        return f"{kind.capitalize() if term['noun'] == 'Group' else kind} {term['name']}"

    action = " ".join((verb, kind, name))
    subject, colon, reason = _TERMS.sub(replace, message).partition(": ")
    if subject == "Cannot get a response from the cluster":
        subject = f"{subject} to {action}"
    elif re.fullmatch(r'Cannot [^"]* [\w.-]+/\d+', subject):
        subject = f"Cannot {action}"
    return subject + colon + reason
