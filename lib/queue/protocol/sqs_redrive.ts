/** PURE. This module reads a queue's stored redrive policy, for the SQS API and for coordinators. */

import type { QueueSettings } from "./sqs.ts";

const ARN = /^arn:[\w-]+:sqs:[\w-]*:\w*:([\w.-]{1,249})$/;

/** Returns the name in the ARN of a queue, or null if the value is no such ARN. */
export function nameInArn(arn: unknown): string | null {
  return typeof arn === "string" ? ARN.exec(arn)?.[1] ?? null : null;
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
