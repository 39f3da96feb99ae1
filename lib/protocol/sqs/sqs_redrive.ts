/** PURE. This module reads a queue's stored redrive policy, for the SQS API and for coordinators. */

import type { QueueSettings } from "./sqs.ts";
import type { TopicEntry } from "../topics/topic_directory.ts";
import { SQS_OPTION_PREFIX } from "../topics/topic_options.ts";

const ARN = /^arn:[\w-]+:sqs:[\w-]*:\w*:([\w.-]{1,249})$/;

/** Returns the name in the ARN of a queue, or null if the value is no such ARN. */
export function nameInArn(arn: unknown): string | null {
  return typeof arn === "string" ? ARN.exec(arn)?.[1] ?? null : null;
}

/** Returns a queue's policy. It is ignored if its dead-letter queue is missing or is the queue itself. */
export function redriveIn(
  topics: ReadonlyMap<string, TopicEntry>,
  { name, options }: TopicEntry,
): QueueSettings["redrive"] {
  const policy = options.find((option) => option.name === `${SQS_OPTION_PREFIX}RedrivePolicy`);
  const redrive = redriveOf(policy?.value);
  return redrive !== null && redrive.queue !== name && topics.has(redrive.queue) ? redrive : null;
}

export function redriveOf(policy: string | undefined): QueueSettings["redrive"] {
  try {
    const { deadLetterTargetArn, maxReceiveCount } = JSON.parse(policy ?? "{}");
    const queue = nameInArn(deadLetterTargetArn);
    return queue === null ? null : { queue, maxReceiveCount: Number(maxReceiveCount) };
  } catch {
    return null;
  }
}
