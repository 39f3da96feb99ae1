/** This module implements the actions for tasks that move messages out of a dead-letter queue. */

import { displayText, utf8 } from "../../../base/encoding/bytes.ts";
import type { Permission } from "../../../protocol/access/access.ts";
import type { MoveTask } from "../../../client/jobs/sqs_queue.ts";
import type { UnsentLetters } from "../../../protocol/mod.ts";
import { nameInArn } from "../../../protocol/sqs/sqs_redrive.ts";
import type { Action, ActionContext } from "../action.ts";
import { SqsError } from "../errors.ts";
import type { Catalog, Queue } from "./catalog.ts";
import { uuidOf } from "./identifiers.ts";
import { bytesOfToken, checkRange, jsonObjectOf, parameterError } from "./parameters.ts";
import { authorizedName, messagesOf } from "./queue_access.ts";
import { queuesOf } from "./server_queues.ts";
import { arnOf } from "./queue_names.ts";

const MAX_PER_SECOND = 500;
const MAX_LISTED_TASKS = 10;

const FAILURE_REASONS = {
  no_such_queue: "AWS.SimpleQueueService.NonExistentQueue",
  unknown_origin: "CouldNotDetermineMessageSource",
  refused: "InvalidParameterValue",
} as const;

export const startMessageMoveTask: Action<"StartMessageMoveTask"> = async (input, context) => {
  const { SourceArn, DestinationArn, MaxNumberOfMessagesPerSecond: maxPerSecond } = input;
  const { queue: source, catalog } = await sourceOf(context, "consume", SourceArn);
  checkRange("MaxNumberOfMessagesPerSecond", maxPerSecond, 1, MAX_PER_SECOND);
  const sources = catalog.sourcesOf(source.name).map(({ name }) => name);
  if (sources.length === 0) {
    throw parameterError("Source queue must be configured as a Dead Letter Queue.");
  }
  const destination = DestinationArn
    ? destinationOf(context, catalog, source, DestinationArn)
    : null;
  for (const origin of destination === null ? sources : []) context.authorize("produce", origin);
  await awaitLettersTo(context, catalog, source);
  const id = uuidOf(context.client.newRequestId());
  const task = { id, destination, origins: sources, maxPerSecond: maxPerSecond ?? null };
  if (await messagesOf(context, source).startMove(task)) {
    return { TaskHandle: handleOf(context, source, id) };
  }
  throw parameterError(
    "There is already a task running. Only one active task is allowed for a source queue arn at " +
      "a given time.",
  );
};

export const listMessageMoveTasks: Action<"ListMessageMoveTasks"> = async (input, context) => {
  const { queue } = await sourceOf(context, "see", input.SourceArn);
  checkRange("MaxResults", input.MaxResults, 1, MAX_LISTED_TASKS);
  const tasks = (await messagesOf(context, queue).listMoves()).slice(0, input.MaxResults ?? 1);
  return { Results: tasks.map((task) => describedTask(context, queue, task)) };
};

export const cancelMessageMoveTask: Action<"CancelMessageMoveTask"> = async (input, context) => {
  const bytes = bytesOfToken(input.TaskHandle, "base64");
  const { taskId, sourceArn } = (bytes && jsonObjectOf(displayText(bytes))) ?? {};
  if (typeof taskId !== "string" || !/^[\w-]{1,64}$/.test(taskId) || !nameInArn(sourceArn)) {
    throw parameterError("Value for parameter TaskHandle is invalid.");
  }
  const { queue } = await sourceOf(context, "consume", sourceArn as string);
  const task = await messagesOf(context, queue).cancelMove(taskId);
  if (task === null) throw new SqsError("ResourceNotFoundException", "Task does not exist.");
  if (task.status !== "cancelled") throw parameterError("Only active tasks can be cancelled.");
  return { ApproximateNumberOfMessagesMoved: task.moved };
};

/** A task includes the letters in transit, so it is refused only while they make no progress. */
async function awaitLettersTo(context: ActionContext, catalog: Catalog, { name }: Queue) {
  const unsent = await Promise.all(
    catalog.sourcesOf(name).map((queue) => messagesOf(context, queue).flushDeadLetters(0)),
  );
  const isStalled = ({ deadLetterTopic, state }: UnsentLetters) =>
    deadLetterTopic === name && state === "stalled";
  if (!unsent.flat().some(isStalled)) return;
  const reason = "messages cannot be written to that queue at the moment. Try again";
  throw new SqsError("ServiceUnavailable", `Cannot move the messages of ${name}: ${reason}`);
}

async function sourceOf(context: ActionContext, permission: Permission | "see", arn: string) {
  const name = authorizedName(context, permission, requiredName("SourceArn", arn));
  const catalog = await queuesOf(context).latest();
  return { queue: resourceOf(catalog, "SourceArn", name), catalog };
}

function destinationOf(context: ActionContext, catalog: Catalog, source: Queue, arn: string) {
  const name = authorizedName(context, "produce", requiredName("DestinationArn", arn));
  if (name === source.name) throw parameterError("Source and destination must be different.");
  if (resourceOf(catalog, "DestinationArn", name).isFifo === source.isFifo) return name;
  throw parameterError("The destination queue must be the same type as the source queue.");
}

function requiredName(parameter: string, arn: string): string {
  const name = nameInArn(arn);
  if (name === null) throw parameterError(`Value for parameter ${parameter} is invalid.`);
  return name;
}

function resourceOf(catalog: Catalog, parameter: string, name: string): Queue {
  const queue = catalog.find(name);
  if (queue !== undefined) return queue;
  const message = `The resource that you specified for the ${parameter} parameter doesn't exist.`;
  throw new SqsError("ResourceNotFoundException", message);
}

function handleOf(context: ActionContext, source: Queue, taskId: string): string {
  return utf8(JSON.stringify({ taskId, sourceArn: arnOf(context, source.name) })).toBase64();
}

function describedTask(context: ActionContext, source: Queue, task: MoveTask) {
  return {
    TaskHandle: task.status === "running" ? handleOf(context, source, task.id) : undefined,
    Status: task.status.toUpperCase(),
    SourceArn: arnOf(context, source.name),
    DestinationArn: task.destination === null ? undefined : arnOf(context, task.destination),
    MaxNumberOfMessagesPerSecond: task.maxPerSecond ?? undefined,
    ApproximateNumberOfMessagesMoved: task.moved,
    ApproximateNumberOfMessagesToMove: task.toMove,
    FailureReason: task.failure === null ? undefined : FAILURE_REASONS[task.failure],
    StartedTimestamp: task.startedAtMs,
  };
}
