"""The outbox table, which is the same as that of the TypeScript library."""

import re
from dataclasses import dataclass
from typing import Literal

from .._errors import invalid

#: The database for which the SQL of the outbox table is written.
Dialect = Literal["postgres", "sqlite"]

DEFAULT_TABLE = "trilog_outbox"


@dataclass(frozen=True)
class DialectSql:
    """The parts of the SQL in which the databases differ."""

    columns: tuple[str, ...]
    #: The placeholders of an id and of JSON. Every parameter is a text, whatever the driver.
    id: str
    json: str
    #: The age of a row by the database's clock, which need not agree with the relay's.
    age_ms: str
    data_bytes: str


DIALECTS: dict[Dialect, DialectSql] = {
    "postgres": DialectSql(
        columns=(
            "position bigint GENERATED ALWAYS AS IDENTITY",
            "id uuid PRIMARY KEY DEFAULT gen_random_uuid()",
            "created_at timestamptz NOT NULL DEFAULT clock_timestamp()",
            "queue text NOT NULL",
            "data json",
            "options json",
            "error text",
        ),
        id="CAST(CAST(? AS text) AS uuid)",
        json="CAST(CAST(? AS text) AS json)",
        age_ms="extract(epoch FROM statement_timestamp() - created_at) * 1000",
        data_bytes="octet_length(CAST(data AS text))",
    ),
    "sqlite": DialectSql(
        columns=(
            "position integer PRIMARY KEY",
            "id text NOT NULL UNIQUE DEFAULT (lower(hex(randomblob(16))))",
            "created_at text NOT NULL DEFAULT (strftime('%Y-%m-%d %H:%M:%f'))",
            "queue text NOT NULL",
            "data text",
            "options text",
            "error text",
        ),
        id="?",
        json="?",
        age_ms="(julianday('now') - julianday(created_at)) * 86400000",
        data_bytes="length(CAST(data AS blob))",
    ),
}


def checked_table(table: str) -> str:
    """SQL has no parameters for the names of tables, so only plain names are accepted."""
    pattern = r"([a-z_]\w{0,62}\.)?[a-z_]\w{0,54}"
    if not isinstance(table, str) or not re.fullmatch(pattern, table, re.ASCII | re.IGNORECASE):
        reason = (
            "it must be TABLE or SCHEMA.TABLE, of letters, digits and underscores. Neither part "
            "may begin with a digit, and TABLE has at most 55 characters"
        )
        raise invalid("use option table", reason)
    return table


def schema(dialect: Dialect, table: str = DEFAULT_TABLE) -> list[str]:
    """Returns the SQL statements that create the outbox table, unless it exists."""
    if dialect not in DIALECTS:
        raise invalid("use option dialect", f"it must be {' or '.join(DIALECTS)}")
    name = checked_table(table).rpartition(".")[2]
    columns, pending = DIALECTS[dialect].columns, "WHERE (error IS NULL)"
    if dialect == "sqlite":
        index = f"CREATE INDEX IF NOT EXISTS {table}_pending ON {name} (queue, position)"
        return [_creation(table, *columns), f"{index} {pending};"]
    # CREATE INDEX blocks inserts even if the index exists. An exclusion constraint is the only way
    # to declare a partial index together with its table.
    index = f"CONSTRAINT {name}_pending EXCLUDE (queue WITH =, position WITH =) {pending}"
    return [_creation(table, *columns, index)]


def _creation(table: str, *parts: str) -> str:
    body = ",\n  ".join(parts)
    return f"CREATE TABLE IF NOT EXISTS {table} (\n  {body}\n);"
