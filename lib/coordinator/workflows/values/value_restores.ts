/** A restore uploads each large value, and the leader then completes the reference in its record. */

import { TrilogError } from "../../../base/errors.ts";
import { sentence } from "../../../base/text/sentence.ts";
import type { restoreValueMethod, SavedJob } from "../../../protocol/backups/value_backups.ts";
import { MAX_REFERENCE_BYTES } from "../../../protocol/jobs/large_values.ts";
import type { RequestOf } from "../../../protocol/method.ts";
import { topicNoun } from "../../../protocol/nouns.ts";
import type { GroupMachine } from "../../machine.ts";
import { awaitsChunks, lifetimeOf, stepNamed } from "../job_record.ts";
import type { RoundWrites } from "../round_writes.ts";
import { ownerOf } from "../step_context.ts";
import type { ValueUploads } from "./value_uploads.ts";

type RestoredPiece = RequestOf<typeof restoreValueMethod>;

export interface ValueRestoresOptions {
  readonly machine: GroupMachine;
  readonly uploads: ValueUploads;
  readonly writes: RoundWrites;
}

export class ValueRestores {
  constructor(private readonly options: ValueRestoresOptions) {}

  /** Returns the position of the next piece, or null if the record needs no further piece. */
  async receive({ job, value, from, piece }: RestoredPiece): Promise<number | null> {
    const { machine, uploads, writes } = this.options;
    const record = this.recordOf(job);
    if (record === undefined || !awaitsChunks(stepNamed(record, value.name), value)) return null;
    const { sharePartition, offset } = record;
    const isClosed = () => machine.outbox.withheld.topics.has(job.topic);
    if (!isClosed()) {
      const reason = sentence`${topicNoun(job.topic)} does not belong to an unfinished restore`;
      throw new TrilogError("invalid_argument", sentence`Cannot restore a large value: ${reason}`);
    }
    const uploader = { key: `${sharePartition}/${offset}/restore`, isActive: isClosed };
    const next = await uploads.receive(uploader, value, from, piece);
    if (next < value.bytes) return next;
    const { name } = value;
    const { restarts } = lifetimeOf(record);
    const entry: Promise<number | null> = writes.submit(MAX_REFERENCE_BYTES, ({ changes }) => {
      // A repetition of the last piece may have ended the upload already.
      const largeValue = uploads.referenceTo(uploader, value);
      if (largeValue !== null) {
        uploads.finish(uploader, value, entry);
        changes.steps.add("movedValues", { sharePartition, offset, restarts, name, largeValue });
      }
      return () => awaitsChunks(stepNamed(this.recordOf(job), name), value) ? 0 : null;
    });
    return await entry;
  }

  private recordOf(job: SavedJob) {
    const { machine } = this.options;
    const owner = ownerOf(machine, job);
    return owner && machine.records.get(owner.number, job.offset);
  }
}
