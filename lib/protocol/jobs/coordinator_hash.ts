/** PURE. Clients find a group's coordinator by its name, and the managers place queues beside it. */

import { utf8 } from "../../base/encoding/bytes.ts";
import { crc32c } from "../../base/encoding/crc32c.ts";
import { COORDINATOR_PARTITIONS } from "./work.ts";

/** Returns the partition of `COORDINATOR_TOPIC` that stores a group. The mapping never changes. */
export function coordinatorPartitionOf(group: string): number {
  return crc32c(utf8(group)) % COORDINATOR_PARTITIONS;
}
