/**
 * PURE. This module collects the errors of one dispatch round. They are written in the same entry
 * as the changes that end the attempts, so that no crash separates the two.
 */

import { utf8 } from "../../../base/encoding/bytes.ts";
import * as t from "../../../base/encoding/codec.ts";
import { limits } from "../../../base/limits.ts";
import type { Delivery, JobError, WorkResult } from "../../../protocol/jobs/work.ts";
import { bytesOfAllSent } from "../../../protocol/jobs/job_messages.ts";
import { HOLD_NOTE } from "../../../protocol/jobs/job_versions.ts";
import { textIndexFields } from "../../../protocol/jobs/jobs.ts";
import { FIELD_BYTES } from "../results/result_batch.ts";
import { indexesOf } from "./failure_log.ts";
import { TextTable } from "./text_table.ts";
import { abbreviatedWorkerId } from "../worker_ids.ts";

/** The size of the message and the stack of one error together. */
export const MAX_ERROR_BYTES = 2_048;
/** The size of the errors and the values of results in one entry. */
export const ENTRY_ERROR_BYTES = limits.entryBytes / 2;
/**
 * The part of {@link ENTRY_ERROR_BYTES} that workers' reports may fill. The errors of expired
 * leases use the rest.
 */
const REPORTED_ERROR_BYTES = ENTRY_ERROR_BYTES * 3 / 4;
/** An upper bound for the encoded size of an attempt without its texts. */
const ATTEMPT_BYTES = 64;
/** An upper bound for the size of a worker's name and host. */
const WORKER_BYTES = 512;
const ELLIPSIS = "…";

export const NO_REASON: JobError = { message: "The worker reported no reason", stack: null };
export const LEASE_EXPIRED: JobError = {
  message: "The lease expired, because the worker stopped, stalled or lost its connection",
  stack: null,
};

/**
 * The errors of one entry. Each applies to the jobs in [from, to) whose current delivery has the id
 * `delivery`.
 */
export const entryFailures = t.record({
  texts: t.list(t.text),
  attempts: t.list(t.record({
    sharePartition: t.whole,
    from: t.whole,
    to: t.whole,
    delivery: t.whole,
    ...textIndexFields,
  })),
});
export type EntryFailures = t.Decoded<typeof entryFailures>;

/** A job that has died without a worker that could call `onDead`. */
export interface UnseenDeath extends Delivery {
  readonly attempt: number;
  /** The message of the last attempt's error. */
  readonly message: string;
}

export interface WorkerName {
  readonly id: string;
  readonly client: string;
  readonly host: string;
}

export class FailureBatch {
  private readonly table = new TextTable();
  private readonly attempts: (EntryFailures["attempts"][number] & { to: number })[] = [];

  /**
   * Records why a delivery failed. `worker` is null if the coordinator does not know it. The errors
   * that workers report always fit into the entry (see {@link countFitting}). If very many leases
   * expire at once, the errors that do not fit are not recorded.
   */
  add({ sharePartition, offset, delivery }: Delivery, worker: WorkerName | null, error: JobError) {
    const bytes = this.table.bytes + (this.attempts.length + 1) * ATTEMPT_BYTES;
    if (bytes + WORKER_BYTES + MAX_ERROR_BYTES > ENTRY_ERROR_BYTES) return;
    const name = worker === null
      ? ""
      : `${worker.client || abbreviatedWorkerId(worker.id)}@${worker.host}`;
    const indexes = indexesOf(this.table, { worker: name, ...clippedError(error) });
    const last = this.attempts.at(-1);
    const isContiguous = last?.sharePartition === sharePartition && last.to === offset &&
      last.delivery === delivery && last.worker === indexes.worker &&
      last.message === indexes.message && last.stack === indexes.stack;
    if (isContiguous) last.to += 1;
    else this.attempts.push({ sharePartition, from: offset, to: offset + 1, delivery, ...indexes });
  }

  /** Records the error of a reported outcome, if it has one or is a failed attempt. */
  addResult(result: WorkResult, worker: WorkerName): void {
    const error = errorOf(result);
    if (error !== null) this.add(result, worker, error);
  }

  encode(): EntryFailures | null {
    return this.attempts.length === 0 ? null : { texts: this.table.texts, attempts: this.attempts };
  }
}

function errorOf({ outcome, error }: WorkResult): JobError | null {
  if (outcome === "done") return null;
  return error ?? (outcome === "release" ? null : NO_REASON);
}

/** Returns an upper bound for the space that the error or the value of a report takes in an entry. */
function reportBytesOf(result: WorkResult): number {
  // A UTF-16 code unit takes at most three bytes.
  if (result.outcome === "done") {
    const { completion } = result;
    return FIELD_BYTES + 3 * (completion?.value?.length ?? 0) +
      bytesOfAllSent(completion?.messages);
  }
  const error = errorOf(result);
  if (error === null) return 0;
  const noteBytes = result.isMismatch ? HOLD_NOTE.length : 0;
  const textBytes = noteBytes + 3 * (error.message.length + (error.stack?.length ?? 0));
  return ATTEMPT_BYTES + (error === NO_REASON ? 0 : Math.min(textBytes, MAX_ERROR_BYTES));
}

/** Returns how many of the first items fit into one entry. At least one does if it is empty. */
function countWithin<Item>(
  items: readonly Item[],
  bytesOf: (item: Item) => number,
  usedBytes = 0,
): number {
  let bytes = usedBytes;
  const firstOver = items.findIndex((item) => (bytes += bytesOf(item)) > REPORTED_ERROR_BYTES);
  return firstOver < 0 ? items.length : Math.max(usedBytes === 0 ? 1 : 0, firstOver);
}

/** Returns how many of the first results of one request fit into an entry. */
export function countFittingResults(results: readonly WorkResult[]): number {
  return countWithin(results, reportBytesOf);
}

/** Returns how many of the first requests fit into an entry. The others wait for the next round. */
export function countFitting(
  requests: readonly { readonly request: { readonly results: readonly WorkResult[] } }[],
  usedBytes = 0,
): number {
  return countWithin(requests, ({ request: { results } }) => {
    const bytes = results.reduce((sum, result) => sum + reportBytesOf(result), 0);
    return bytes === 0 ? 0 : bytes + WORKER_BYTES;
  }, usedBytes);
}

/** Shortens an error to {@link MAX_ERROR_BYTES}. If both parts are long, each gets half. */
export function clippedError({ message, stack }: JobError): JobError {
  if (3 * (message.length + (stack?.length ?? 0)) <= MAX_ERROR_BYTES) return { message, stack };
  const stackBytes = utf8(stack?.slice(0, MAX_ERROR_BYTES) ?? "").length;
  const shortMessage = clipped(
    message,
    MAX_ERROR_BYTES - Math.min(stackBytes, MAX_ERROR_BYTES / 2),
  );
  const remainingBytes = MAX_ERROR_BYTES - utf8(shortMessage).length;
  return { message: shortMessage, stack: stack === null ? null : clipped(stack, remainingBytes) };
}

const encoder = new TextEncoder();

/** Returns the start of a text that fits into `maxBytes` of UTF-8, without splitting a character. */
function clipped(text: string, maxBytes: number): string {
  const fitting = (bytes: number) => encoder.encodeInto(text, new Uint8Array(bytes)).read;
  if (fitting(maxBytes) === text.length) return text;
  return text.slice(0, fitting(maxBytes - utf8(ELLIPSIS).length)) + ELLIPSIS;
}
