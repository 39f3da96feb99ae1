/**
 * A queue consists of a topic, a work group and a history, which are deleted together. The libraries,
 * the commands and the HTTP API share these rules. See "Deleting a queue" in `../DESIGN.md`.
 */

import { sentenceOf, toTrilogError, TrilogError } from "../../base/errors.ts";
import { isValidName } from "../../base/limits.ts";
import { sentence } from "../../base/text/sentence.ts";
import { argumentWord, flagWord } from "../../base/text/shell_words.ts";
import { grantsAllow } from "../../protocol/grant_matching.ts";
import { isEventTopic, isUntilDone, topicOptionsMethod, whoamiMethod } from "../../protocol/mod.ts";
import { type ConfigurationAccess, ownHistoryTopics } from "../jobs/group_configuration.ts";
import { deleteWork, isGroupGone } from "../jobs/work_group_deletion.ts";
import { findWorkGroup, type FoundWorkGroup } from "../jobs/work_group_lookup.ts";
import { ADMIN_TIMEOUT_MS, TopicAdmin } from "../topic_admin.ts";
import { cancelAndDelete, type CancellationAccess } from "./final_cancellation.ts";

type DeletionAccess = ConfigurationAccess & CancellationAccess;
type Warn = (warning: string) => void;

/**
 * Cancels the jobs of a queue, and deletes its topic, its history and its group, in this order.
 * Returns whether the queue existed. Unless a program has declared the queue, a topic without a group
 * counts as one only if it keeps its messages until they are done.
 */
export async function deleteQueue(
  client: DeletionAccess,
  name: string,
  warn: Warn,
  { isDeclared = true } = {},
): Promise<boolean> {
  const group = await findWorkGroup(client, name);
  if (group !== null) requireDeletable(group);
  else await requireQueueTopic(client, name, isDeclared);
  // If the topic remained without its group, the finished jobs could run again.
  const admin = new TopicAdmin(client);
  const deleteTopic = (topic = name) => admin.delete(topic, { acceptLoss: true });
  // If the topic's deletion is going to be refused, the jobs must stay as they are.
  const hadTopic = group !== null && await mayAdminister(client, name)
    ? await cancelAndDelete(client, group, warn, deleteTopic)
    : await deleteTopic();
  const history = group?.settings.history;
  try {
    for (const topic of ownHistoryTopics(name, history)) await deleteTopic(topic);
    // The group comes last, because a repeated call finds the history's topics in its settings.
    return await deleteWork(client, name) || hadTopic;
  } catch (thrown) {
    if (!hadTopic) throw thrown;
    if (isGroupGone(thrown)) return true;
    const rest = history ? "settings and its history" : "settings";
    const failure = sentenceOf(toTrilogError(thrown));
    const reason = sentence`its jobs are deleted, but its ${rest} may remain. ${failure}`;
    const message = sentence`Cannot finish the deletion of queue ${name}: ${reason}`;
    throw new TrilogError("outcome_unknown", message, { cause: thrown });
  }
}

/**
 * Deletes only a work group, and returns whether it existed. It first cancels the jobs of a
 * subscription. It refuses a queue whose topic exists.
 */
export async function deleteGroupAlone(
  client: DeletionAccess,
  name: string,
  warn: Warn,
): Promise<boolean> {
  const group = !isValidName(name) ? null : await findWorkGroup(client, name).catch((thrown) => {
    // The deletion is refused too, and its error names the permission that it needs.
    if (toTrilogError(thrown).code === "not_authorized") return null;
    throw thrown;
  });
  if (group?.kind === "queue" && await new TopicAdmin(client).findAll([name]) !== null) {
    const reason = "it belongs to a queue, whose finished jobs would then run again. To delete " +
      `the queue with its jobs, run \`trilog job delete-queue ${
        argumentWord(name)
      }\`. To run its jobs again, ` +
      `run \`trilog group reset ${argumentWord(name)} ${flagWord("topic", name)} --to earliest\``;
    throw new TrilogError("invalid_argument", `Cannot delete group ${name}: ${reason}`);
  }
  const deleteGroup = () => deleteWork(client, name);
  return group?.kind === "subscription" && group.workers.length === 0
    ? await cancelAndDelete(client, group, warn, deleteGroup)
    : await deleteGroup();
}

export function noSuchQueue(name: string): TrilogError {
  return new TrilogError("no_such_group", `Cannot delete queue ${name}: there is no such queue`);
}

function requireDeletable({ name, topics, workers }: FoundWorkGroup): void {
  // Deleting the group would make the finished jobs of its other topics run again.
  const other = topics.find((topic) => topic !== name);
  if (other !== undefined) {
    const reason =
      `its work group reads topic ${other}, which is not part of the queue, so other ` +
      `workers use this name. To delete only the group, run \`trilog group delete ${
        argumentWord(name)
      }\``;
    throw new TrilogError("invalid_argument", `Cannot delete queue ${name}: ${reason}`);
  }
  if (workers.length === 0) return;
  const reason = "stop its workers first. A dead worker counts as running until its lease expires";
  throw new TrilogError("group_not_empty", `Cannot delete queue ${name}: ${reason}`);
}

/** A queue has no group before its first worker, but neither has an event or a stream of this name. */
async function requireQueueTopic(
  client: DeletionAccess,
  name: string,
  isDeclared: boolean,
): Promise<void> {
  const request = { consistency: "linearizable" } as const;
  const { topics } = await client.managers.request(topicOptionsMethod, request, ADMIN_TIMEOUT_MS);
  const options = topics.find(({ topic }) => topic === name)?.options ?? [];
  const isEvent = isEventTopic(options);
  if (!isEvent && (isDeclared || isUntilDone(options))) return;
  if (!isEvent && await new TopicAdmin(client).findAll([name]) === null) return;
  const reason = `it is ${isEvent ? "an event" : "a topic"}, and not a queue. To delete it with ` +
    `all its messages, run \`trilog topic delete ${argumentWord(name)}\``;
  throw new TrilogError("invalid_argument", `Cannot delete queue ${name}: ${reason}`);
}

/** It rejects if the managers have no majority, without which no topic can be deleted either. */
async function mayAdminister({ managers }: DeletionAccess, topic: string): Promise<boolean> {
  const request = { consistency: "linearizable" } as const;
  const { kind, grants } = await managers.request(whoamiMethod, request, ADMIN_TIMEOUT_MS);
  return kind !== "user" || grantsAllow(grants, "admin", topic);
}
