"""Creates the outbox table in each database that supports it, so that it can be enabled later."""

from typing import Any

from django.db import migrations

from ...outbox import schema
from ...outbox._drivers import dialect_named
from ...outbox._schema import DEFAULT_TABLE


def create(apps: Any, editor: Any) -> None:
    if dialect := dialect_named(editor.connection.vendor):
        for statement in schema(dialect):
            editor.execute(statement, params=None)


def drop(apps: Any, editor: Any) -> None:
    if dialect_named(editor.connection.vendor):
        editor.execute(f"DROP TABLE IF EXISTS {DEFAULT_TABLE}")


class Migration(migrations.Migration):
    initial = True
    operations = (migrations.RunPython(create, drop),)
