"""Recognizes the refusals of earlier servers, which differ from others only in their text."""

from ._errors import TrilogError


def refuses_request_ids(error: TrilogError) -> bool:
    """Whether a server of release 0.5.0 has refused the field `request_id` in a batch."""
    return "messages[0].request_id" in str(error)


def is_unknown_parameter(error: TrilogError, name: str) -> bool:
    """An earlier server has no code of its own for a parameter that it does not know yet."""
    return str(error).startswith(f'Cannot use parameter "{name}": there is no such parameter')


def level_8_refusal(error: TrilogError, parameter: str, action: str) -> TrilogError | None:
    """Returns the error for a cluster that is too old for a parameter, if that has caused this."""
    if not is_unknown_parameter(error, parameter) and error.code != "unsupported_version":
        return None
    reason = (
        "that needs feature level 8. Upgrade the servers, and then run "
        "`trilog cluster level --raise`"
    )
    return TrilogError("unsupported_version", f"Cannot {action}: {reason}")
