/**
 * This module declares `trilog topic` and its subcommands, which create, list, describe, alter and
 * delete topics.
 */

import {
  alterFlags,
  alterTopic,
  createFlags,
  createTopic,
  deleteFlags,
  deleteTopic,
  describeTopic,
  listTopics,
} from "../lib/cli/topic/topics.ts";
import { defineCommand } from "../lib/terminal/command.ts";
import { managersCommand } from "../lib/cli/shared/managers_client.ts";

const topicName = { name: { help: "name of the topic", completion: "topic" } } as const;

const create = managersCommand({
  name: "create",
  summary: "create a topic",
  details: "Each partition has three replicas on three different brokers, and needs two of\n" +
    "them to be running (see `trilog cluster replicas` for five). A cluster of one or\n" +
    "two servers keeps one replica per server, and adds more when servers join.",
  examples: [
    "trilog topic create logs",
    "trilog topic create orders --partitions 12 --retention-time 7d --retention-bytes 10GiB",
    "trilog topic create jobs --until-done",
    "trilog topic create prices --compact",
  ],
  positionals: { name: { help: "name of the new topic" } },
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
  summary: "add partitions to a topic, or change its retention and other settings",
  details: "Adding partitions changes which partition each key and each job id is sent to.\n" +
    "Without --accept-loss, it is refused for a compacted topic, while the topic\n" +
    "remembers job ids, and while a queue, an event or an ordered group has unfinished\n" +
    "jobs in it.",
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
  summary: "delete a topic and its messages, unless it has unfinished jobs",
  details: "If the topic is a queue's, its history is deleted too, provided that the topics of\n" +
    "the history have their default names. The queue's settings remain, and its jobs\n" +
    "send no clean-up messages or outcomes, so that a backup can bring them back. To\n" +
    "delete a queue for good, use `trilog job delete-queue`.",
  examples: ["trilog topic delete logs", "trilog topic delete mail --accept-loss"],
  flags: deleteFlags,
  positionals: topicName,
  run: deleteTopic,
});

export const command = defineCommand({
  name: "topic",
  summary: "create, list, describe, alter and delete topics",
  examples: ["trilog topic create logs --partitions 3", "trilog topic list"],
  subcommands: [create, list, describe, alter, remove],
});
