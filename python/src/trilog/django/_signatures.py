"""Reads the parameters of a task without evaluating their annotations."""

import inspect
from annotationlib import Format
from collections.abc import Callable
from typing import Any


def signature_of(function: Callable[..., Any]) -> inspect.Signature:
    """An annotation may name a class that only a type checker imports."""
    return inspect.signature(function, annotation_format=Format.FORWARDREF)
