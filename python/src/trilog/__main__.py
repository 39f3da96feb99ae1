"""The command `python -m trilog worker MODULE[:QUEUE]...`."""

import argparse
import sys

from ._supervisor.command import add_worker_flags, supervise


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m trilog")
    worker = parser.add_subparsers(dest="command", required=True).add_parser(
        "worker",
        help="run the handlers of queues",
        description="Runs the handlers of queues until SIGTERM or Ctrl-C. It connects as the "
        "client of each queue does. A client without options reads TRILOG_BOOTSTRAP, "
        "TRILOG_TLS_CA, TRILOG_USER, TRILOG_PASSWORD_FILE and TRILOG_TOKEN_FILE. "
        "TRILOG_WORKER_PROCESS numbers the handler processes from 0. They receive SIGHUP, SIGUSR1 "
        "and SIGUSR2 if your modules handle those signals. On Windows, the command runs the "
        "handlers itself, and refuses the flags for processes. The exit status is 0 after a "
        "graceful stop, 2 for wrong arguments or declarations, and otherwise 1.",
    )
    worker.add_argument(
        "queues",
        nargs="+",
        metavar="MODULE[:QUEUE]",
        help="the queue in one variable of a module, such as app:mail, or all of a module's queues "
        "that have a handler",
    )
    add_worker_flags(worker)
    return parser


def main() -> int:
    flags = _parser().parse_args()
    return supervise("trilog._worker.targets:load", flags.queues, vars(flags))


if __name__ == "__main__":
    sys.exit(main())
