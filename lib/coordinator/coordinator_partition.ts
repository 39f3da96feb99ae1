/**
 * This module defines a broker's replica of a coordinator partition, which is one of the internal
 * partitions that store the state of consumer groups, work groups and transactions.
 */

import type { Clock } from "../base/time/clock.ts";
import type { Replica } from "../consensus/multiraft/replica.ts";
import { type PartitionIdentity, ServedReplica } from "../partition/replica/served_replica.ts";
import type { CoordinatorCommand } from "./commands.ts";
import { replicate } from "./leadership.ts";
import type { GroupMachine } from "./machine.ts";
import type { TableBytes, TableReport } from "../base/load/memory_budget.ts";
import { reportedSizes } from "./table_reports.ts";
import { sentence } from "../base/text/sentence.ts";
import { THIS_GROUP } from "../protocol/nouns.ts";
import { ValueHolds } from "./workflows/values/value_holds.ts";

/** A span takes 24 bytes, in a chunk that is between half full and full. */
export const SPAN_BYTES = 40;

export class CoordinatorPartition extends ServedReplica {
  readonly valueHolds = new ValueHolds();
  private lastReport: TableReport | null = null;

  constructor(
    identity: PartitionIdentity,
    readonly machine: GroupMachine,
    replica: Replica,
    clock: Clock,
  ) {
    super(identity, replica, clock);
  }

  override tableBytes(): TableBytes {
    const { machine, machine: { results, failures, records, outbox } } = this;
    const spans = machine.allSharePartitions().reduce((sum, { table }) => sum + table.spanCount, 0);
    return {
      results: results.bytes,
      failures: failures.bytes,
      history_details: machine.details.bytes,
      job_states: spans * SPAN_BYTES,
      job_records: records.bytes,
      outbox: outbox.bytes,
      open_ids: results.idBytes,
    };
  }

  tableReport(): TableReport {
    const { partition, epoch, replica: { appliedIndex } } = this;
    if (this.lastReport?.appliedIndex !== appliedIndex) {
      this.lastReport = { partition, epoch, appliedIndex, sizes: reportedSizes(this.tableBytes()) };
    }
    return this.lastReport;
  }

  /** Replicates a command in the current term. Throws `not_leader` if that term ends first. */
  async changeGroup(command: CoordinatorCommand): Promise<void> {
    const { replica } = this;
    const leadership = {
      term: replica.raft.term,
      propose: (bytes: Uint8Array) => replica.propose(bytes),
    };
    await replicate(
      leadership,
      command,
      sentence`Cannot change the ${THIS_GROUP}: another broker is its coordinator now`,
    );
  }
}
