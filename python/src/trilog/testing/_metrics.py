"""Reads samples from the text format of Prometheus, in which every release serves its metrics."""

import json
from collections.abc import Container
from typing import NamedTuple

#: The escapes in the value of a label are a subset of those of JSON.
_QUOTED = json.JSONDecoder(strict=False)


class Sample(NamedTuple):
    name: str
    labels: dict[str, str]
    value: float


def samples_of(text: str, names: Container[str]) -> list[Sample]:
    """Returns the samples of the named metrics, except those without labels."""
    samples = []
    for line in text.split("\n"):
        name, _, rest = line.partition("{")
        if name in names:
            labels, _, value = rest.rpartition("}")
            samples.append(Sample(name, _labels_of(labels), float(value)))
    return samples


def _labels_of(text: str) -> dict[str, str]:
    labels = {}
    while text:
        name, _, text = text.partition("=")
        labels[name], end = _QUOTED.raw_decode(text)
        text = text[end:].removeprefix(",")
    return labels
