"""The configuration of the application `trilog.django`."""

from django.apps import AppConfig
from django.db import connections
from django.db.migrations.loader import MigrationLoader
from django.db.models.signals import post_migrate

from ..outbox import schema
from ..outbox._drivers import dialect_named


class TrilogConfig(AppConfig):
    name = "trilog.django"
    label = "trilog"
    verbose_name = "trilog"

    def ready(self) -> None:
        post_migrate.connect(_create_table_without_migrations, sender=self)


def _create_table_without_migrations(sender: AppConfig, using: str, **ignored: object) -> None:
    """Many test suites switch migrations off, and Django then creates only the tables of models."""
    module, _ = MigrationLoader.migrations_module(sender.label)
    if module is None and (dialect := dialect_named(connections[using].vendor)):
        with connections[using].cursor() as cursor:
            for statement in schema(dialect):
                cursor.execute(statement)
