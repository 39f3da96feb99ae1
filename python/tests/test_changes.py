"""These tests check that a typed value arrives equal, or is refused."""

import enum
import itertools
import json
import random
import uuid
from collections import deque
from dataclasses import dataclass, make_dataclass
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from types import SimpleNamespace
from typing import Annotated, Any, Literal, NamedTuple, NewType, NotRequired, TypeAliasType

import pytest
from processes import fails_with
from pydantic import (
    AliasChoices,
    AliasPath,
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    PlainSerializer,
    RootModel,
    SecretStr,
    create_model,
)
from typing_extensions import TypedDict

import trilog
from trilog import _json
from trilog._worker.outcomes import input_of
from trilog.testing import run_job

_numbers = itertools.count()
Color = enum.Enum("Color", {"RED": "red"})
Level = enum.IntEnum("Level", {"LOW": 1})
UserId = NewType("UserId", int)
Cents = Annotated[int, BeforeValidator(lambda dollars: round(float(dollars) * 100))]
Revealed = Annotated[SecretStr, PlainSerializer(SecretStr.get_secret_value, when_used="json")]


class Point(NamedTuple):
    x: int
    day: date


@dataclass
class Upload:
    file: Path
    keep: timedelta


class Purge(BaseModel):
    dry_run: bool = Field(False, serialization_alias="dryRun")


class Price(BaseModel):
    cents: Cents


class Login(BaseModel):
    token: SecretStr


def queue_of(**options):
    return trilog.Client("127.0.0.1:1").queue(f"changes-{next(_numbers)}", **options)


def sent_through(kind, value, **options):
    """Returns what arrives as an input, as the value of a step, and as a result."""
    queue, seen = queue_of(input=kind, output=kind, **options), []

    @queue.handler
    def copy(job):
        seen.extend([job.data, job.step("copy", lambda _: value, output=kind)])
        return value

    run = run_job(queue, value)
    assert run.errors == []
    # The run ends with a replay.
    return [*seen[:2], run.result]


@pytest.mark.parametrize(
    ("kind", "value"),
    [
        (dict[uuid.UUID, int], {uuid.UUID(int=7): 1}),
        (dict[date, list[dict[Decimal, int]]], {date(2030, 5, 17): [{Decimal("1.10"): 1}]}),
        (dict[datetime, int], {datetime(2030, 5, 17, tzinfo=UTC): 1}),
        (dict[Color, int], {Color.RED: 1}),
        (dict[Level, int], {Level.LOW: 1}),
        (dict[UserId, int], {907: 1, 15: 2}),
        (dict[float, bool], {1.5: True}),
        (dict[bool | None, int], {True: 1, None: 2}),
        (dict[Literal[1, "a"], int], {1: 1, "a": 2}),
        (Literal[Color.RED], Color.RED),
        (TypeAliasType("Days", list[date]), [date(2030, 5, 17)]),
        (Annotated[Purge, ["not hashable"]], Purge(dry_run=True)),
        (list[None], [None]),
        (Point, Point(1, date(2030, 5, 17))),
        (Upload, Upload(Path("a/b.txt"), timedelta(days=1, microseconds=1))),
        (deque[int], deque([1, 2])),
        (bytes, b"text"),
        (RootModel[list[Purge]], RootModel[list[Purge]]([Purge(dry_run=True)])),
        (Price | Purge, Purge(dry_run=True)),
    ],
)
def test_a_declared_type_arrives_equal(kind, value):
    assert repr(sent_through(kind, value, strict_values=True)) == repr([value] * 3)


def generated_model(rng, depth=0):
    """Returns a model, a value of it, and whether the value cannot arrive unchanged."""
    fields, given, is_lossy = {}, {}, False
    for name in ("first", "second", "third")[: rng.randint(1, 3)]:
        kind, value = int, rng.randint(1, 9)
        if depth < 2 and rng.random() < 0.4:
            model, inner, is_inner_lossy = generated_model(rng, depth + 1)
            is_lossy |= is_inner_lossy
            kind, value = rng.choice(
                [
                    (model, inner),
                    (list[model], [inner]),
                    (dict[int, model], {7: inner}),
                    (tuple[int, model], (1, inner)),
                    (Annotated[model | None, "note"], inner),
                ]
            )
        elif rng.random() < 0.05:
            kind, is_lossy = Cents, True
        alias = f"{name}In"
        choices = [None, alias, AliasChoices(alias, f"{name}Old"), AliasPath(alias, 1, "deep")]
        read, is_excluded = rng.choice(choices), rng.random() < 0.05
        is_lossy |= is_excluded
        written = rng.choice([None, f"{name}Out", alias])
        field = Field(None, validation_alias=read, serialization_alias=written, exclude=is_excluded)
        fields[name] = (kind, field)
        given[alias if read else name] = [0, {"deep": value}] if read is choices[3] else value
    config = ConfigDict(extra=rng.choice(["ignore", "forbid"]), populate_by_name=rng.random() < 0.3)
    model = create_model(f"Model{next(_numbers)}", __config__=config, **fields)
    return model, model(**given), is_lossy


def test_a_generated_model_arrives_equal_or_is_refused(caplog):
    lossy = 0
    for seed in range(150):
        model, value, is_lossy = generated_model(random.Random(seed))
        if is_lossy:
            lossy += 1
            with fails_with("invalid_argument", r"the value\.\w+.* would arrive"):
                sent_through(model, value)
            assert sent_through(model, value, strict_values=False) != [value] * 3, seed
        else:
            assert sent_through(model, value) == [value] * 3, seed
    assert 10 < lossy < 75
    assert caplog.messages == []


def test_the_json_of_a_model_keeps_its_serialization_aliases():
    child = queue_of(input=Purge).child(Purge(dry_run=True))
    assert json.loads(child._message["text"]) == {"dryRun": True}
    assert _json.convert(Purge, {"dry_run": True, "dryRun": False}, "read").dry_run


def test_a_refusal_names_the_field_without_its_content():
    queue = queue_of(input=list[Price])
    queue.child([{"cents": "9.99"}])
    with pytest.raises(
        trilog.TrilogError, match=r"value\[1\].cents would arrive changed"
    ) as raised:
        queue.child([Price(cents=0), Price(cents="9.99")])
    assert "999" not in str(raised.value).replace(queue.name, "")


@pytest.mark.parametrize(
    "declare",
    [
        lambda name: make_dataclass(name, [("id", int)])(1),
        lambda name: create_model(name, id=(int, ...))(id=1),
        lambda name: NamedTuple(name, [("id", int)])(1),
        lambda name: enum.IntEnum(name, {"ONE": 1})(1),
    ],
)
def test_a_value_is_refused_if_a_union_yields_another_class(declare):
    created, deleted = declare("Created"), declare("Deleted")
    kind = list[type(created) | type(deleted)]
    assert sent_through(kind, [created]) == [[created]] * 3
    with fails_with("invalid_argument", r"value\[0\] would arrive as Created instead of Deleted"):
        sent_through(kind, [deleted])
    arrived = sent_through(kind, [deleted], strict_values=False)
    assert {type(one) for [one] in arrived} == {type(created)}


def test_a_declared_input_does_not_restrict_the_steps_without_a_type():
    queue = queue_of(input=int)
    queue.handler(lambda job: job.step("pair", lambda _: (1, 2)))
    assert run_job(queue, 1).result == [1, 2]


@dataclass
class Line:
    count: Annotated[int, Field(gt=0)]
    cents: Cents | None = None
    remark: Annotated[str, "note"] = ""


class Charge(TypedDict):
    kind: Literal["charge"]
    cents: Annotated[int, Field(gt=0)]


class Refund(TypedDict):
    kind: Literal["refund"]
    cents: Annotated[int, Field(lt=0)]


class Cart(TypedDict):
    lines: dict[str, tuple[int, Line]]
    codes: NotRequired[list[Annotated[str, Field(max_length=2)]]]


@pytest.mark.parametrize("is_strict", [False, True])
@pytest.mark.parametrize(
    ("kind", "value", "paths"),
    [
        (Cart, {"lines": {"a": (1, Line(1))}, "codes": ["ab"]}, []),
        (Charge | Refund, {"kind": "refund", "cents": -1}, []),
        (Charge | Refund, {"kind": "refund", "cents": 1}, ["value.cents"]),
        (Charge | dict, {"kind": "charge", "cents": -1}, []),
        (Line, Line(0), ["value.count"]),
        (list[Upload | Line], [Line(1), Line(1, cents=5)], ["value[1].cents"]),
        (Cart, {"lines": {"a": (1, Line(-1))}}, ["value.lines['a'][1].count"]),
        (Cart, {"lines": {}, "codes": ["abc"]}, ["value.codes"]),
    ],
)
def test_an_ignored_constraint_causes_one_warning(kind, value, paths, is_strict, caplog):
    assert sent_through(kind, value, strict_values=is_strict) == [value] * 3
    assert [one.split(" does not meet")[0].split()[-1] for one in caplog.messages] == paths


@pytest.mark.parametrize("kind", [list[Login], None])
def test_a_secret_is_refused_as_an_input(kind):
    with fails_with("invalid_argument", r"value\[0\]\.token is a secret"):
        queue_of(input=kind).child([Login(token="s3cret")])


def test_a_secret_in_a_result_is_not_stored_and_a_revealed_one_arrives():
    queue = queue_of()
    queue.handler(lambda _: Login(token="s3cret"))
    run = run_job(queue, None)
    assert (run.state, run.result) == ("done", None)
    assert "value.token is a secret" in str(run.errors[0])
    model = create_model("Open", token=(Revealed, ...))
    assert sent_through(model, model(token="s3cret")) == [model(token="s3cret")] * 3


@pytest.mark.parametrize(
    ("value", "reason"),
    [
        ({"a": {1: 2}}, r"value\['a'\] would arrive with strings as its keys"),
        ([(1, 2)], r"value\[0\] would arrive as list instead of tuple"),
        (Decimal(1), "as str instead of Decimal"),
        (Purge(), "as dict instead of Purge"),
    ],
)
def test_a_strict_queue_refuses_what_needs_a_declared_type(value, reason):
    queue = queue_of(strict_values=True)
    with fails_with("invalid_argument", reason):
        queue.child(value)
    queue.handler(lambda job: job.step("rows", lambda _: job.save("cursor", value)))
    assert run_job(queue, None).state == "dead"


def test_what_only_pydantic_writes_is_refused_if_it_would_change_or_without_pydantic(monkeypatch):
    with fails_with("invalid_argument", "as str instead of bytes"):
        queue_of(input=dict[str, Any]).child({"a": b"text"})
    monkeypatch.setattr(_json, "has_pydantic", lambda: False)
    with fails_with("invalid_argument", "timedelta is not JSON"):
        queue_of(input=timedelta).child(timedelta(1))
    assert sent_through(Annotated[date, "note"], date(2030, 5, 17))[0] == date(2030, 5, 17)


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize("refused", [None, "1", [1, "two"]])
def test_a_step_whose_value_has_another_type_runs_again(is_async, refused):
    queue, answers = queue_of(), [refused, [1, 2]]

    def ask(step):
        step.send("answers", len(answers))
        return answers.pop(0)

    def run(job):
        return job.step("ask", ask, output=list[int])

    async def run_async(job):
        return await run(job)

    queue.handler(run_async if is_async else run)
    ran = run_job(queue, None)
    assert (ran.result, [one.value for one in ran.messages]) == ([1, 2], [1])
    assert [error.code for error in ran.errors] == ["invalid_argument"]


def test_a_field_type_that_is_not_imported_is_named_and_makes_no_input_invalid():
    order = make_dataclass("Order", [("price", "Money")])
    queue = queue_of(input=order)
    with fails_with("invalid_argument", "Order: name 'Money' is not defined. Import"):
        queue.child(order(1))
    attempt = SimpleNamespace(job={"message": '{"price":1}'}, queue=queue._definition)
    with fails_with("invalid_argument", "outside TYPE_CHECKING"):
        input_of(attempt)


def test_a_rate_has_no_room_for_an_unknown_field():
    with fails_with("invalid_argument", "not a trilog.Rate"):
        queue_of(rate={"limit": 10, "period": 1, "key": "tenant"})
    with pytest.raises(TypeError, match="key"):
        trilog.Rate(10, 1, key="tenant")
