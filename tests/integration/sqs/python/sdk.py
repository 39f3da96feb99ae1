"""This program uses standard, FIFO and dead-letter queues with boto3 at its defaults."""

import json

import boto3

BODY = 'Grüße <&> "日本" 🙂\r\n'
sqs = boto3.resource("sqs")


def receive(queue, seconds=20):
    return queue.receive_messages(
        WaitTimeSeconds=seconds,
        MaxNumberOfMessages=10,
        AttributeNames=["All"],
        MessageAttributeNames=["All"],
    )


def use_standard_queue():
    dead = sqs.create_queue(QueueName="dead")
    policy = {"deadLetterTargetArn": dead.attributes["QueueArn"], "maxReceiveCount": 2}
    queue = sqs.create_queue(QueueName="mail", Attributes={"RedrivePolicy": json.dumps(policy)})
    attributes = {"binary": {"DataType": "Binary", "BinaryValue": b"\x00\xff"}}
    sent = queue.send_message(MessageBody=BODY, MessageAttributes=attributes)
    for count in "12":
        [message] = receive(queue)
        assert message.attributes["ApproximateReceiveCount"] == count, message.attributes
        message.change_visibility(VisibilityTimeout=0)
    assert receive(queue, 1) == []
    [message] = receive(dead)
    received = (message.message_id, message.body, message.message_attributes)
    assert received == (sent["MessageId"], BODY, attributes), received
    message.delete()
    queue.delete()
    try:
        raise AssertionError(sqs.get_queue_by_name(QueueName="mail"))
    except sqs.meta.client.exceptions.QueueDoesNotExist:
        pass


def use_fifo_queue():
    attributes = {"FifoQueue": "true", "ContentBasedDeduplication": "true"}
    queue = sqs.create_queue(QueueName="mail.fifo", Attributes=attributes)
    queue.send_messages(
        Entries=[
            {"Id": str(index), "MessageBody": body, "MessageGroupId": "g"}
            for index, body in enumerate("abac")
        ]
    )
    bodies = ""
    while len(bodies) < 3:
        messages = receive(queue)
        bodies += "".join(message.body for message in messages)
        handles = [{"Id": m.message_id, "ReceiptHandle": m.receipt_handle} for m in messages]
        assert len(queue.delete_messages(Entries=handles)["Successful"]) == len(messages)
    assert bodies == "abc", bodies


use_standard_queue()
use_fifo_queue()
