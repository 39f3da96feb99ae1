/**
 * This module defines the owner of a committed offset, which is either a consumer group or a
 * registered consumer of the HTTP API.
 */

import {
  coordinatorPartitionOf,
  coordinatorPartitionOfConsumer,
} from "../../client/connection/coordinators.ts";

/** The name of a consumer group, or the id of a consumer of the HTTP API. */
export type Owner = string | number;

/** Returns the number of the coordinator partition that stores the owner's offsets. */
export function coordinatorPartitionOfOwner(owner: Owner): number {
  return typeof owner === "string"
    ? coordinatorPartitionOf(owner)
    : coordinatorPartitionOfConsumer(owner);
}

/** Returns the request fields that identify the owner. */
export function ownerFields(owner: Owner) {
  return typeof owner === "string"
    ? { group: owner, consumer: null }
    : { group: null, consumer: owner };
}
