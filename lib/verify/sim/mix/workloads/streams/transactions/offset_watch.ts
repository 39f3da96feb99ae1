/**
 * This module reports the committed offsets of groups to the ledger (the record of all
 * transactions, see `ledger.ts`) after every step of the simulation. The module reads the
 * coordinator's state machine, because a polling client would miss an offset that decreases and is
 * then raised again by the next commit.
 */

import { coordinatorPartitionOf } from "../../../../../../queue/client/connection/coordinators.ts";
import { COORDINATOR_TOPIC } from "../../../../../../queue/protocol/mod.ts";
import type { Deployment } from "../../../../deployment/deployment.ts";
import { offsetKeyOf, type TransactionLedger } from "./ledger.ts";
import { CoordinatorPartition } from "../../../../../../queue/coordinator/service/coordinator_partition.ts";

export class OffsetWatch {
  /**
   * The id of the coordinator partition, which is undefined until the first group or transaction
   * creates it.
   */
  private partitionId: string | undefined;
  private appliedIndex = 0;

  constructor(
    private readonly deployment: Deployment,
    private readonly ledger: TransactionLedger,
    private readonly group: string,
  ) {}

  check(): void {
    const { deployment, group } = this;
    this.partitionId ??= deployment.metadata?.topics.get(COORDINATOR_TOPIC)
      ?.partitions[coordinatorPartitionOf(group)]
      .raftGroupId;
    if (this.partitionId === undefined) return;
    for (const { running, broker } of deployment.brokers) {
      const served = running ? broker?.hosting.get(this.partitionId)?.partition : undefined;
      if (!(served instanceof CoordinatorPartition)) continue;
      // Only the most advanced replica has new offsets. The others replay entries that were already
      // reported.
      if (served.replica.appliedIndex <= this.appliedIndex) continue;
      this.appliedIndex = served.replica.appliedIndex;
      for (const { partition, groups } of served.machine.storedOffsets.all()) {
        const offset = groups.committed(group, 0);
        if (offset !== null) this.ledger.recordOffset(offsetKeyOf(group, partition), offset);
      }
    }
  }
}
