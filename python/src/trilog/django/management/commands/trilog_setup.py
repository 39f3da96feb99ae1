"""The command `manage.py trilog_setup`."""

import argparse
import logging
from dataclasses import replace
from typing import Any

from django.core.management.base import BaseCommand, CommandError
from django.utils.module_loading import autodiscover_modules

from ...._connection import MAX_TIMEOUT
from ...._definition import Definition
from ...._errors import TrilogError
from ...._requests import Operation, Request
from ...._transport import Transport
from ..._worker import add_queue_arguments, chosen_queues

log = logging.getLogger("trilog")


class Command(BaseCommand):
    help = "Creates the queues and subscriptions that are missing, and applies their settings."

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        add_queue_arguments(parser)

    def handle(self, *args: Any, **flags: Any) -> None:
        # Any application may declare subscriptions there.
        autodiscover_modules("tasks")
        try:
            for queue in chosen_queues(flags["queue"], flags["targets"]):
                # A backend's own timeout is too short for the first elections of a new cluster.
                transport = Transport(replace(queue._definition.connection, timeout=MAX_TIMEOUT))
                existed, notices = transport.run(_set_up(queue._definition))
                transport.close()
                for line in notices:
                    self.stderr.write(line)
                if flags["verbosity"] > 0:
                    label = queue._definition.label
                    self.stdout.write(f"{'Updated' if existed else 'Created'} {label}")
        except TrilogError as error:
            raise CommandError(f"{error} ({error.code})") from error


def _set_up(queue: Definition) -> Operation[tuple[bool, list[str]]]:
    existed = yield from queue.has_own_group()
    yield from queue.create_topics()
    notices = yield from queue.apply_settings()
    if existed:
        yield from _check_schedules(queue)
    return existed, notices


def _check_schedules(queue: Definition) -> Operation[None]:
    """A schedule outlives the release that has set it, and this one may have renamed its task."""
    if queue.check_schedule is None:
        return
    try:
        schedules = (yield Request("GET", queue.topic_path("schedules")))["schedules"]
    except TrilogError as error:
        # The queue is set up, even if this user may not read its schedules.
        if error.code != "not_authorized":
            log.warning(
                "The queue is set up, but the tasks that its schedules name were not checked. %s",
                error,
            )
        return
    for schedule in schedules:
        try:
            queue.check_schedule(schedule["name"], schedule.get("message") or "")
        except TrilogError as error:
            # Another program has set it, and that must not stop this deployment.
            log.warning("%s", error)
