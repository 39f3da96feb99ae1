"""Gives each process its own TLS context.

A web server may import the application, fork, and only then let gevent replace the classes of
`ssl`. A context from before that fails with a `RecursionError`.
"""

import os
import re
import ssl

from ._connection import Connection, file_text
from ._errors import invalid

_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----")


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
            if self._path or self._text:
                # The command accepts an intermediate CA, and a CA without the extensions that
                # Python requires.
                context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
                context.verify_flags &= ~ssl.VERIFY_X509_STRICT
            self._contexts[process] = context
        return self._contexts.get(process)

    def _read(self, path: str) -> None:
        """Keeps the text, because a forked process may have another directory or another user."""
        try:
            text = file_text(path, errors="ignore").encode("ascii", "ignore").decode()
            blocks = _CERTIFICATE.findall(text)
            # Only a file can hold OpenSSL's trusted certificates.
            if blocks and "BEGIN TRUSTED CERTIFICATE" not in text:
                lines = (line.strip() for block in blocks for line in block.splitlines())
                self._text = "".join(f"{line}\n" for line in lines if line)
            else:
                self._path = os.path.abspath(path)
            ssl.create_default_context(cafile=self._path, cadata=self._text)
        except OSError as error:
            raise invalid("use option tls_ca", f"{path} is not a certificate: {error}") from error
