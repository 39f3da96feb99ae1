"""This pytest plugin compares responses with those that LocalStack recorded from Amazon."""

import re
import types

import pytest
from localstack_snapshot.snapshots import SnapshotAssertionError, SnapshotSession
from localstack_snapshot.snapshots.transformer import (
    JsonpathTransformer,
    KeyValueBasedTransformer,
    RegexTransformer,
    ResponseMetaDataTransformer,
)
from sqs_fixtures import ACCOUNT, REGION

UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.I)
ARN = re.compile(r"arn:aws[\w-]*:[\w.-]*:[^:]*:(?:\d{12})?:(?:.*[:/])?([^<].*)")


def placeholder(name, is_wanted, **options):
    def select(key, value):
        return value if value and is_wanted(key, value) else None

    return KeyValueBasedTransformer(select, name, **options)


def resource_of(_, value):
    match = isinstance(value, str) and ARN.match(value)
    return match[1] if match else None


def sqs_placeholders():
    def member(name, key):
        return placeholder(name, lambda found, _: found == key)

    return [
        member("receipt-handle", "ReceiptHandle"),
        member("task-handle", "TaskHandle"),
        # The sender's id consists of zeros, and would be found inside a sequence number.
        member("sequence-number", "SequenceNumber"),
        member("sender-id", "SenderId"),
        JsonpathTransformer("$..MessageAttributes.RequestID.StringValue", "request-id"),
        KeyValueBasedTransformer(resource_of, "resource"),
    ]


def common_placeholders():
    return [
        RegexTransformer(ACCOUNT, "1" * 12),
        RegexTransformer(REGION, "<region>"),
        RegexTransformer("arn:aws:", "arn:<partition>:"),
        ResponseMetaDataTransformer(),
        placeholder("uuid", lambda key, value: key.lower()[-2:] == "id" and UUID.match(str(value))),
        placeholder(
            "timestamp", lambda key, _: "timestamp" in key.lower(), replace_reference=False
        ),
    ]


@pytest.fixture
def snapshot(request):
    session = SnapshotSession(
        base_file_path=str(request.path.with_suffix("")),
        scope_key=request.node.nodeid,
        update=False,
        verify=True,
    )
    session.transform = types.SimpleNamespace(sqs_api=sqs_placeholders, regex=RegexTransformer)
    session.add_transformer(common_placeholders(), priority=2)
    return session


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    """Everything is compared, even the fields that LocalStack exempts for its own server."""
    yield
    try:
        item.funcargs["snapshot"]._assert_all()
    except SnapshotAssertionError as error:
        differences = [f"{result.key}: {result!r}" for result in error.result if not result]
        pytest.fail("\n".join(differences), pytrace=False)
