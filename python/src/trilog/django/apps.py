"""The configuration of the application `trilog.django`."""

from django.apps import AppConfig


class TrilogConfig(AppConfig):
    name = "trilog.django"
    label = "trilog"
    verbose_name = "trilog"
