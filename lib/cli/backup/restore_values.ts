/** This module checks the large values of a backup, and sends them after the records of their jobs. */

import { visible } from "../../base/text/visible.ts";
import type { Client } from "../../client/client.ts";
import { callCoordinatorOf } from "../../client/connection/coordinators.ts";
import {
  largeValuesIn,
  MAX_VALUE_PIECE_BYTES,
  type NamedLargeValue,
  restoreValueMethod,
  type SavedJob,
  type StepsPage,
} from "../../protocol/mod.ts";
import { type BackupFile, type Part, throwCorrupt } from "./backup_file.ts";
import type { BackupContext } from "./backup_source.ts";
import { Pipeline } from "./concurrency.ts";
import { LONG_TIMEOUT_MS } from "./restore_batches.ts";

/** A restore has about this many values in memory. */
const CONCURRENT_VALUES = 8;

type ValuePart = Extract<Part, { kind: "value" }>;
export type JobValue = Pick<ValuePart, "job" | "value">;

function labelOf({ group, topic, partition, offset }: SavedJob): string {
  return `job ${topic}/${partition}/${offset} of group ${group}`;
}

function keyOf(job: SavedJob, { name, id, bytes }: NamedLargeValue): string {
  return JSON.stringify([labelOf(job), name, id, bytes]);
}

/** Checks that a backup has exactly one `value` part for each reference in its records. */
export class ValueCheck {
  readonly lost: JobValue[] = [];
  private readonly missing = new Set<string>();

  constructor(private readonly file: BackupFile) {}

  addRecords({ group, topic, records }: StepsPage): void {
    for (const { partition, offset, steps } of records) {
      for (const value of largeValuesIn(steps) ?? []) {
        this.missing.add(keyOf({ group, topic, partition, offset }, value));
      }
    }
  }

  addValue({ job, value, text }: ValuePart): void {
    if (!this.missing.delete(keyOf(job, value)) || (text !== null && text.length !== value.bytes)) {
      const subject = `the value of step ${visible(value.name)} of ${labelOf(job)}`;
      throwCorrupt(this.file, `${subject} does not match the job's record`);
    }
    if (text === null) this.lost.push({ job, value });
  }

  requireComplete(): void {
    if (this.missing.size > 0) throwCorrupt(this.file, "it lacks a large value of one of its jobs");
  }
}

/** Returns one warning for each job that has lost a value. */
export function lostValueWarnings(lost: readonly JobValue[]): string[] {
  return [...Map.groupBy(lost, ({ job }) => labelOf(job))].map(([label, [{ value }]]) =>
    `the servers had lost the value of step ${visible(value.name)} of ${label} before the ` +
    "backup, so that job becomes dead when it next runs"
  );
}

/** Sends the values among `parts` that belong to `topics`. A lost value keeps its empty reference. */
export async function sendValues(
  client: Client,
  parts: Iterable<Part> | AsyncIterable<Part>,
  topics: ReadonlySet<string>,
  progress: BackupContext["progress"],
): Promise<void> {
  const pipeline = new Pipeline(CONCURRENT_VALUES);
  for await (const part of parts) {
    if (part.kind !== "value" || part.text === null || !topics.has(part.job.topic)) continue;
    const { job, value, text } = part;
    await pipeline.add(keyOf(job, value), async () => {
      for (let from: number | null = 0; from !== null;) {
        from = await sendPiece(client, { job, value }, text, from);
      }
      progress.add(0, text.length);
    });
  }
  await pipeline.drain();
}

async function sendPiece(
  client: Client,
  { job, value }: JobValue,
  text: Uint8Array,
  from: number,
): Promise<number | null> {
  const request = { job, value, from, piece: text.subarray(from, from + MAX_VALUE_PIECE_BYTES) };
  const method = restoreValueMethod;
  return (await callCoordinatorOf(client, job.group, method, request, LONG_TIMEOUT_MS)).next;
}
