"""Runs SQL on a connection of DB-API, of SQLAlchemy or of Django."""

import contextlib
import inspect
import itertools
import re
from collections.abc import Mapping, Sequence
from typing import Any

from .._errors import invalid
from ._schema import Dialect

_ACTION = "use the connection for the outbox"
_DATABASES = "The outbox supports only those two databases"
_ASYNCHRONOUS = (
    "it is asynchronous. Pass a blocking one, as from SQLAlchemy's create_engine. Only add_async "
    "takes an AsyncSession or an AsyncConnection"
)
#: The names by which SQLAlchemy and Django know the databases, and the packages of the drivers.
_DIALECTS: dict[str, Dialect] = {
    "postgresql": "postgres",
    "psycopg": "postgres",
    "psycopg2": "postgres",
    "pg8000": "postgres",
    "sqlite": "sqlite",
    "sqlite3": "sqlite",
}


def dialect_named(name: str) -> Dialect | None:
    return _DIALECTS.get(name)


def require_blocking(connect: Any) -> None:
    """Refuses a source of connections that is known to be asynchronous without calling it."""
    # It may be a method of an engine of SQLAlchemy, or a `sessionmaker`.
    engine = getattr(connect, "__self__", None) or getattr(connect, "kw", {}).get("bind", connect)
    dialect = getattr(engine, "dialect", None)
    if inspect.iscoroutinefunction(connect) or getattr(dialect, "is_async", None) is True:
        raise invalid(_ACTION, _ASYNCHRONOUS)


class Driver:
    """It neither begins nor ends a transaction."""

    def __init__(self, connection: Any) -> None:
        commit = getattr(connection, "commit", None)
        if inspect.iscoroutinefunction(commit) or inspect.isawaitable(connection):
            raise invalid(_ACTION, _ASYNCHRONOUS)
        if commit is None:
            kind = type(connection).__name__
            raise invalid(
                _ACTION, f"an object of class {kind} is neither a connection nor a session"
            )
        # A session of SQLAlchemy has another connection in each transaction.
        self._connection = connection.connection() if _is_session(connection) else connection
        self._is_sqlalchemy = hasattr(self._connection, "exec_driver_sql")
        name = self._name()
        if (dialect := dialect_named(name)) is None:
            raise invalid(_ACTION, f"{name} is not known as PostgreSQL or SQLite. {_DATABASES}")
        self.dialect: Dialect = dialect
        self._placeholder = "?" if name == "sqlite3" else "%s"

    def run(self, sql: str, *parameters: str) -> list[Sequence[Any]]:
        """Returns the rows, if the statement has any. Each `?` stands for a parameter."""
        if self._is_sqlalchemy:
            return self._run_in_sqlalchemy(sql, parameters)
        with contextlib.closing(self._connection.cursor()) as cursor:
            cursor.execute(sql.replace("?", self._placeholder), parameters)
            rows = cursor.fetchall() if cursor.description else []
        # The application may have chosen dictionaries as the form of rows.
        return [tuple(row.values() if isinstance(row, Mapping) else row) for row in rows]

    def _run_in_sqlalchemy(self, sql: str, parameters: Sequence[str]) -> list[Sequence[Any]]:
        import sqlalchemy

        numbers = itertools.count()
        statement = sqlalchemy.text(re.sub(r"\?", lambda _: f":p{next(numbers)}", sql))
        named = {f"p{number}": value for number, value in enumerate(parameters)}
        result = self._connection.execute(statement, named)
        return list(result) if result.returns_rows else []

    def _name(self) -> str:
        if self._is_sqlalchemy:
            return str(self._connection.dialect.name)
        if vendor := getattr(self._connection, "vendor", None):
            return str(vendor)
        packages = [base.__module__.partition(".")[0] for base in type(self._connection).__mro__]
        return next((package for package in packages if package in _DIALECTS), packages[0])


def _is_session(connection: Any) -> bool:
    return hasattr(connection, "get_bind")
