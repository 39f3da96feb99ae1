"""Django's Tasks API, from Django 6 or from its backport django-tasks."""

from importlib import import_module
from importlib.util import find_spec

from django.conf import settings

_HAS_BACKPORT = any(app.partition(".")[0] == "django_tasks" for app in settings.INSTALLED_APPS)
_PACKAGE = "django_tasks" if _HAS_BACKPORT or not find_spec("django.tasks") else "django.tasks"

base = import_module(f"{_PACKAGE}.base")
exceptions = import_module(f"{_PACKAGE}.exceptions")
signals = import_module(f"{_PACKAGE}.signals")

BaseTaskBackend = import_module(f"{_PACKAGE}.backends.base").BaseTaskBackend
InvalidTask = getattr(exceptions, "InvalidTask", None) or exceptions.InvalidTaskError
normalize_json = base.normalize_json
task_backends = import_module(_PACKAGE).task_backends
