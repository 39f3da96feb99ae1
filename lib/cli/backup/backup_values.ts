/**
 * This module copies the large values of the saved records. Their partitions are pinned before the
 * views are taken, so a job that ends during the backup keeps its values until they have been read.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { awaitedLater } from "../../base/async/awaited_later.ts";
import type { PartitionRequest } from "../../client/connection/access.ts";
import { coordinatorPartitionOf } from "../../client/connection/coordinators.ts";
import { recordsFrom } from "../../client/consumer/partition_reads.ts";
import { readPiece } from "../../coordinator/workflows/values/value_reads.ts";
import type { OffsetRange } from "../../protocol/batch/record_selection.ts";
import {
  backupChunksMethod,
  COORDINATOR_TOPIC,
  largeValuesIn,
  MAX_VALUE_PIECE_BYTES,
  metadataMethod,
  type Method,
  type PartitionRef,
  pinValuesMethod,
  type StepsPage,
  valuePartitionOf,
} from "../../protocol/mod.ts";
import type { BackupContext, SavedValue } from "./backup_source.ts";
import type { CoordinatorView } from "./backup_step_pages.ts";

const REQUEST_MS = 30_000;
const RELEASE_MS = 2_000;
/** A backup has at most this many values in memory. */
const VALUES_READ_AHEAD = 8;

type PartitionCall = <Request extends PartitionRequest, Reply>(
  partition: PartitionRef,
  method: Method<Request, Reply>,
  request: Omit<Request, keyof PartitionRequest>,
  deadlineMs: number,
) => Promise<Reply>;

/** Returns the large values of the records that the pages have taken from the views. */
export function valuesIn(
  pages: readonly StepsPage[],
  views: readonly CoordinatorView[],
): SavedValue[] {
  const referencesOf = new Map(
    views.flatMap(({ records }) => records).map(({ record, references }) => [record, references]),
  );
  return pages.flatMap(({ group, topic, records }) =>
    records.flatMap((record) => {
      const job = { group, topic, partition: record.partition, offset: record.offset };
      return (largeValuesIn(record.steps) ?? [])
        .map(({ name }, at) => ({ job, name, reference: referencesOf.get(record)![at] }));
    })
  );
}

function partitionOf(group: string): number {
  return valuePartitionOf(coordinatorPartitionOf(group));
}

export class ValueBackup {
  /** The pinned value partitions, by their numbers. */
  private readonly pinned = new Map<number, PartitionRef>();
  /** The value partitions that an earlier attempt has turned out to need. */
  private readonly needed = new Set<number>();

  constructor(
    private readonly context: BackupContext,
    private readonly backupId: string,
    private readonly call: PartitionCall,
  ) {}

  /** Pins the value partitions of some groups, if the cluster has any. It must precede the views. */
  async pin(groups: readonly string[]): Promise<void> {
    const numbers = new Set(groups.map(partitionOf)).union(this.needed);
    if (numbers.size === 0) return;
    const { backupId, context: { client, limits: { pinMs } } } = this;
    const request = { topics: [COORDINATOR_TOPIC], consistency: "linearizable" } as const;
    const { topics } = await client.managers.request(metadataMethod, request, REQUEST_MS);
    const partitions = topics[0].partitions.filter(({ partition }) => numbers.has(partition));
    if (partitions.length > 0) await client.latestMetadata(REQUEST_MS);
    await Promise.all(partitions.map(async ({ partition, raftGroupId }) => {
      const one = { topic: COORDINATOR_TOPIC, partition, raftGroupId };
      await this.call(one, pinValuesMethod, { backupId, pinMs, isRenewal: false }, REQUEST_MS);
      this.pinned.set(partition, one);
    }));
  }

  /** Returns false if a value had no pin when its view was taken, so that the cut must be repeated. */
  protects(values: readonly SavedValue[]): boolean {
    const numbers = new Set(values.map(({ job }) => partitionOf(job.group)));
    for (const number of numbers) this.needed.add(number);
    return numbers.isSubsetOf(this.pinned);
  }

  /** Renews the pins, or releases them if `pinMs` is 0. */
  async renew(pinMs: number): Promise<void> {
    const request = { backupId: this.backupId, pinMs, isRenewal: true };
    const partitions = [...this.pinned.values()];
    if (pinMs === 0) this.pinned.clear();
    await Promise.all(
      partitions.map((one) =>
        this.call(one, pinValuesMethod, request, pinMs === 0 ? RELEASE_MS : REQUEST_MS)
          .catch(ignoreBecause("the next read fails if the pin has expired"))
      ),
    );
  }

  /** Writes a `value` part for each value. */
  async copy(values: readonly SavedValue[]): Promise<void> {
    const { writer, drain, progress } = this.context;
    const start = (value: SavedValue) => awaitedLater(this.read(value));
    const reads = values.slice(0, VALUES_READ_AHEAD - 1).map(start);
    for (const [at, { job, name, reference: { id, bytes } }] of values.entries()) {
      await drain?.();
      const ahead = values.at(at + VALUES_READ_AHEAD - 1);
      if (ahead !== undefined) reads.push(start(ahead));
      const text = await reads.shift()!;
      writer.add({ kind: "value", job, value: { name, id, bytes }, text });
      progress.add(0, text?.length ?? 0);
    }
  }

  /** Returns null if the value was lost before it was pinned. */
  private async read({ job, reference }: SavedValue): Promise<Uint8Array | null> {
    const partition = this.pinned.get(partitionOf(job.group))!;
    const read = async (ranges: readonly OffsetRange[]) => {
      const request = { backupId: this.backupId, ranges };
      return recordsFrom(await this.call(partition, backupChunksMethod, request, REQUEST_MS), 0);
    };
    const text = new Uint8Array(reference.bytes);
    for (let from = 0; from < text.length;) {
      const piece = await readPiece({ read }, [reference], from, MAX_VALUE_PIECE_BYTES);
      if (piece.length === 0) return null;
      text.set(piece, from);
      from += piece.length;
    }
    return text;
  }
}
