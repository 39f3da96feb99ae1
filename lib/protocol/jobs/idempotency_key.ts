/** This module derives the key by which other systems recognise the repetition of a job. */

import { createHash } from "node:crypto";
import { displayText, EMPTY_BYTES } from "../../base/encoding/bytes.ts";
import type { RecordHeader } from "../batch/batch_writer.ts";
import { ID_HEADER } from "../../protocol/jobs/job_ids.ts";
import { keyHeaderIn } from "../../protocol/jobs/parent_link.ts";
import { formatJobAddress, type JobAddress } from "../jobs/job_address.ts";

/** Whether a job id is the one that a relay derives from the random id of a row. */
export function isIdOfRow(id: string): boolean {
  return /^outbox-[0-9a-f]{8}(-?[0-9a-f]{4}){3}-?[0-9a-f]{12}$/.test(id);
}

/**
 * Returns 32 hexadecimal digits. The address alone would repeat after a topic is created again.
 * Applications store these keys, so the function must never change. The key of a child derives from
 * that of its parent, so it stays the same if a restore makes the parent create the child again.
 * Likewise, the key of a relayed job derives from its row, which may become a second job. A
 * stored message must first get the headers with which it is delivered (`asDelivered`).
 */
export function idempotencyKeyOf(
  group: string,
  job: JobAddress & {
    readonly timestampMs: number;
    readonly value: Uint8Array | null;
    readonly headers: readonly RecordHeader[];
  },
): string {
  const header = keyHeaderIn(job.headers, group);
  if (header !== null) return stepKeyOf(header.idempotencyKey, "");
  const id = displayText(
    job.headers.findLast(({ key }) => key === ID_HEADER)?.value ?? EMPTY_BYTES,
  );
  const origin = isIdOfRow(id)
    ? `${job.topic}\n${id}`
    : `${formatJobAddress(job)}\n${job.timestampMs}`;
  return createHash("sha256")
    .update(`${group}\n${origin}\n`)
    .update(job.value ?? EMPTY_BYTES)
    .digest("hex").slice(0, 32);
}

/** Returns the key of a step of the job that has the key `jobKey`. It must never change either. */
export function stepKeyOf(jobKey: string, name: string): string {
  return createHash("sha256").update(`${jobKey}\n${name}`).digest("hex").slice(0, 32);
}

/** Returns the key of a job after its restarts. No step has that key, because no name has a newline. */
export function restartKeyOf(jobKey: string, restarts: number): string {
  return restarts === 0 ? jobKey : stepKeyOf(jobKey, `\nrestart ${restarts}`);
}
