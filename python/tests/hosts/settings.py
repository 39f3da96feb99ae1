"""Settings without an outbox, so that each view talks to the cluster."""

SECRET_KEY = "test"
ALLOWED_HOSTS = ["127.0.0.1"]
ROOT_URLCONF = "hosts.web"
INSTALLED_APPS = ["trilog.django", "hosts"]
# The backport imports the lazy admin site, which gevent evaluates when it looks for locks.
INSTALLED_APPS += [f"django.contrib.{name}" for name in ("admin", "auth", "contenttypes")]
SILENCED_SYSTEM_CHECKS = [f"admin.E{number}" for number in (403, 406, 408, 409, 410)]
TASKS = {"default": {"BACKEND": "trilog.django.backend.TrilogBackend"}}
LOGGING = {
    "version": 1,
    "disable_existing_loggers": False,
    "handlers": {"console": {"class": "logging.StreamHandler"}},
    "loggers": {"django.request": {"handlers": ["console"]}},
}
