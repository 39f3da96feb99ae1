"""This pytest plugin provides the fixtures that LocalStack's SQS tests ask for."""

import contextlib
import functools
import os
import re
import types

import boto3
import pytest
import requests
from botocore.auth import SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.exceptions import ClientError
from stand_ins import poll_condition, short_uid

ENDPOINT = os.environ["AWS_ENDPOINT_URL_SQS"]
REGION = os.environ["AWS_DEFAULT_REGION"]
ACCOUNT = "000000000000"
SESSION = boto3.Session()


def on_server(url):
    """Redirects a path, or the address of Amazon that two tests contain, to the server."""
    url = re.sub(r"^(https://queue\.amazonaws\.com|(?=/))", ENDPOINT, url)
    assert (url + "/").startswith(ENDPOINT + "/"), f"Cannot use {url}: it is not on the server"
    return url


@functools.cache
def clients(region_name=REGION, endpoint_url=ENDPOINT):
    """Returns a client for each dialect. AWS_DATA_PATH leads to the model of the Query dialect."""
    settings = {"region_name": region_name, "endpoint_url": on_server(endpoint_url)}
    return types.SimpleNamespace(
        sqs=SESSION.client("sqs", **settings),
        sqs_query=SESSION.client("sqs-query", **settings),
    )


class PresigningClient:
    def __init__(self, service, region=REGION):
        self.signer = SigV4QueryAuth(SESSION.get_credentials(), service, region)
        self.get = functools.partial(self.request, "GET")
        self.post = functools.partial(self.request, "POST")

    def request(self, method, url, **parts):
        request = AWSRequest(method, on_server(url), **parts)
        self.signer.add_auth(request)
        parts = {name: getattr(request, name) for name in ("data", "params", "headers")}
        return requests.request(method, request.url, timeout=30, **parts)


def constant(value):
    return pytest.fixture(lambda: value)


account_id = constant(ACCOUNT)
region_name = constant(REGION)
aws_client = constant(clients())
aws_client_factory = constant(clients)
aws_http_client_factory = constant(PresigningClient)
sqs = clients().sqs


@pytest.fixture
def cleanups():
    steps = []
    yield steps
    for step in reversed(steps):
        with contextlib.suppress(ClientError):
            step()


@pytest.fixture
def sqs_create_queue(cleanups):
    def create(**parameters):
        parameters.setdefault("QueueName", f"test-queue-{short_uid()}")
        url = sqs.create_queue(**parameters)["QueueUrl"]
        cleanups.append(lambda: sqs.delete_queue(QueueUrl=url))
        return url

    return create


@pytest.fixture
def sqs_queue(sqs_create_queue):
    return sqs_create_queue()


def arn_of(url):
    response = sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["QueueArn"])
    return response["Attributes"]["QueueArn"]


def exists(url):
    try:
        return sqs.get_queue_url(QueueName=url.rpartition("/")[2])["QueueUrl"] == url
    except sqs.exceptions.QueueDoesNotExist:
        return False


def collect(queue_url, expected, timeout, delete=True, sqs_client=sqs, **options):
    messages = []

    def has_enough():
        response = sqs_client.receive_message(
            QueueUrl=queue_url,
            WaitTimeSeconds=options.get("wait_time_seconds", 5),
            MaxNumberOfMessages=options.get("max_number_of_messages", 1),
            AttributeNames=options.get("attribute_names", []),
            MessageAttributeNames=options.get("message_attribute_names", []),
        )
        for message in response.get("Messages", []):
            messages.append(message)
            if delete:
                handle = message["ReceiptHandle"]
                sqs_client.delete_message(QueueUrl=queue_url, ReceiptHandle=handle)
        return len(messages) >= expected

    assert poll_condition(has_enough, timeout), f"{len(messages)} of {expected} messages arrived"
    return messages


sqs_get_queue_arn = constant(arn_of)
sqs_queue_exists = constant(exists)
sqs_collect_messages = constant(collect)
