/**
 * This module declares `trilog group` and its subcommands, which manage consumer groups and work
 * groups.
 */

import {
  deadFlags,
  deadJobs,
  deleteGroup,
  describeGroup,
  listGroups,
  resetFlags,
  resetOffsets,
} from "../lib/cli/group/groups.ts";
import { keysFlags, listKeys } from "../lib/cli/group/group_keys.ts";
import { changePause, setFlags, setGroup } from "../lib/cli/group/group_settings.ts";
import { defineCommand } from "../lib/terminal/command.ts";
import { queueFlags } from "../lib/terminal/common_flags.ts";

const groupName = { group: { help: "name of the queue or group", completion: "group" } } as const;

const list = defineCommand({
  name: "list",
  summary: "list queues, other work groups and consumer groups",
  examples: ["trilog group list", "trilog group list --json"],
  flags: queueFlags,
  run: listGroups,
});

const describe = defineCommand({
  name: "describe",
  summary: "show a group's members, and its committed offset and lag in each partition",
  details: "The lag is the number of messages in a partition after the group's committed\n" +
    "offset. For a queue or work group, the command shows the settings, the workers,\n" +
    "and the number of jobs in each state.",
  examples: ["trilog group describe billing", "trilog group describe billing --json"],
  positionals: groupName,
  flags: queueFlags,
  run: describeGroup,
});

const set = defineCommand({
  name: "set",
  summary: "create a work group, or change the settings of a queue or work group",
  details: "Settings that are not given keep their values. The limits apply to all workers\n" +
    "of the group together.\n" +
    "\n" +
    "A change lasts until the workers' code changes that setting, and is shown as an\n" +
    "override meanwhile. With --reset-omitted, the other settings return to what that\n" +
    "code declares, or else to their defaults. A pause stays, and so do an undeclared\n" +
    "history, outcomes, dead letters, --keep-results and --keep-dead.",
  examples: [
    "trilog group set senders --topic mail --timeout 5m --rate 100/1s --concurrency 20",
    "trilog group set senders --rate unlimited --dead-letters dead --keep-dead 7d",
    "trilog group set senders --key-concurrency 2 --key-rate 10/1s --history mail.history",
    "trilog group set order-paid.receipt --topic order-paid --from latest --keep-results 1h",
  ],
  positionals: groupName,
  flags: setFlags,
  run: setGroup,
});

const keys = defineCommand({
  name: "keys",
  summary: "list the keys of a queue or work group with their waiting and running jobs",
  details: "The keys with the most waiting jobs come first. Delayed, suspended and dead jobs\n" +
    "do not count, except for those in the quiet time of a debounced queue.",
  examples: ["trilog group keys senders", "trilog group keys senders --limit 10 --json"],
  positionals: groupName,
  flags: keysFlags,
  run: listKeys,
});

const pause = defineCommand({
  name: "pause",
  summary: "stop delivering the jobs of a queue or work group",
  details: "Running jobs continue, and new jobs can still be enqueued.",
  examples: ["trilog group pause senders", "trilog group pause senders --json"],
  positionals: groupName,
  flags: queueFlags,
  run: changePause("pause"),
});

const resume = defineCommand({
  name: "resume",
  summary: "deliver the jobs of a paused queue or work group again",
  details: "The group gets back the concurrency limit that it had before the pause.",
  examples: ["trilog group resume senders", "trilog group resume senders --json"],
  positionals: groupName,
  flags: queueFlags,
  run: changePause("resume"),
});

const reset = defineCommand({
  name: "reset",
  summary: "set a group's committed offsets, to replay or skip messages",
  details: "The group must have no active members. If --to is a time, the group resumes at\n" +
    "the first message whose producer timestamp is at or after that time, or at the\n" +
    "end if there is none. --to -5 replays the last five messages of each partition.\n" +
    "--by -5 moves each committed offset back by five.",
  examples: [
    "trilog group reset billing --topic orders --to earliest",
    "trilog group reset billing --topic orders --partition 3 --to 4711",
    "trilog group reset billing --topic orders --by -5",
    "trilog group reset billing --topic orders --to 2030-01-31T12:00:00Z",
  ],
  positionals: groupName,
  flags: resetFlags,
  run: resetOffsets,
});

const remove = defineCommand({
  name: "delete",
  summary: "delete a group and its progress in all partitions",
  details: "The group must have no active members or workers. If a group with the same name\n" +
    "is created later, it inherits nothing from the deleted group.\n" +
    "\n" +
    "The group of a queue is refused while its topic exists, because its finished jobs\n" +
    "would run again. Use `trilog job delete-queue` instead. The jobs of a subscription\n" +
    "are first cancelled, as that command does.",
  examples: ["trilog group delete billing", "trilog group delete billing --json"],
  positionals: groupName,
  flags: queueFlags,
  run: deleteGroup,
});

const dead = defineCommand({
  name: "dead",
  summary: "list, retry or discard the dead jobs of a queue or work group",
  details: "A job is dead when its last retry has failed or a worker has rejected it. If the\n" +
    "group has a dead-letter topic, dead jobs are copied to that topic, and this\n" +
    "command then ignores them. `trilog job list` shows the copied jobs too, and\n" +
    "`trilog job show` shows their errors.",
  examples: [
    "trilog group dead mail",
    "trilog group dead mail --revive",
    "trilog group dead mail --drop",
  ],
  positionals: groupName,
  flags: deadFlags,
  run: deadJobs,
});

export const command = defineCommand({
  name: "group",
  summary: "manage queues, other work groups and consumer groups",
  details: "A queue is a topic and a work group of the same name.",
  examples: ["trilog group list", "trilog group describe billing"],
  subcommands: [list, describe, keys, set, pause, resume, reset, remove, dead],
});
