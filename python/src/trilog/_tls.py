"""Gives each process its own TLS context.

A web server may import the application, fork, and only then let gevent replace the classes of
`ssl`. A context from before that fails with a `RecursionError`.
"""

import os
import ssl
from pathlib import Path

from ._connection import Connection
from ._errors import invalid


class TlsContexts:
    def __init__(self, connection: Connection) -> None:
        self._is_needed = any(url.startswith("https:") for url in connection.urls)
        self._contexts: dict[int, ssl.SSLContext] = {}
        self._path: str | None = None
        self._text: str | None = None
        if connection.tls_ca and connection.tls_ca != "system":
            self._read(connection.tls_ca)

    def current(self) -> ssl.SSLContext | None:
        process = os.getpid()
        if self._is_needed and process not in self._contexts:
            context = ssl.create_default_context(cafile=self._path, cadata=self._text)
            self._contexts[process] = context
        return self._contexts.get(process)

    def _read(self, path: str) -> None:
        """Keeps the text, because a forked process may have another directory or another user."""
        try:
            ssl.create_default_context(cafile=path)
            text = Path(path).read_text("ascii", errors="ignore")
        except OSError as error:
            raise invalid("use option tls_ca", f"{path} is no certificate: {error}") from error
        # Only a file can hold OpenSSL's trusted certificates, and no text means the system's CAs.
        if "BEGIN CERTIFICATE" in text and "BEGIN TRUSTED CERTIFICATE" not in text:
            self._text = text
        else:
            self._path = os.path.abspath(path)
