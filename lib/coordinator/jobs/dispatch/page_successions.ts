/**
 * The round that admits a job may also deliver it. The predecessors of the singleton jobs in a scanned
 * page are therefore marked by earlier entries than any that admits a message of that page.
 */

import { binarySearch } from "../../../base/collections/binary_search.ts";
import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import { successionIn } from "../../../protocol/jobs/singletons.ts";
import type { ItemOf } from "../../workflows/step_batch.ts";
import type { FetchedRecords } from "../message_source.ts";
import type { ResultTable } from "../results/result_table.ts";
import type { JobChanges } from "../table/changes.ts";
import type { SharePartition } from "../table/work_group.ts";
import { idIn } from "./job_headers.ts";

/** With ids of the greatest length, this many take a small part of an entry. */
const SUCCESSIONS_PER_ENTRY = 100;

export class PageSuccessions {
  private readonly pending: ItemOf<"successions">[] = [];
  private lastChanges: JobChanges | null = null;

  constructor({ records, sealedOffsets }: FetchedRecords, owner: SharePartition, ids: ResultTable) {
    const idAt = (offset: number) => {
      const record: BatchRecord | undefined =
        records[binarySearch(0, records.length, (at) => records[at].offset >= offset)];
      if (record?.offset === offset) return idIn(record);
      return ids.of(owner.group)?.idOf(owner.number, offset)?.id;
    };
    for (const record of records) {
      const claim = record.headers.length < 2 ? null : successionIn(record.headers);
      const id = claim && idIn(record);
      if (claim === null || id === null || claim.offset >= record.offset) continue;
      // Without its seal, which a backup does not keep, a header only makes its own job wait.
      const isSealed = sealedOffsets?.has(record.offset);
      if (!isSealed && idAt(claim.offset) !== id) continue;
      const kind = isSealed ? claim.kind : "wait";
      this.pending.push({ sharePartition: owner.number, offset: claim.offset, id, kind });
    }
  }

  get hasPending(): boolean {
    return this.pending.length > 0;
  }

  /** Adds the next successions to a round. Returns whether the page must wait for that round. */
  addTo(changes: JobChanges): boolean {
    if (changes === this.lastChanges) return true;
    this.lastChanges = this.pending.length > 0 ? changes : null;
    for (const one of this.pending.splice(0, SUCCESSIONS_PER_ENTRY)) {
      changes.steps.add("successions", one);
    }
    return this.lastChanges !== null;
  }
}
