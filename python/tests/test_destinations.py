"""Sends the messages of jobs to queue objects and event objects."""

import pytest
from processes import PATIENCE, eventually

import trilog
from trilog.testing import run_job

OFFLINE = trilog.Client("127.0.0.1:1")
WAYS = [
    lambda job, to, value: job.send(to, value),
    lambda job, to, value: job.step("send", lambda step: step.send(to, value)),
    lambda job, to, value: job.step(
        "pages", lambda _: job.save("page", 1, messages=[trilog.NewMessage(to, value)])
    ),
]


def run(send, to, value):
    orders = OFFLINE.queue("orders", retries=0)
    orders.handler(lambda job: send(job, to, value))
    return run_job(orders, None)


def test_a_job_creates_its_queue_which_gets_text_as_from_add(client, name, work):
    orders, mail, received = client.queue(name), client.queue(f"{name}-mail"), []
    orders.handler(lambda job: [send(job, mail, "42") for send in WAYS])
    mail.handler(lambda job: received.append((job.data, job.headers, job.parent)))
    work(orders)
    orders.add(None).result(PATIENCE)
    work(mail)
    eventually(lambda: len(received) == 3)
    assert received == [("42", {}, None)] * 3


@pytest.mark.parametrize("send", WAYS)
def test_nothing_is_stored_with_an_invalid_input_or_destination(send):
    mail, paid = OFFLINE.queue("mail", input=str), OFFLINE.event("paid", input=str)
    for to in (mail, paid):
        [message] = run(send, to, "42").messages
        assert (message.topic, message.value, message.headers) == (to.name, "42", {})
    for to in (mail, paid, 7):
        ended = run(send, to, [42])
        # The error of a step reaches the handler as a `StepError`.
        error = (
            ended.errors[0]
            if type(ended.errors[0]) is trilog.TrilogError
            else ended.errors[0].__cause__
        )
        assert (ended.steps, ended.messages, error.code) == ({}, [], "invalid_argument")


@pytest.mark.parametrize("send", WAYS)
def test_text_that_a_declared_queue_cannot_read_is_refused(send):
    letters = OFFLINE.queue("letters")
    assert [run(send, "stream", "ann").state, run(send, letters.name, '"ann"').state] == [
        "done"
    ] * 2
    refused = run(send, letters.name, "ann")
    assert (refused.state, refused.messages) == ("dead", [])
    assert "queue letters: its value is not JSON" in str(refused.errors[0])
