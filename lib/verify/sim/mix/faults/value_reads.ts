/** No client may read a value partition as a topic, so a fault reaches its chunks through their jobs. */

import { ignoreBecause } from "../../../../base/async/ignored_failures.ts";
import { readTimeline } from "../../../../client/workflows/job_signals.ts";
import { CoordinatorPartition } from "../../../../coordinator/coordinator_partition.ts";
import { COORDINATOR_TOPIC, coordinatorOfValues } from "../../../../protocol/mod.ts";
import type { MixWorld } from "../world.ts";

/** Begins to read all values that the jobs of a value partition's coordinator have. */
export function readAllValues({ deployment, operator }: MixWorld, valuePartition: number): void {
  const { machine } = deployment.runningBrokers
    .map((broker) => broker.servedReplica(COORDINATOR_TOPIC, coordinatorOfValues(valuePartition)))
    .find((served) => served instanceof CoordinatorPartition) ?? {};
  for (const { sharePartition, offset } of machine?.records.withLargeValues() ?? []) {
    const { group, topic, partition, raftGroupId } = machine!.sharePartition(sharePartition)!;
    readTimeline(operator.client, group, { topic, partition, offset, raftGroupId }, true)
      .catch(ignoreBecause("the read is meant to fail"));
  }
}
