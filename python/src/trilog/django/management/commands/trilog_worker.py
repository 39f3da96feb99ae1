"""The command `manage.py trilog_worker`."""

import argparse
import json
import sys
from typing import Any

from django.core.management.base import BaseCommand
from django.db import connections

from ...._supervisor.command import add_worker_flags, supervise
from ..._worker import add_queue_arguments


class Command(BaseCommand):
    help = "Runs tasks and the handlers of native queues until SIGTERM or Ctrl-C."

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        add_queue_arguments(parser)
        add_worker_flags(parser)

    def handle(self, *args: Any, **flags: Any) -> None:
        # The system checks may have connected, and the supervisor needs no database.
        connections.close_all()
        choice = json.dumps([flags["queue"], flags["targets"]])
        if status := supervise("trilog.django._worker:load", [choice], flags):
            sys.exit(status)
