"""The configuration of the application `trilog.django`."""

import sys
from importlib import import_module

import django
from django.apps import AppConfig
from django.db import connections
from django.db.migrations.loader import MigrationLoader
from django.db.models.signals import post_migrate

from ..outbox import schema
from ..outbox._drivers import dialect_named
from ..outbox._schema import DEFAULT_TABLE


class TrilogConfig(AppConfig):
    name = "trilog.django"
    label = "trilog"
    verbose_name = "trilog"

    def ready(self) -> None:
        # Django 6 checks its task backends only once the Tasks API is imported.
        if django.VERSION >= (6,):
            import_module("trilog.django._api")
        post_migrate.connect(_create_table_without_migrations, sender=self)
        post_migrate.connect(_empty_table_between_tests, sender=self)


def _create_table_without_migrations(sender: AppConfig, using: str, **ignored: object) -> None:
    """Many test suites switch migrations off, and Django then creates only the tables of models."""
    module, _ = MigrationLoader.migrations_module(sender.label)
    if module is None and (dialect := dialect_named(connections[using].vendor)):
        with connections[using].cursor() as cursor:
            for statement in schema(dialect):
                cursor.execute(statement)


def _empty_table_between_tests(using: str, plan: object = None, **ignored: object) -> None:
    """`flush` empties only the tables of models, so a later test would run the tasks of this one.

    It sends the signal without a plan. Some data migrations do that too, so rows are deleted only
    between Django's `setup_test_environment` and `teardown_test_environment`.
    """
    state = getattr(sys.modules.get("django.test.utils"), "_TestState", None)
    if plan is None and hasattr(state, "saved_data"):
        connection = connections[using]
        if DEFAULT_TABLE in connection.introspection.table_names():
            with connection.cursor() as cursor:
                cursor.execute(f"DELETE FROM {DEFAULT_TABLE}")
