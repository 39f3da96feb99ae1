"""The errors of a queue name the queue, wherever a server has marked a group or a topic."""

import pickle
import re

import pytest

from trilog import TrilogError, _failures
from trilog._errors import sentence_of
from trilog._sentences import Phrase, sentence
from trilog._terms import in_queue_terms

GROUP = Phrase("group", "group mail", "mail")


@pytest.mark.parametrize(
    ("kind", "expected"),
    [
        ("queue", "Queue mail: queue mail, the queue, queue mail, topic other"),
        ("subscription", "Subscription mail: subscription mail, the subscription, topic mail"),
        ("event", "Group mail: group mail, the group, event mail, topic other"),
    ],
)
def test_each_kind_has_its_own_nouns(kind, expected):
    message = sentence(
        *(Phrase("leading_group", "Group mail", "mail"), ": ", GROUP),
        *(", the ", Phrase("this_group", "group"), ", ", Phrase("topic", "topic mail", "mail")),
        *(", ", Phrase("topic", "topic other", "other")),
    )
    assert in_queue_terms(kind, "mail", message).startswith(expected)


def test_only_the_first_action_of_a_message_becomes_the_action_of_the_call():
    down = sentence(Phrase("partition_action", "Cannot use mail/0"), ": it is down")
    silence = sentence(Phrase("no_response", "Cannot get a response from the cluster"), ": ", down)
    assert in_queue_terms("queue", "mail", down, "try") == "Cannot try queue mail: it is down"
    assert in_queue_terms("queue", "mail", silence, "try") == (
        "Cannot get a response from the cluster to try queue mail: Cannot use mail/0: it is down"
    )


def test_an_error_keeps_its_phrases_when_it_is_pickled():
    error = TrilogError("fenced", sentence("Cannot do it: ", GROUP, " is full"))
    assert type(error.args[0]) is str
    copy = pickle.loads(pickle.dumps(error))
    assert in_queue_terms("queue", "mail", sentence_of(copy)) == "Cannot do it: queue mail is full"


def test_the_refusals_of_a_server_name_the_queue(client, name):
    queue = client.queue(name)
    queue.add(1)
    for refused in (
        lambda: queue.add("x" * 1_100_000),
        lambda: client.queue(f"{name}-steps", keep_results=1, history=True).add(1),
    ):
        with pytest.raises(TrilogError) as raised:
            refused()
        body = raised.value.response
        assert body["phrases"]
        assert f"queue {name}" in str(raised.value)
        assert not re.search(rf"group|topic {name}|{name}/0", str(raised.value).partition("`")[0])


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
