/**
 * This module reports the committed offsets of groups to the ledger (the record of all
 * transactions, see `ledger.ts`) after every step of the simulation. The module reads the
 * coordinator's state machine, because a polling client would miss an offset that decreases and is
 * then raised again by the next commit.
 */

import type { Deployment } from "../../../../deployment/deployment.ts";
import { offsetKeyOf, type TransactionLedger } from "./ledger.ts";

export class OffsetWatch {
  private appliedIndex = 0;

  constructor(
    private readonly deployment: Deployment,
    private readonly ledger: TransactionLedger,
    private readonly group: string,
  ) {}

  check(): void {
    const { deployment, group } = this;
    for (const served of deployment.coordinatorsOf(group)) {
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
