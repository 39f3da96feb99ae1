"""Gives jobs the language and the time zone that the project has activated while it was loaded."""

from django.conf import settings
from django.utils import timezone, translation

from .._definition import Definition
from .._middleware import Middleware


def inherit_locale(queue: Definition) -> None:
    """Django ties both to a thread, so they are not among the context variables of a job."""
    overrides: list[Middleware] = []
    if (language := translation.get_language()) != settings.LANGUAGE_CODE:
        overrides.append(lambda _: translation.override(language))
    if settings.TIME_ZONE and timezone.get_current_timezone_name() != settings.TIME_ZONE:
        zone = timezone.get_current_timezone()
        overrides.append(lambda _: timezone.override(zone))
    if overrides:
        # They enclose the application's middleware, which may choose others for a job.
        queue.client_middleware = [*overrides, *queue.client_middleware]
