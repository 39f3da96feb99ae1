"""These tests check the conversion of values and options, without a server."""

import enum
import json
import pickle
import traceback
from dataclasses import dataclass, field
from datetime import UTC, datetime
from decimal import Decimal
from typing import Annotated, Generic, Literal, NotRequired, Required, TypeVar

import pydantic
import pytest
from processes import fails_with
from typing_extensions import TypedDict

import trilog
from trilog._json import as_json, convert, dumps


class Size(enum.Enum):
    SMALL = "small"


class Buyer(pydantic.BaseModel, strict=True):
    name: str = pydantic.Field(alias="fullName")
    born: datetime


@dataclass
class Item:
    size: Size
    price: Decimal
    weight: float = 1.0


@dataclass
class Order:
    items: list[Item]
    buyer: Buyer | None = None
    speed: Literal["slow", "fast"] = "slow"
    shelves: dict[int, tuple[str, int]] = field(default_factory=dict)


def test_nested_dataclasses_and_models_survive_json():
    buyer = Buyer(fullName="Ann", born=datetime(2000, 1, 2, tzinfo=UTC))
    order = Order([Item(Size.SMALL, Decimal("1.10"))], buyer, "fast", {1: ("a", 2)})
    assert convert(Order, as_json(order, "send"), "read") == order


def test_a_union_chooses_the_record_that_drops_no_field():
    @dataclass
    class Mail:
        to: str

    @dataclass
    class Invoice(Mail):
        file: str

    class Name(pydantic.BaseModel):
        name: str = pydantic.Field(alias="fullName")

    buyer = Buyer(fullName="Ann", born=datetime(2000, 1, 2))
    for value in (Mail("ann"), Invoice("ann", "1.pdf"), Name(fullName="Ann"), buyer):
        assert convert(Mail | Invoice | Name | Buyer, as_json(value, "send"), "read") == value


def test_the_qualifiers_of_a_typed_dict_count_in_postponed_annotations():
    class Optional(TypedDict):
        note: "NotRequired[str]"

    class Mandatory(TypedDict, total=False):
        note: "Required[str]"

    assert convert(Optional, {}, "read") == {}
    with fails_with("invalid_argument", "no field note"):
        convert(Mandatory, {}, "read")


def test_the_arguments_of_generic_records_are_converted():
    T, U = TypeVar("T"), TypeVar("U")

    @dataclass
    class Page(Generic[T]):
        items: list[T]
        first: T | None

    @dataclass
    class Labelled(Page[U], Generic[T, U]):
        label: T

    class Sizes(Labelled[Decimal, Size]):
        pass

    class Response(TypedDict, Generic[T]):
        page: Page[T]

    small = Size.SMALL
    for kind, value in [
        (Page[Item], Page([Item(small, Decimal(1))], None)),
        (Sizes, Sizes([small], small, Decimal(2))),
        (Response[Size], {"page": Page([], small)}),
        (Page, Page([1], "a")),
    ]:
        assert convert(kind, as_json(value, "send"), "read") == value
    with fails_with("invalid_argument", r"items\[0\] is of type str"):
        convert(Page[int], {"items": ["a"], "first": None}, "read")


def test_an_integer_beyond_all_floats_is_refused_clearly():
    assert as_json([10**308, "9" * 400], "send") == [10**308, "9" * 400]
    with fails_with("invalid_argument", "integer beyond 1.8e308"):
        as_json({"n": -(10**400)}, "send")
    with fails_with("invalid_argument", "too large for a float"):
        convert(float, 10**400, "read")


def test_a_value_has_at_most_100_levels():
    deepest = json.loads('[{"a":' * 50 + "1" + "}]" * 50)
    assert as_json([*deepest, []], "send") == [*deepest, []]
    with fails_with("invalid_argument", "more than 100 levels"):
        as_json([deepest], "send")


def test_values_from_javascript_are_accepted():
    item = convert(Item, {"size": "small", "price": "2", "weight": 2, "newer": 1}, "read")
    assert repr(item.weight) == "2.0"
    assert convert(datetime, "2030-05-17T01:02:03.000Z", "read").tzinfo == UTC


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("{}", "the value has no field items"),
        ('{"items": "a"}', "items is of type str, not list"),
        ('{"items": [{"size": "huge", "price": "1"}]}', r"items\[0\].size is not a valid Size"),
        ('{"items": [{"size": "small", "price": "x"}]}', "price is not a valid Decimal"),
        ('{"items": [], "speed": 1}', "speed is not one of 'slow', 'fast'"),
        ('{"items": [], "shelves": {"1": ["a", true]}}', "of type bool, not int"),
        ('{"items": [], "buyer": {}}', "fullName"),
    ],
)
def test_an_invalid_value_is_refused_with_its_place(text, reason):
    with fails_with("invalid_argument", reason):
        convert(Order, json.loads(text), "read")


@pytest.mark.parametrize("value", [float("nan"), b"bytes", object()])
def test_values_that_are_not_json_are_refused(value):
    with fails_with("invalid_argument"):
        as_json(value, "send")


@pytest.mark.parametrize(
    ("bootstrap", "options", "reason"),
    [
        ("127.0.0.1:port", {}, "neither HOST:PORT"),
        ("http://127.0.0.1:1", {"tls_ca": "system"}, "not an https address"),
        ("127.0.0.1:1", {"tls_ca": "missing.pem"}, "option tls_ca"),
        ("127.0.0.1:1", {"user": "ann"}, "option password"),
        ("127.0.0.1:1", {"token": "a cluster token"}, "not the client token"),
        ("127.0.0.1:1", {"timeout": 100}, "add a job twice"),
        ("127.0.0.1:1", {"tlsCa": "system"}, "it is unknown"),
    ],
)
def test_a_client_refuses_invalid_options(bootstrap, options, reason):
    with fails_with("invalid_argument", reason):
        trilog.Client(bootstrap, **options)


def test_an_error_can_pass_between_processes():
    copy = pickle.loads(pickle.dumps(trilog.TrilogError("forgotten", "Cannot")))
    assert (copy.code, str(copy)) == ("forgotten", "Cannot")


def test_a_model_in_a_discriminated_union_accepts_what_it_accepts_alone():
    class Cat(pydantic.BaseModel):
        kind: Literal["cat"]
        age: int

    class Dog(pydantic.BaseModel):
        kind: Literal["dog"]

    pet = Annotated[Cat | Dog, pydantic.Field(discriminator="kind")]
    value = {"kind": "cat", "age": "3"}
    assert convert(list[pet], [value], "test") == [convert(Cat, value, "test")]
    with fails_with("invalid_argument"):
        convert(Annotated[int, pydantic.Field(gt=0)], "3", "test")


def test_an_unpaired_surrogate_is_written_as_javascript_writes_it():
    value = {"name": "caf\udce9 \\\ud83d é😀"}
    assert dumps(value, "write") == '{"name":"caf\\udce9 \\\\\\ud83d é😀"}'


def test_the_refusal_of_an_input_does_not_quote_it():
    class Mail(pydantic.BaseModel):
        subject: str

    for kind in (Mail, Mail | None, list[Mail], Annotated[Mail, "mail"]):
        value = {"to": "ann@secret.example"}
        with pytest.raises(trilog.TrilogError, match=r"\.subject: Field required") as refusal:
            convert(kind, [value] if kind == list[Mail] else value, "read the input")
        assert "secret" not in "".join(traceback.format_exception(refusal.value.__cause__))
