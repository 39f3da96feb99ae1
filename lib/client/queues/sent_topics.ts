/** This module prepares the queues and events to which a job is about to send messages. */

import { TrilogError } from "../../base/errors.ts";
import type { SentMessage } from "../../protocol/jobs/job_messages.ts";
import { prepareEvents } from "../events/declarations.ts";
import type { MessageList } from "../workflows/message_list.ts";
import { isQueueDeclared } from "./declared_queues.ts";

/** Creates those that the job has passed as objects, and the declared events that it has named. */
export async function prepareSentTopics(
  client: object,
  { messages, recipients }: MessageList,
  mayBeDeleted: boolean,
): Promise<void> {
  requireJson(client, messages);
  await prepareEvents(client, messages.filter(({ topic }) => !recipients.has(topic)), mayBeDeleted);
  await Promise.all(Array.from(recipients.values(), (one) => one.prepareForJob(mayBeDeleted)));
}

/** A job of a declared queue would die of any other value. */
export function requireJson(
  client: object,
  messages: readonly Pick<SentMessage, "topic" | "value">[],
): void {
  for (const { topic, value } of messages) {
    if (!value?.length || !isQueueDeclared(client, topic) || isJson(value)) continue;
    const reason = "its value is not JSON. Pass the queue object to send instead of the queue's " +
      "name, so that the value is encoded as JSON";
    throw new TrilogError("invalid_argument", `Cannot send a job to queue ${topic}: ${reason}`);
  }
}

function isJson(bytes: Uint8Array): boolean {
  try {
    JSON.parse(new TextDecoder().decode(bytes));
    return true;
  } catch {
    return false;
  }
}
