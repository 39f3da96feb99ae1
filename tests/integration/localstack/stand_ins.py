"""This module stands in for the parts of LocalStack that its SQS tests import."""

import base64
import hashlib
import json
import sys
import time
import types
import uuid
from unittest.mock import MagicMock

import pytest


def retry(function, retries=3, sleep=1.0, sleep_before=0, **arguments):
    time.sleep(sleep_before)
    for _ in range(int(retries)):
        try:
            return function(**arguments)
        except Exception:
            time.sleep(sleep)
    return function(**arguments)


def poll_condition(condition, timeout=None, interval=0.5):
    """The timeout counts only the pauses, and not the time that the condition takes."""
    paused = 0
    while not condition():
        paused += interval
        if timeout is not None and paused >= timeout:
            return False
        time.sleep(interval)
    return True


def short_uid():
    return uuid.uuid4().hex[:8]


def base64_of(text):
    return base64.b64encode(text.encode()).decode()


def fields_of_task_handle(handle):
    fields = json.loads(base64.b64decode(handle))
    return fields["taskId"], fields["sourceArn"]


def task_handle_of(task, source):
    return base64_of(json.dumps({"taskId": task, "sourceArn": source}, separators=(",", ":")))


def queue_arn(name, account_id, region_name):
    return f"arn:aws:sqs:{region_name}:{account_id}:{name}"


class Marks:
    """Turns `markers.aws.validated` into pytest's mark `validated`, and so on."""

    def __getattr__(self, name):
        if name in ("aws", "parity", "snapshot"):
            return self
        return getattr(pytest.mark, name.removeprefix("aws_"))


NAMES = {
    "DEFAULT_MAXIMUM_MESSAGE_SIZE": 2**20,
    "MAX_NUMBER_OF_MESSAGES": 10,
    # The recorded snapshots contain queue names that are derived from this value.
    "SQS_UUID_STRING_SEED": "123e4567-e89b-12d3-a456-426614174000",
    "arns": types.SimpleNamespace(sqs_queue_arn=queue_arn),
    # Tests change these settings of LocalStack's server. They have no effect here.
    "config": types.SimpleNamespace(
        SQS_DELAY_PURGE_RETRY=None,
        SQS_DELAY_RECENTLY_DELETED=None,
        SQS_ENABLE_MESSAGE_RETENTION_PERIOD=None,
        SQS_ENDPOINT_STRATEGY=None,
    ),
    "decode_move_task_handle": fields_of_task_handle,
    "encode_move_task_handle": task_handle_of,
    "get_partition": lambda region: "aws",
    # Where a test has two branches, only the one for Amazon has been validated.
    "is_aws_cloud": lambda: True,
    "markers": Marks(),
    "poll_condition": poll_condition,
    "retry": retry,
    "short_uid": short_uid,
    "short_uid_from_seed": lambda seed: hashlib.sha1(seed.encode()).hexdigest()[:8],
    "to_str": lambda value: value.decode() if isinstance(value, bytes) else value,
    "token_generator": base64_of,
}

MODULES = """
    localstack localstack.aws.api.lambda_ localstack.services.sqs.constants
    localstack.services.sqs.models localstack.services.sqs.provider localstack.services.sqs.utils
    localstack.testing.aws.util localstack.testing.config localstack.testing.pytest
    localstack.utils.aws localstack.utils.aws.arns localstack.utils.aws.request_context
    localstack.utils.common localstack.utils.strings localstack.utils.sync localstack.utils.urls
    tests.aws.services.lambda_.functions tests.aws.services.lambda_.test_lambda
"""


def install():
    """Other names become mocks. Only unvalidated tests use them."""
    for name in MODULES.split():
        sys.modules[name] = MagicMock(**NAMES)
