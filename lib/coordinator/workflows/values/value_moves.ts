/**
 * A value that arrives with its step's request is first stored in the record. The leader moves such
 * values to the disk in the background, so the step itself never waits for the value partition.
 */

import { utf8, utf8Length } from "../../../base/encoding/bytes.ts";
import { toTrilogError, type TrilogError } from "../../../base/errors.ts";
import type { Marks } from "../../../base/marks.ts";
import { MAX_UNMOVED_VALUE_BYTES } from "../../../protocol/jobs/large_values.ts";
import { type JobRecord, lifetimeOf, type StoredStep } from "../job_record.ts";
import type { RoundWrites } from "../round_writes.ts";
import type { MovedValue } from "../step_batch.ts";
import { chunksOf } from "./chunks.ts";
import type { ValueHolds } from "./value_holds.ts";
import type { ValueTransport } from "./value_transport.ts";

/** An upper bound for the encoded size of a moved value's name and reference. */
const MOVE_BYTES = 256;

export interface ValueMovesOptions {
  readonly marks: Marks | undefined;
  readonly holds: ValueHolds;
  readonly transport: ValueTransport;
  readonly writes: RoundWrites;
  /** The job may have stored further values during the move. */
  readonly onMoved: (record: JobRecord) => void;
}

/** Returns the steps whose values are in a record, and would take less room as references. */
export function movableSteps(record: JobRecord | undefined): StoredStep[] {
  return record?.steps.filter(({ kind, value }) =>
    kind === "step" && value !== null &&
    (value.length > MAX_UNMOVED_VALUE_BYTES || utf8Length(value) > MAX_UNMOVED_VALUE_BYTES)
  ) ?? [];
}

export class ValueMoves {
  /** Why the last move has failed, or null if it has succeeded. */
  failure: TrilogError | null = null;
  private readonly movingJobs = new Map<string, Promise<void>>();

  constructor(private readonly options: ValueMovesOptions) {}

  /**
   * Begins to move all movable values of a record, unless a move for its job is in progress. Resolves
   * when that move has ended, even if it has failed.
   */
  start(record: JobRecord): Promise<void> {
    const job = `${record.sharePartition}/${record.offset}`;
    return this.movingJobs.getOrInsertComputed(
      job,
      () =>
        this.move(record).finally(() => this.movingJobs.delete(job)).then(() => {
          this.failure = null;
          this.options.onMoved(record);
        }, (thrown) => void (this.failure = toTrilogError(thrown))),
    );
  }

  private async move(record: JobRecord): Promise<void> {
    const { holds, writes, marks } = this.options;
    const hold = holds.acquire();
    const moved = await this.append(record).catch((thrown) => {
      holds.release(hold);
      throw thrown;
    });
    const entry = writes.submit(moved.length * MOVE_BYTES, ({ changes }) => {
      for (const value of moved) changes.steps.add("movedValues", value);
      return () => marks?.reach("values_moved");
    });
    holds.releaseAfter(hold, entry);
    await entry;
  }

  /** The values of a record fit into one batch. */
  private async append(record: JobRecord): Promise<MovedValue[]> {
    const { transport } = this.options;
    const values = movableSteps(record).map(({ name, value }) => {
      const [id, text] = [transport.newId(), utf8(value!)];
      return { name, id, bytes: text.length, chunks: chunksOf(id, 0, text) };
    });
    let end = await transport.append(values.flatMap(({ chunks }) => chunks));
    const { sharePartition, offset } = record;
    const { restarts } = lifetimeOf(record);
    return values.map(({ name, id, bytes, chunks }) => {
      const largeValue = { id, bytes, bounds: [end, end += chunks.length] };
      return { sharePartition, offset, restarts, name, largeValue };
    });
  }
}
