"""The defaults in which a workflow differs from a queue."""

from collections.abc import Mapping
from typing import Any

from ._errors import TrilogError, invalid
from ._options import Fields

#: The default of a workflow's timeout, and of its grace for invalid input.
HOUR_SECONDS = 3_600
_MAX_VERSION = 2**53 - 1


def as_workflow(options: Mapping[str, Any]) -> Any:
    """Returns the options with which `workflow` declares a queue or a subscription."""
    if options.get("workflow") is False:
        raise _refusal("workflow")
    return {**options, "workflow": True}


def checked_version(version: object) -> int:
    """Returns 0 for a workflow without a version."""
    if version is None:
        return 0
    if type(version) is not int or not 1 <= version <= _MAX_VERSION:
        raise invalid("use option version", f"it is not a whole number from 1 to {_MAX_VERSION:,}")
    return version


def require_no_version(options: Mapping[str, Any]) -> None:
    if "version" in options:
        reason = "only a workflow has one. Use client.workflow or event.workflow"
        raise invalid("use option version", reason)


def with_defaults(settings: Fields) -> Fields:
    """Adds the defaults of a workflow that do not depend on its stored settings."""
    if not settings.get("workflow"):
        return settings
    if settings.get("steps") is False:
        raise _refusal("steps")
    return {"steps": True, "reset_omitted": True, **settings}


def stored_defaults(settings: Fields, current: Fields) -> Fields:
    """Returns the defaults of a workflow that replace its `current` settings, which may be none."""
    defaults: Fields = {} if current.get("history") else {"history": {}}
    # With `reset_omitted`, the server sets this default itself, and reports what it has replaced.
    if not current.get("timeout_seconds"):
        defaults["timeout_seconds"] = HOUR_SECONDS
    return {name: value for name, value in defaults.items() if name not in settings}


def _refusal(option: str) -> TrilogError:
    reason = (
        "a workflow cannot switch it off. Omit the option, or declare a plain queue or "
        "subscription instead"
    )
    return invalid(f"use option {option}", reason)
