/** `trilog group`: list, describe, reset and delete consumer groups. */

import {
  deadFlags,
  deadJobs,
  deleteGroup,
  describeGroup,
  listGroups,
  resetFlags,
  resetOffsets,
} from "../lib/tools/admin/groups.ts";
import { defineCommand } from "../lib/tools/cli/command.ts";
import { queueFlags } from "../lib/tools/cli/common_flags.ts";

const groupName = { group: { help: "the consumer group", completion: "group" } } as const;

const list = defineCommand({
  name: "list",
  summary: "list the consumer groups, and the work groups",
  examples: ["trilog group list", "trilog group list --json"],
  flags: queueFlags,
  run: listGroups,
});

const describe = defineCommand({
  name: "describe",
  summary: "show a group's members and its position in each partition",
  details: "The lag of a partition is the number of its messages that the group has not committed.",
  examples: ["trilog group describe billing", "trilog group describe billing --json"],
  positionals: groupName,
  flags: queueFlags,
  run: describeGroup,
});

const reset = defineCommand({
  name: "reset",
  summary: "have a group continue at another offset",
  details:
    "Refused while the group has members. To a time: to the first message at or after it by the\n" +
    "producers' clocks, or to the end. --to -5 has it repeat the last five messages of each\n" +
    "partition, --by -5 the five before its position.",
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
  summary: "delete a group and how far it has come in all partitions",
  details: "Refused while it has members or workers. A group of that name that is made later\n" +
    "begins like any new one.",
  examples: ["trilog group delete billing", "trilog group delete billing --json"],
  positionals: groupName,
  flags: queueFlags,
  run: deleteGroup,
});

const dead = defineCommand({
  name: "dead",
  summary: "list the dead jobs of a work group, have them tried again, or finish them",
  details:
    "Jobs are dead after their last retry, or when a worker gave them up. Where the group has\n" +
    "a topic for dead letters, their copies are there, and they are finished by themselves.",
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
  summary: "list, describe, reset and delete consumer groups",
  examples: ["trilog group list", "trilog group describe billing"],
  subcommands: [list, describe, reset, remove, dead],
});
