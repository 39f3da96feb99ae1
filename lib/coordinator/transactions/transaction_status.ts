/**
 * This module asks a transaction coordinator whether a partition belongs to the open transaction
 * of a producer. The leaders of message partitions and of coordinator partitions both send this
 * query.
 */

import type { PartitionRequest } from "../../client/connection/access.ts";
import {
  callCoordinatorPartition,
  type CoordinatorAccess,
} from "../../client/connection/coordinators.ts";
import {
  COORDINATOR_PARTITIONS,
  type RequestOf,
  type ResponseOf,
  verifyParticipantMethod,
} from "../../protocol/mod.ts";

/** The deadline of the query. It is shorter than the timeout of one client attempt. */
const REQUEST_MS = 2_500;

export type StatusQuery = Omit<RequestOf<typeof verifyParticipantMethod>, keyof PartitionRequest>;
export type StatusResponse = ResponseOf<typeof verifyParticipantMethod>;

/** Sends the query to the coordinator of the producer's transactions. */
export function verifyPartition(
  coordinators: CoordinatorAccess,
  query: StatusQuery,
): Promise<StatusResponse> {
  const coordinatorPartition = query.producerId % COORDINATOR_PARTITIONS;
  return callCoordinatorPartition(
    coordinators,
    coordinatorPartition,
    verifyParticipantMethod,
    query,
    {
      deadlineMs: REQUEST_MS,
    },
  );
}
