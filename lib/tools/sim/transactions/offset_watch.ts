/**
 * Reports the committed offsets of groups to the ledger after every step. It reads the coordinator's state
 * machine, because a client that polls would miss an offset that falls only until the next commit.
 */

import { homeOf } from "../../../queue/client/homes.ts";
import { HOMES_TOPIC } from "../../../queue/protocol/mod.ts";
import type { Deployment } from "../deployment/deployment.ts";
import { type Ledger, positionOf } from "./ledger.ts";

export class OffsetWatch {
  /** The id of the coordinator partition; undefined until the first group or transaction creates it. */
  private partitionId: string | undefined;
  private appliedIndex = 0;

  constructor(
    private readonly deployment: Deployment,
    private readonly ledger: Ledger,
    private readonly group: string,
  ) {}

  check(): void {
    const { deployment, group } = this;
    this.partitionId ??= deployment.metadata?.topics.get(HOMES_TOPIC)?.partitions[homeOf(group)]
      .groupId;
    if (this.partitionId === undefined) return;
    for (const { running, broker } of deployment.brokers) {
      const served = running ? broker?.hosting.get(this.partitionId)?.partition : undefined;
      // Only the replica that is furthest has news; the others replay what was seen.
      if (!served || served.replica.appliedIndex <= this.appliedIndex) continue;
      this.appliedIndex = served.replica.appliedIndex;
      for (const { partition, groups } of served.home!.positions.all()) {
        const offset = groups.committed(group, 0);
        if (offset !== null) this.ledger.noteOffset(positionOf(group, partition), offset);
      }
    }
  }
}
