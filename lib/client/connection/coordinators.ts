/**
 * This module maps groups to their coordinator partitions and sends requests to those partitions.
 */

import { toTrilogError } from "../../base/errors.ts";
import { coordinatorPartitionOf } from "../../protocol/jobs/coordinator_hash.ts";
import {
  COORDINATOR_PARTITIONS,
  COORDINATOR_TOPIC,
  createCoordinatorTopicMethod,
  type Method,
} from "../../protocol/mod.ts";
import type { PartitionRequest, PartitionRequests, RequestOptions } from "./access.ts";
import type { Managers } from "./managers.ts";

export { coordinatorPartitionOf };

/** Returns the coordinator partition of a consumer that is registered through the HTTP API. */
export function coordinatorPartitionOfConsumer(consumer: number): number {
  return consumer % COORDINATOR_PARTITIONS;
}

export interface CoordinatorAccess extends Pick<PartitionRequests, "partitionRequest"> {
  readonly managers: Pick<Managers, "request">;
}

/**
 * Sends a request to the coordinator of a group or transactional id. The coordinator partitions
 * must already exist.
 */
export function callCoordinatorOf<Request extends PartitionRequest, Result>(
  access: Pick<CoordinatorAccess, "partitionRequest">,
  name: string,
  method: Method<Request, Result>,
  request: Omit<Request, keyof PartitionRequest>,
  deadlineMs: number,
  onUnknownOutcome?: () => void,
): Promise<Result> {
  return access.partitionRequest(COORDINATOR_TOPIC, coordinatorPartitionOf(name), method, request, {
    deadlineMs,
    onUnknownOutcome,
  });
}

/**
 * Sends a request to a coordinator partition. If the coordinator partitions do not exist, this
 * function first requests their creation on behalf of a consumer of `topics`.
 */
export async function callCoordinatorPartition<Request extends PartitionRequest, Result>(
  access: CoordinatorAccess,
  coordinatorPartition: number,
  method: Method<Request, Result>,
  request: Omit<Request, keyof PartitionRequest>,
  requestOptions: RequestOptions,
  topics: readonly string[] = [],
): Promise<Result> {
  const send = () =>
    access.partitionRequest(
      COORDINATOR_TOPIC,
      coordinatorPartition,
      method,
      request,
      requestOptions,
    );
  try {
    return await send();
  } catch (thrown) {
    if (!isCoordinatorTopicMissing(thrown)) throw thrown;
    await access.managers.request(
      createCoordinatorTopicMethod,
      { topics },
      requestOptions.deadlineMs,
    );
    return await send();
  }
}

/**
 * Returns whether a request failed because the coordinator partitions have not been created yet.
 */
export function isCoordinatorTopicMissing(thrown: unknown): boolean {
  const { code, subcode } = toTrilogError(thrown);
  return code === "no_such_topic" && subcode === "no_coordinator_topic";
}
