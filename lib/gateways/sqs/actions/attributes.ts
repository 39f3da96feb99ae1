/** This module implements the actions that read and set the attributes of a queue. */

import { toTrilogError } from "../../../base/errors.ts";
import type { MessageCounts } from "../../../client/jobs/sqs_queue.ts";
import { settingsOfWork } from "../../../client/jobs/work_groups.ts";
import { isForeignGroupError, sqsGroupOf } from "../../../protocol/mod.ts";
import { redriveOf } from "../../../protocol/sqs/sqs_redrive.ts";
import type { Action, ActionContext } from "../action.ts";
import type { Catalog, Queue } from "./catalog.ts";
import { changeQueue, currentQueue, messagesOf, timestampOf } from "./queue_access.ts";
import {
  consistentChanges,
  isSettable,
  normalAttributes,
  reportedAttributes,
  unknownAttributeError,
} from "./queue_attributes.ts";
import { arnOf, isFifoName } from "./queue_names.ts";
import { admitsSource, redrivePolicyError } from "./redrive_policies.ts";
import { refuseSharedRetention } from "./shared_topics.ts";
import type { StoredChanges } from "./stored_values.ts";

const COUNTS = [
  "ApproximateNumberOfMessages",
  "ApproximateNumberOfMessagesNotVisible",
  "ApproximateNumberOfMessagesDelayed",
];
const READ_ONLY = new Set([...COUNTS, "QueueArn", "CreatedTimestamp", "LastModifiedTimestamp"]);

export const getQueueAttributes: Action<"GetQueueAttributes"> = async (input, context) => {
  const queue = await currentQueue(context, "see", input.QueueUrl);
  const names = new Set(input.AttributeNames);
  for (const name of names) {
    if (name !== "All" && !READ_ONLY.has(name) && !isSettable(name)) {
      throw unknownAttributeError(name);
    }
  }
  const isWanted = (name: string) => names.has("All") || names.has(name);
  const counts = COUNTS.some(isWanted) ? await countsOf(context, queue) : null;
  const { CreatedTimestamp = "0", LastModifiedTimestamp = CreatedTimestamp } = queue.stored;
  const entries = Object.entries({
    QueueArn: arnOf(context, queue.name),
    ApproximateNumberOfMessages: counts?.visible,
    ApproximateNumberOfMessagesNotVisible: counts?.inFlight,
    ApproximateNumberOfMessagesDelayed: counts?.delayed,
    CreatedTimestamp,
    LastModifiedTimestamp,
    ...reportedAttributes(queue.attributes),
  }).filter(([name, value]) => value !== undefined && isWanted(name));
  if (entries.length === 0) return {};
  return { Attributes: Object.fromEntries(entries.map(([name, value]) => [name, String(value)])) };
};

/**
 * Counts the messages of a queue. Counting must not create a work group for a topic that was not
 * created as a queue, because that group could prevent the deletion of the topic's messages.
 */
async function countsOf(context: ActionContext, queue: Queue): Promise<MessageCounts> {
  const { client } = context;
  if (await hasGroup(context, queue)) return await messagesOf(context, queue).counts();
  const { partitions } = await client.topic(queue.name);
  const sizes = await Promise.all(partitions.map(async ({ partition }) => {
    const start = await client.offset(queue.name, partition, "earliest");
    return await client.offset(queue.name, partition, "latest") - start;
  }));
  return { visible: sizes.reduce((sum, size) => sum + size), inFlight: 0, delayed: 0 };
}

export const setQueueAttributes: Action<"SetQueueAttributes"> = async (input, context) => {
  const changed = await changeQueue(context, input.QueueUrl, async (queue, catalog) => {
    const changes = normalAttributes(input.Attributes, queue.isFifo);
    checkDeadLetterQueue(context, catalog, queue.name, changes);
    await refuseSharedRetention(context, queue, changes);
    const LastModifiedTimestamp = timestampOf(context);
    return { ...consistentChanges(changes, queue.attributes), LastModifiedTimestamp };
  });
  if (changed === undefined || !await hasGroup(context, changed)) return;
  await messagesOf(context, changed).configure().catch((thrown) => {
    // The change was in force until the queue was deleted, so it must not be reported as refused.
    if (toTrilogError(thrown).code === "no_such_topic") return;
    // A foreign group leaves a topic without receivers, so none needs to learn of the change.
    if (changed.isDeclared || !isForeignGroupError(thrown)) throw thrown;
  });
};

async function hasGroup({ client }: ActionContext, queue: Queue): Promise<boolean> {
  return queue.isDeclared || await settingsOfWork(client, sqsGroupOf(queue.name)) !== null;
}

/**
 * Checks the dead-letter queue that a new redrive policy names. The caller must be allowed to
 * produce to it, and it must accept dead letters from the queue `source`.
 */
export function checkDeadLetterQueue(
  context: ActionContext,
  catalog: Catalog,
  source: string,
  { RedrivePolicy: policy }: StoredChanges,
): void {
  if (!policy) return;
  const name = redriveOf(policy)!.queue;
  context.authorize("produce", name);
  const target = catalog.find(name);
  if (target === undefined) throw redrivePolicyError(policy, "Dead letter target does not exist");
  if (target.isFifo !== isFifoName(source)) {
    throw redrivePolicyError(policy, "Dead-letter queue must be same type of queue as the source");
  }
  if (!admitsSource(target.stored.RedriveAllowPolicy, source)) {
    throw redrivePolicyError(policy, "The dead-letter queue does not allow this source queue");
  }
}
