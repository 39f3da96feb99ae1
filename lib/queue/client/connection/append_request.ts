/**
 * This module sends requests that append messages. A partition may refuse the repetition of a request
 * that it has stored, for example because the user has lost a permission in between. Such a refusal
 * must not tell the caller that nothing was stored.
 */

import { TrilogError } from "../../../base/errors.ts";
import { retriesExhaustedError } from "../../../base/retry.ts";
import type { Method } from "../../protocol/mod.ts";
import type { PartitionRequest, PartitionRequests, RequestOptions } from "./access.ts";

/**
 * Returns the error to report for messages that an earlier attempt may have stored. Even the deletion
 * of their topic is no refusal, because a consumer may have received them before.
 */
export function errorAfterUnknownOutcome(error: TrilogError): TrilogError {
  const isAccurate = error.outcomeUnknown || error.code === "wrong_cluster";
  return isAccurate ? error : retriesExhaustedError(error, true);
}

/** Like `partitionRequest`, but a refusal after an unknown outcome is `outcome_unknown`. */
export async function appendRequest<Request extends PartitionRequest, Result>(
  access: Pick<PartitionRequests, "partitionRequest">,
  topic: string,
  partition: number,
  method: Method<Request, Result>,
  request: Omit<Request, keyof PartitionRequest>,
  { deadlineMs, pin, onUnknownOutcome }: Pick<
    RequestOptions,
    "deadlineMs" | "pin" | "onUnknownOutcome"
  >,
): Promise<Result> {
  let mayBeStored = false;
  try {
    return await access.partitionRequest(topic, partition, method, request, {
      deadlineMs,
      pin,
      onUnknownOutcome() {
        mayBeStored = true;
        onUnknownOutcome?.();
      },
    });
  } catch (thrown) {
    throw mayBeStored && thrown instanceof TrilogError ? errorAfterUnknownOutcome(thrown) : thrown;
  }
}
