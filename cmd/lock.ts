/** This module declares `trilog lock`, which runs a command while it holds a lock. */

import { defineCommand } from "../lib/terminal/command.ts";
import { lockFlags, runUnderLock } from "../lib/cli/lock/lock.ts";

export const command = defineCommand({
  name: "lock",
  summary: "run a command under a lock, so that it runs on one machine at a time",
  details: [
    "Waits for the lock, runs the command, and releases the lock. The lock is the key",
    "locks/NAME in the cluster's key-value store. The command receives the lock's",
    "fencing token, which is greater than that of every earlier holder, in",
    "TRILOG_LOCK_TOKEN.",
    "",
    "The lock is lost if it cannot be renewed for half of --ttl. The command and its",
    "children then receive SIGTERM, and SIGKILL after 3 seconds, or sooner if the lock",
    "would expire first. Signals that are sent to trilog are passed on to them.",
    "",
    "The exit status is that of the command, or one of these:",
    "  75   the lock was still taken after --wait, so the command did not run",
    "  76   the lock was lost while the command ran",
    "  126  the command cannot be executed",
    "  127  the command does not exist",
  ].join("\n"),
  examples: [
    "trilog lock migrate -- ./migrate.sh",
    "trilog lock report --wait 0 --hold 50s -- ./report.sh",
    "trilog lock scheduler --ttl 10s --value host-a:8080 -- ./scheduler",
  ],
  positionals: { name: { help: "the name of the lock" } },
  words: "the command to run, with its arguments",
  interruption: "custom",
  permissions: ["run", "ffi"],
  flags: lockFlags,
  run: runUnderLock,
});
