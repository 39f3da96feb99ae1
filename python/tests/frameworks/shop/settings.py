"""Settings with two backends, of which only the default one has an outbox."""

import os

import django

SECRET_KEY = "test"
INSTALLED_APPS = ["trilog.django", "shop", *(["django_tasks"] if django.VERSION < (6,) else [])]
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "HOST": "127.0.0.1",
        "PORT": os.environ["POSTGRES_PORT"],
        "NAME": "postgres",
        "USER": "app",
        "CONN_MAX_AGE": None,
    }
}
DATABASES["other"] = {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}
LOGGING = {
    "version": 1,
    "disable_existing_loggers": False,
    "handlers": {"console": {"class": "logging.StreamHandler", "level": "WARNING"}},
    "loggers": {"shop": {"handlers": ["console"]}},
}
BACKEND = "trilog.django.backend.TrilogBackend"
TASKS = {
    "default": {
        "BACKEND": BACKEND,
        "QUEUES": ["default", "idle"],
        "OPTIONS": {
            "outbox": "default",
            "queues": {"default": {"retries": 3, "backoff": 0.01, "invalid_input_grace": 0}},
            "middleware": ["shop.tasks.report_final_failures"],
        },
    },
    "direct": {"BACKEND": BACKEND, "QUEUES": ["direct", "unserved"]},
}
