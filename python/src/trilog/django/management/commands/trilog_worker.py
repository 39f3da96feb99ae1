"""The command `manage.py trilog_worker`."""

import argparse
import json
import os
import sys
from typing import Any

from django.core.management.base import BaseCommand
from django.db import connections

from ...._supervisor.command import add_worker_flags, supervise
from ...._worker.trilog_launcher import SETUP_VARIABLE, Program
from ..._worker import add_queue_arguments


class Command(BaseCommand):
    help = "Runs tasks and the handlers of native queues until SIGTERM or Ctrl-C."
    #: A program that uses `call_command` may do anything before that, so it is not run again.
    _program: Program | None = None

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        add_queue_arguments(parser)
        add_worker_flags(parser)

    def run_from_argv(self, argv: list[str]) -> None:
        self._program = Program.current()
        super().run_from_argv(argv)

    def check(self, *args: Any, **options: Any) -> None:
        """A handler process runs the checks when it loads its queues."""
        if SETUP_VARIABLE not in os.environ:
            super().check(*args, **options)

    def handle(self, *args: Any, **flags: Any) -> None:
        # The system checks may have connected, and the supervisor needs no database.
        connections.close_all()
        arguments = [json.dumps([flags["queue"], flags["targets"]])]
        if flags.get("skip_checks"):
            arguments.append("--skip-checks")
        if status := supervise("trilog.django._worker:load", arguments, flags, self._program):
            sys.exit(status)
