"""The addresses of a cluster, the login, and the certificates to trust."""

import base64
import importlib
import json
import os
import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TypedDict
from urllib.parse import urlsplit

from ._cluster import KnownCluster
from ._errors import TrilogError, invalid
from ._options import Duration, seconds_of

#: The cluster recognises a repeated request for a minute, and the last attempt takes time too.
MAX_TIMEOUT = 45


class ClientOptions(TypedDict, total=False):
    """The options of a client. Those that are omitted come from the environment.

    Pass an empty `token` or `tls_ca` to use none.
    """

    #: The name of the user. The default is `TRILOG_USER`.
    user: str | None
    #: The user's password. The default is read from the file `TRILOG_PASSWORD_FILE`.
    password: str | None
    #: The client token. The default is read from the file `TRILOG_TOKEN_FILE`.
    token: str | None
    #: The path of a CA's certificate, or "system". The default is `TRILOG_TLS_CA`.
    tls_ca: str | os.PathLike[str] | None
    #: How long a request may take with its retries. The default is 30 seconds, and the limit 45.
    timeout: Duration
    #: Whether the client creates spans for the jobs that it adds and runs.
    opentelemetry: bool


@dataclass(frozen=True)
class Connection:
    urls: tuple[str, ...]
    headers: dict[str, str] = field(repr=False)
    tls_ca: str | None
    timeout: float
    is_traced: bool = False
    cluster: KnownCluster = field(default_factory=KnownCluster, repr=False, compare=False)
    #: Whether an attempt may outlast the timeout. A loop that never gives up needs that, or it
    #: would make no progress with a slow server.
    is_patient: bool = False
    #: Whether the application has chosen `timeout`, which then also ends a moving attempt.
    has_own_timeout: bool = False


def connection_of(bootstrap: str | Sequence[str] | None, options: ClientOptions) -> Connection:
    for name in options.keys() - ClientOptions.__annotations__.keys():
        known = ", ".join(ClientOptions.__annotations__)
        raise invalid(f"use option {name}", f"it is unknown. The options are {known}")
    if bootstrap is None:
        bootstrap = os.environ.get("TRILOG_BOOTSTRAP") or "127.0.0.1:9001"
    addresses = bootstrap.split(",") if isinstance(bootstrap, str) else bootstrap
    if not addresses:
        raise invalid("use option bootstrap", "it has no address")
    given_ca = options.get("tls_ca")
    tls_ca = (
        os.fspath(os.environ.get("TRILOG_TLS_CA", "") if given_ca is None else given_ca) or None
    )
    timeout = seconds_of("timeout", options.get("timeout", 30))
    if timeout > MAX_TIMEOUT:
        reason = f"the limit is {MAX_TIMEOUT} seconds, or a repeated request could add a job twice"
        raise invalid("use option timeout", reason)
    # The commands share TRILOG_BOOTSTRAP, and accept NAME=HOST:PORT in it.
    unnamed = (re.sub(r"^[\w.-]+=", "", address.strip()) for address in addresses)
    urls = tuple(_url_of(address, tls_ca is not None) for address in unnamed)
    headers = {"content-type": "application/json", **_login(options)}
    is_traced, is_own = _is_traced(options), "timeout" in options
    return Connection(urls, headers, tls_ca, timeout, is_traced, has_own_timeout=is_own)


def _is_traced(options: ClientOptions) -> bool:
    is_traced = options.get("opentelemetry", False)
    if not isinstance(is_traced, bool):
        raise invalid("use option opentelemetry", "it is neither True nor False")
    try:
        if is_traced:
            importlib.import_module("opentelemetry.trace")
    except ImportError as error:
        reason = "its package is missing. Install opentelemetry-api"
        raise invalid("use option opentelemetry", reason) from error
    return is_traced


def _url_of(address: str, needs_tls: bool) -> str:
    url = address if "://" in address else f"{'https' if needs_tls else 'http'}://{address}"
    try:
        parts = urlsplit(url)
        is_valid = parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0
    except ValueError:
        is_valid = False
    if "@" in url:
        raise invalid("use option bootstrap", "give the login in the options user and password")
    if not is_valid:
        reason = f"{address!r} is neither HOST:PORT nor the http or https URL of a trilog server"
        raise invalid("use option bootstrap", reason)
    if needs_tls and parts.scheme == "http":
        reason = f"{address} is not an https address. Write it with https://, or as HOST:PORT"
        raise invalid("use option tls_ca", reason)
    return url.rstrip("/")


def _login(options: ClientOptions) -> dict[str, str]:
    user, password, token = options.get("user"), options.get("password"), options.get("token")
    if token and user:
        raise invalid("log in", "give either the option token or the option user")
    if token is None and user is None:
        user = os.environ.get("TRILOG_USER")
    if user:
        password = _password_in_file() if password is None else password
        if password is None:
            raise invalid("log in", "give the option password, or set TRILOG_PASSWORD_FILE")
        return {
            "authorization": f"Basic {base64.b64encode(f'{user}:{password}'.encode()).decode()}"
        }
    if password is not None:
        raise invalid("log in", "the option password needs the option user")
    token = _secret("TRILOG_TOKEN_FILE") if token is None else token
    if not token:
        return {}
    # HTTP sends the token itself, and the cluster token would let a listener act as a server.
    if not re.fullmatch("trilog-client-[0-9a-f]{64}", token.strip()):
        reason = "the token is not the client token. Use the one that `trilog token client` prints"
        raise invalid("log in", reason)
    return {"authorization": f"Bearer {token.strip()}"}


def _password_in_file() -> str | None:
    """As for the command, the password is the first line that is not blank."""
    if (text := _secret("TRILOG_PASSWORD_FILE")) is None:
        return None
    return next(line for line in re.split(r"\r?\n", text) if line.strip())


def _secret(variable: str) -> str | None:
    if not (path := os.environ.get(variable)):
        return None
    try:
        text = file_text(path)
    except (OSError, UnicodeError) as error:
        message = f"Cannot read the file that {variable} names: {error}"
        raise TrilogError("invalid_argument", message) from error
    if not text.strip():
        raise invalid(f"use the file that {variable} names", "it is empty")
    return text


def file_text(path: str, errors: str = "strict") -> str:
    """Windows PowerShell saves text as UTF-16."""
    content = Path(path).read_bytes()
    return content.decode(json.detect_encoding(content), errors)
