/** `trilog topic`: create, list, describe, alter and delete topics. */

import {
  alterFlags,
  alterTopic,
  createFlags,
  createTopic,
  deleteTopic,
  describeTopic,
  listTopics,
} from "../lib/tools/admin/topics.ts";
import { defineCommand } from "../lib/tools/cli/command.ts";
import { managersCommand } from "../lib/tools/operations/managers_client.ts";

const topicName = { name: { help: "the topic", completion: "topic" } } as const;

const create = managersCommand({
  name: "create",
  summary: "create a topic",
  details:
    "Each partition has three replicas, on three brokers of which two must be alive. One or\n" +
    "two servers keep as many copies, and get more when others join.",
  examples: [
    "trilog topic create logs",
    "trilog topic create orders --partitions 12 --retention-time 7d --retention-bytes 10GiB",
    "trilog topic create jobs --until-done",
    "trilog topic create prices --compact",
  ],
  positionals: { name: { help: "the new topic" } },
  flags: createFlags,
  run: createTopic,
});

const list = managersCommand({
  name: "list",
  summary: "list the topics",
  examples: ["trilog topic list", "trilog topic list --json"],
  run: listTopics,
});

const describe = managersCommand({
  name: "describe",
  summary: "show a topic's settings and partitions",
  examples: ["trilog topic describe logs", "trilog topic describe logs --json"],
  positionals: topicName,
  run: describeTopic,
});

const alter = managersCommand({
  name: "alter",
  summary: "add partitions to a topic or change what it keeps",
  details: "Keys go to other partitions once there are more of them.",
  examples: [
    "trilog topic alter logs --partitions 6",
    "trilog topic alter logs --retention-time 2d --retention-bytes 0",
  ],
  positionals: topicName,
  flags: alterFlags,
  run: alterTopic,
});

const remove = managersCommand({
  name: "delete",
  summary: "delete a topic and everything in it",
  examples: ["trilog topic delete logs", "trilog topic delete logs --json"],
  positionals: topicName,
  run: deleteTopic,
});

export const command = defineCommand({
  name: "topic",
  summary: "create, list, describe, alter and delete topics",
  examples: ["trilog topic create logs --partitions 3", "trilog topic list"],
  subcommands: [create, list, describe, alter, remove],
});
