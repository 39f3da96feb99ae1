"""The command `manage.py trilog_setup`."""

import argparse
from dataclasses import replace
from typing import Any

from django.core.management.base import BaseCommand, CommandError
from django.utils.module_loading import autodiscover_modules

from ...._connection import MAX_TIMEOUT
from ...._definition import Definition
from ...._errors import TrilogError
from ...._requests import Operation
from ...._transport import Transport
from ..._worker import add_queue_arguments, chosen_queues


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
    response = yield queue.configuration(if_missing=False)
    return existed, queue.configuration_notices("setup", response)
