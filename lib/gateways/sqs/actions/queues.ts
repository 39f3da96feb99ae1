/** This module implements the actions that create, find, list, purge and delete queues. */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import { displayText, utf8 } from "../../../base/encoding/bytes.ts";
import { toTrilogError } from "../../../base/errors.ts";
import { deleteWork } from "../../../client/jobs/work_group_deletion.ts";
import { SqsQueue } from "../../../client/jobs/sqs_queue.ts";
import {
  createConfiguredTopicMethod,
  deleteTopicMethod,
  isForeignGroupError,
  sqsGroupOf,
  UNTIL_DONE,
} from "../../../protocol/mod.ts";
import type { Action, ActionContext, Input } from "../action.ts";
import { noSuchQueueError, SqsError } from "../errors.ts";
import { checkDeadLetterQueue } from "./attributes.ts";
import { type Catalog, type Queue, refuseCompacted } from "./catalog.ts";
import { bytesOfToken, checkRange, parameterError } from "./parameters.ts";
import {
  authorizedName,
  currentQueue,
  maySee,
  messagesOf,
  store,
  timestampOf,
} from "./queue_access.ts";
import {
  consistentChanges,
  DEFAULT_RETENTION_SECONDS,
  normalAttributes,
} from "./queue_attributes.ts";
import { existingQueue, queuesOf, REQUEST_MS } from "./server_queues.ts";
import { checkNewName, nameInUrl, urlOf } from "./queue_names.ts";
import { isShared, refuseSharedRetention } from "./shared_topics.ts";
import { optionChangesOf, type StoredChanges } from "./stored_values.ts";
import { storedTags } from "./tags.ts";

const MAX_PAGE = 1_000;

export const createQueue: Action<"CreateQueue"> = async (input, context) => {
  const { QueueName: name, Attributes = {}, tags = {} } = input;
  const isFifo = Attributes.FifoQueue?.toLowerCase() === "true";
  checkNewName(name, isFifo);
  context.authorize("admin", name);
  const attributes = normalAttributes(Attributes, isFifo);
  const Tags = storedTags(name, tags);
  const serverQueues = queuesOf(context);
  let isNewTopic = false;
  const declare = async (catalog: Catalog) => {
    const existing = catalog.find(name);
    if (existing?.isDeclared) return requireSame(existing, attributes);
    checkDeadLetterQueue(context, catalog, name, attributes);
    if (existing !== undefined) {
      refuseCompacted(existing);
      await refuseSharedRetention(context, existing, attributes);
    }
    const changes = consistentChanges(attributes, existing?.attributes ?? {});
    const values = { ...changes, ...Tags && { Tags }, CreatedTimestamp: timestampOf(context) };
    // Remove what remains of a deleted queue with this name. This call fails if a foreign group has
    // the name, so no unusable queue is created.
    const settings = { name, isFifo: false, retentionMs: 0, redrive: null };
    await new SqsQueue(context.client, settings, context.received).remove();
    if (existing !== undefined) {
      return existingQueue(await store(context, catalog, name, values), name);
    }
    await createTopic(context, name, values);
    isNewTopic = true;
    return existingQueue(await serverQueues.latest(), name);
  };
  const queue = await serverQueues.change(
    name,
    (catalog) =>
      declare(catalog).catch(async (thrown) => {
        // Clients that start together may create the same queue through several servers at once.
        if (toTrilogError(thrown).code !== "topic_exists") throw thrown;
        return await declare(await serverQueues.latest());
      }),
  );
  await messagesOf(context, queue).configure().catch(async (thrown) => {
    // A foreign group may have taken the name while the topic was being created.
    if (isNewTopic && isForeignGroupError(thrown)) {
      const request = { requestId: context.client.newRequestId(), name, protectsJobs: false };
      await context.managers.request(deleteTopicMethod, request, REQUEST_MS);
    }
    throw thrown;
  });
  return { QueueUrl: urlOf(context, name) };
};

function requireSame(queue: Queue, attributes: StoredChanges): Queue {
  for (const [name, value] of Object.entries(attributes)) {
    if ((queue.attributes[name] ?? null) === value) continue;
    const message = "A queue already exists with the same name and a different value for attribute";
    throw new SqsError("QueueAlreadyExists", `${message} ${name}`);
  }
  return queue;
}

async function createTopic(
  { client, managers }: ActionContext,
  name: string,
  { MessageRetentionPeriod: retention, ...values }: StoredChanges,
): Promise<void> {
  const retentionMs = Number(retention ?? DEFAULT_RETENTION_SECONDS) * 1_000;
  const options = optionChangesOf(values)
    .flatMap(({ name, value }) => value === null ? [] : [{ name, value }]);
  await managers.request(createConfiguredTopicMethod, {
    requestId: client.newRequestId(),
    name,
    partitions: 1,
    settings: { retentionBytes: 0, retentionMs },
    options: [...options, { name: UNTIL_DONE, value: "true" }],
  }, REQUEST_MS);
  await client.latestMetadata();
}

export const deleteQueue: Action<"DeleteQueue"> = async ({ QueueUrl }, context) => {
  const { client, managers } = context;
  const name = authorizedName(context, "admin", nameInUrl(QueueUrl));
  const serverQueues = queuesOf(context);
  await serverQueues.change(name, async (catalog) => {
    const queue = existingQueue(catalog, name);
    // At Amazon, a queue that `ListQueues` omits does not exist.
    if (!queue.isDeclared) throw noSuchQueueError();
    if (await isShared(context, queue)) return await leaveTopic(context, catalog, queue);
    const messages = messagesOf(context, queue);
    const request = { requestId: client.newRequestId(), name, protectsJobs: false };
    await managers.request(deleteTopicMethod, request, REQUEST_MS);
    // The queue is deleted even if these calls fail. Any state that remains is removed when a queue
    // with the same name is created.
    await Promise.allSettled([messages.remove(), serverQueues.latest(), client.latestMetadata()]);
  });
};

/** Removes what SQS has added to a topic. The attributes go last, so that a retry finds the queue. */
async function leaveTopic(context: ActionContext, catalog: Catalog, queue: Queue): Promise<void> {
  await context.received.admitChange();
  await deleteWork(context.client, sqsGroupOf(queue.name)).catch((thrown) => {
    if (toTrilogError(thrown).code !== "group_not_empty") throw thrown;
    // A receiver is waiting, and its next request would bring the group and its messages back.
    return messagesOf(context, queue).purge({ keepsIds: true });
  });
  const removals = Object.fromEntries(Object.keys(queue.stored).map((name) => [name, null]));
  await store(context, catalog, queue.name, removals);
}

export const purgeQueue: Action<"PurgeQueue"> = async ({ QueueUrl }, context) => {
  const queue = await currentQueue(context, "admin", QueueUrl);
  const messages = messagesOf(context, queue);
  // The purge covers the partitions in the client's metadata, which may lack some that were added.
  const { client } = context;
  if ((client.partitionCount(queue.name) ?? Infinity) < queue.partitionCount) {
    await client.latestMetadata();
  }
  await messages.purge({ keepsIds: await isShared(context, queue) });
  // The purge has succeeded. This wait only lets the queue count 0 when the action returns.
  if (queue.redrive !== null) {
    await messages.flushDeadLetters().catch(ignoreBecause("the coordinator copies them later"));
  }
};

export const getQueueUrl: Action<"GetQueueUrl"> = async ({ QueueName }, context) => {
  const { name } = await queuesOf(context).current(authorizedName(context, "see", QueueName));
  return { QueueUrl: urlOf(context, name) };
};

export const listQueues: Action<"ListQueues"> = async (input, context) => {
  const queues = (await queuesOf(context).latest()).all()
    .filter(({ name, isDeclared }) => isDeclared && name.startsWith(input.QueueNamePrefix ?? ""));
  const { urls, NextToken } = pageOf(context, queues, input);
  return { QueueUrls: urls.length === 0 ? undefined : urls, NextToken };
};

export const listDeadLetterSourceQueues: Action<"ListDeadLetterSourceQueues"> = async (
  input,
  context,
) => {
  const name = authorizedName(context, "see", nameInUrl(input.QueueUrl));
  const catalog = await queuesOf(context).latest();
  existingQueue(catalog, name);
  const { urls, NextToken } = pageOf(context, catalog.sourcesOf(name), input);
  return { queueUrls: urls, NextToken };
};

/**
 * Returns a page of the queues that the caller may see. The returned `NextToken` encodes the URL of
 * the last queue on the page.
 */
function pageOf(
  context: ActionContext,
  queues: readonly Queue[],
  { MaxResults, NextToken = "" }: Input<"ListQueues">,
): { urls: string[]; NextToken: string | undefined } {
  checkRange("MaxResults", MaxResults, 1, MAX_PAGE);
  const token = bytesOfToken(NextToken, "base64");
  const lastUrl = token === null ? "" : displayText(token);
  if (NextToken !== "" && !lastUrl.startsWith("http")) {
    throw parameterError("Invalid NextToken value.");
  }
  const after = nameInUrl(lastUrl);
  const rest = queues.filter(({ name }) => name > after && maySee(context, name));
  const urls = rest.slice(0, MaxResults ?? MAX_PAGE).map(({ name }) => urlOf(context, name));
  const hasMore = MaxResults !== undefined && rest.length > urls.length;
  return { urls, NextToken: hasMore ? utf8(urls.at(-1)!).toBase64() : undefined };
}
