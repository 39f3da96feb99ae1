"""Holds the types of returned dictionaries, and the metrics of idleness, to a real server."""

import json
import operator
from functools import reduce
from typing import Any, Literal, get_args, get_type_hints
from urllib.request import urlopen

import pytest
from processes import HERE, eventually
from typing_extensions import is_typeddict

import trilog
from trilog.testing._idleness import SIGNALS, activities_of
from trilog.testing._metrics import samples_of

SCALARS = {"string": str, "integer": int, "number": float, "boolean": bool, "null": type(None)}


@pytest.fixture(scope="module")
def schemas(server):
    with urlopen(f"http://{server.address}/openapi.json") as response:
        return json.load(response)["components"]["schemas"]


def assert_declares(kind, schema, schemas):
    """Asserts that a `TypedDict` has exactly the keys and types of a schema, at every depth."""
    fields = {key: field for key, field in schema["properties"].items() if key != "status"}
    hints = get_type_hints(kind)
    assert hints.keys() == fields.keys(), kind
    assert kind.__required_keys__ == fields.keys() & schema.get("required", []), kind
    for key, field in fields.items():
        assert hints[key] == type_of(field, hints[key], schemas), (kind, key)


def type_of(schema, hint, schemas):
    """Returns the type for a schema. `hint` supplies the class of a nested dictionary."""
    if "$ref" in schema:
        schema = schemas[schema["$ref"].rpartition("/")[2]]
    if "properties" in schema:
        [kind] = filter(is_typeddict, [hint, *get_args(hint)])
        assert_declares(kind, schema, schemas)
        return kind
    if "anyOf" in schema:
        return reduce(operator.or_, (type_of(one, hint, schemas) for one in schema["anyOf"]))
    if "enum" in schema:
        return Literal[tuple(schema["enum"])]
    if "items" in schema:
        return list[type_of(schema["items"], hint, schemas)]
    if "additionalProperties" in schema:
        return dict[str, type_of(schema["additionalProperties"], hint, schemas)]
    return SCALARS[schema["type"]] if "type" in schema else Any


@pytest.mark.parametrize(
    ("kind", "schema"),
    [
        (trilog.QueueDict, "GetGroupResponse"),
        (trilog.JobDict, "Job"),
        (trilog.TimelineDict, "GetJobTimelineResponse"),
    ],
)
def test_a_type_is_what_the_server_declares(schemas, kind, schema):
    assert_declares(kind, schemas[schema], schemas)


def test_results_are_plain_dictionaries_with_the_keys_of_their_types(client, name):
    queue = client.queue(name)
    job = queue.add("tea", id="a")
    for value, kind in [
        (eventually(queue.list)[0], trilog.JobDict),
        (queue.get(id="a"), trilog.JobDict),
        (queue.describe(), trilog.QueueDict),
        (queue.describe()["settings"], trilog.SettingsDict),
        (job.timeline(), trilog.TimelineDict),
    ]:
        assert type(value) is dict
        assert kind.__required_keys__ <= value.keys() <= get_type_hints(kind).keys()


def test_idleness_depends_only_on_documented_metrics():
    reference = (HERE.parents[1] / "docs/reference/metrics.md").read_text(encoding="utf-8")
    assert [name for name in SIGNALS if f"`{name}`" not in reference] == []


def test_a_group_can_be_idle_at_a_server_without_the_newer_metrics():
    metrics = 'trilog_jobs{group="a",state="dead"} 1\ntrilog_jobs{group="b",state="running"} 1\n'
    summary = {"topics": ["t"], "counts": {"ready": 0, "unscanned": 0}}
    groups = [{**summary, "group": group} for group in "ab"]
    assert activities_of(metrics, groups, metrics) == ["b has 1 running job"]


def test_a_label_may_contain_the_separators_of_the_format():
    text = '# HELP a{\na{x="},=\\"",y="z"} 1.5\nab{x="1"} 2\n'
    assert samples_of(text, {"a"}) == [("a", {"x": '},="', "y": "z"}, 1.5)]
