"""A queue must write the sentences of release 0.9.0, which reworded its errors with a pattern."""

import pickle
import re
from pathlib import Path

import pytest

from trilog import TrilogError, _failures
from trilog._compat import released_sentence
from trilog._errors import sentence_of
from trilog._sentences import Phrase, sentence
from trilog._terms import in_queue_terms

LIB = Path(__file__).parents[2] / "lib"
KINDS = ["queue", "subscription", "event"]

_TERMS = re.compile(
    r'"(?:[^"\\]|\\.)*"|last error was: .*'
    r"|(?<!-)(?<!trilog )(?<!letter )\b(?P<noun>(?:queue or )?(?:work )?[Gg]roup|topic)"
    r" (?P<name>[\w.-]*[\w-])"
    r"|\b(?P<article>the|its|a|an ordered|a debounced) group\b",
    re.DOTALL,
)


def released_terms(kind, name, message, verb):
    def replace(term):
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


def texts_of_servers():
    """Returns each line of the source that names a group or a topic in a string."""
    for folder in ("broker", "client", "coordinator", "gateways/http", "manager", "protocol"):
        for path in (LIB / folder).rglob("*.ts"):
            code = re.sub(r"\$\{[^{}]*\}", "mail", path.read_text(encoding="utf-8"))
            yield from re.findall(r'[`"]([^`"\n]*\b(?:[Gg]roup|topic) [^`"\n]*)[`"]', code)


@pytest.mark.parametrize("kind", KINDS)
def test_the_texts_of_servers_are_worded_as_released(kind):
    texts = [
        *texts_of_servers(),
        "Cannot use mail/0: group mail has no leader",
        "Cannot find job a: Cannot use mail/0: it has no leader",
        'Cannot find job "the group mail": none. Its last error was: the group has no topic mail',
    ]
    assert len(texts) > 100
    messages = [released_sentence(text) for text in texts]
    silence = Phrase("no_response", "Cannot get a response from the cluster")
    messages += [sentence(silence, ": a:1: ", message) for message in messages]
    messages += [sentence("Cannot create it: ", message) for message in messages]
    for message in messages:
        expected = released_terms(kind, "mail", str(message), "try")
        assert in_queue_terms(kind, "mail", message, "try") == expected


def test_an_error_keeps_its_phrases_when_it_is_pickled():
    error = TrilogError("fenced", released_sentence("Cannot do it: group mail is full"))
    assert type(error.args[0]) is str
    copy = pickle.loads(pickle.dumps(error))
    assert in_queue_terms("queue", "mail", sentence_of(copy)) == "Cannot do it: queue mail is full"


def test_the_refusals_of_a_current_server_need_no_pattern(client, name, monkeypatch):
    monkeypatch.setattr(_failures, "released_sentence", sentence)
    queue = client.queue(name)
    queue.add(1)
    for refused in (
        lambda: queue.add("x" * 1_100_000),
        lambda: queue.configure(outcomes="outcomes"),
        lambda: client.queue(f"{name}-steps", steps=True, keep_results=0).add(1),
    ):
        with pytest.raises(TrilogError) as raised:
            refused()
        body = raised.value.response
        assert body["phrases"]
        assert f"queue {name}" in str(raised.value)
        assert not re.search(rf"group|topic {name}|{name}/0", str(raised.value).partition("`")[0])
        for kind in KINDS:
            worded = in_queue_terms(kind, name, _failures.message_of(body, ""), "try")
            assert worded == released_terms(kind, name, body["message"], "try")


def test_a_phrase_is_skipped_if_its_kind_is_unknown_or_a_proxy_has_changed_the_message():
    phrases = [
        {"kind": "group", "start": 2, "text": "crew mail", "name": "mail"},
        {"kind": "later_kind", "start": 12, "text": "is"},
    ]

    def worded(message):
        body = {"message": message, "phrases": phrases}
        return in_queue_terms("queue", "mail", _failures.message_of(body, ""))

    assert worded("😀 crew mail is full") == "😀 queue mail is full"
    assert worded("The crew mail is full") == "The crew mail is full"
