/** This module implements `trilog produce --input jobs`, in which each line describes one job. */

import { unlessAborted } from "../../base/async/abort.ts";
import { utf8 } from "../../base/encoding/bytes.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { compactJson, partsOfJson } from "../../base/encoding/json_text.ts";
import { readTime } from "../../base/time/times.ts";
import { counted, parseDuration } from "../../base/text/units.ts";
import { visible } from "../../base/text/visible.ts";
import type { Client } from "../../client/client.ts";
import { type EncodedJob, encodeJob, topicForDelay } from "../../client/jobs/enqueue.ts";
import { enqueueBatch } from "../../client/jobs/enqueue_batch.ts";
import type { EnqueueOptions } from "../../client/jobs/enqueue_options.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";
import { identityOf } from "../../client/jobs/job_ids.ts";
import { headerList } from "../../client/jobs/job_message.ts";
import type { OutgoingHeader } from "../../client/producer/outgoing.ts";
import { printError, printLines, type ResultOutput } from "../../terminal/terminal.ts";
import { ReceiptFile } from "../verify/deno_receipt_file.ts";
import { receiptLine } from "../verify/receipts.ts";
import { decodeLine, objectOf, type Schedule } from "./message_readers.ts";

const BODIES = ["value", "text"];
const FIELDS = [
  ...BODIES,
  "key",
  "headers",
  "id",
  "priority",
  "delay",
  "at",
  "ttl",
  "uniqueFor",
  "singleton",
];

/** What the flags set for the jobs that do not say otherwise. */
export interface JobDefaults extends Schedule {
  readonly headers: readonly OutgoingHeader[];
  readonly uniqueForMs: number | undefined;
  readonly singleton?: EnqueueOptions["singleton"];
}

/** Returns the job of a line, or null for a blank line. Throws `invalid_argument`. */
export function readJob(line: Uint8Array, defaults: JobDefaults, nowMs: number): EncodedJob | null {
  const text = decodeLine(line).trim();
  if (text === "") return null;
  const fields = objectOf(text, BODIES);
  // A misspelt `delay` or `id` would run a job early or twice, so it is not ignored.
  const unknown = Object.keys(fields).find((name) => !FIELDS.includes(name));
  if (unknown !== undefined) {
    throw invalid(`the field ${visible(unknown)} is unknown; a job may have ${FIELDS.join(", ")}`);
  }
  const duration = (name: string) => {
    const given = fields[name] ?? undefined;
    const durationMs = typeof given === "string" ? parseDuration(given) : null;
    if (given === undefined || durationMs !== null) return durationMs ?? undefined;
    throw invalid(`its ${name} is not a duration such as "90s" or "1h"`);
  };
  const [delayMs, at, id] = [duration("delay"), fields.at ?? undefined, fields.id ?? undefined];
  if (delayMs !== undefined && at !== undefined) throw invalid("it has both at and delay");
  const time = at === undefined ? { timeMs: defaults.atMs } : readTime(at);
  if (!("timeMs" in time)) throw invalid(`its time ${time.fault}`);
  const options = {
    id,
    singleton: fields.singleton ?? (id === undefined ? undefined : defaults.singleton),
    key: fields.key,
    headers: [...headerList((fields.headers ?? []) as OutgoingHeader[]), ...defaults.headers],
    priority: fields.priority ?? defaults.priority,
    delayMs: delayMs ??
      (time.timeMs === undefined ? defaults.delayMs : Math.max(0, time.timeMs - nowMs)),
    expiresInMs: duration("ttl") ?? defaults.ttlMs,
    uniqueForMs: duration("uniqueFor") ?? (id === undefined ? undefined : defaults.uniqueForMs),
  };
  return encodeJob(bodyOf(fields, text), options as EnqueueOptions, nowMs);
}

/** A value is stored as JSON whose keys keep their order, and whose numbers keep their digits. */
function bodyOf(fields: Record<string, unknown>, line: string): string | Uint8Array {
  if (!("text" in fields)) return utf8(compactJson(partsOfJson(line).get("value")!));
  if ("value" in fields) throw invalid("it has both value and text");
  if (typeof fields.text === "string" && fields.text.isWellFormed()) return fields.text;
  throw invalid("its text is not a string of Unicode characters. Put JSON into the field value");
}

export interface JobLinesOptions extends ResultOutput {
  readonly defaults: JobDefaults;
  readonly deadlineMs: number;
  /** The path of the receipt file. */
  readonly receipts: string | undefined;
  readonly signal: AbortSignal;
}

/** Enqueues the jobs of the input in order, until it ends or a line is refused. */
export async function produceJobs(
  client: Client,
  topic: string,
  batches: AsyncGenerator<Uint8Array[], void, void>,
  { defaults, deadlineMs, receipts, signal, terminal, json }: JobLinesOptions,
): Promise<void> {
  const failures: unknown[] = [];
  const file = receipts === undefined
    ? null
    : new ReceiptFile(receipts, (e) => void failures.push(e));
  const totals = { lines: 0, produced: 0, duplicates: 0 };
  try {
    while (failures.length === 0) {
      const next = await unlessAborted(batches.next(), signal);
      if (next === null || next.done) break;
      const jobs: (EncodedJob & { readonly line: number })[] = [];
      try {
        for (const line of next.value) {
          totals.lines += 1;
          const job = readJob(line, defaults, client.clock.wallMs());
          if (job !== null && job.delayMs > 0) await topicForDelay(client, topic, job.delayMs);
          if (job !== null) jobs.push({ ...job, line: totals.lines });
        }
      } catch (thrown) {
        failures.push(errorInLine(thrown, totals.lines));
      }
      if (jobs.length === 0) continue;
      const requestId = client.newRequestId();
      const transport = {
        deadlineMs,
        identityOf: (at: number) => identityOf(`${requestId} ${at}`),
      };
      const printed: string[] = [];
      const refusals: TrilogError[] = [];
      for (const [at, result] of (await enqueueBatch(client, topic, jobs, transport)).entries()) {
        if (result instanceof Error) {
          refusals.push(errorInLine(result, jobs[at].line));
          continue;
        }
        totals[result.duplicate ? "duplicates" : "produced"] += 1;
        const { key, value } = jobs[at].message;
        if (!result.duplicate) file?.add(receiptLine(topic, { key, value }, result));
        printed.push(
          JSON.stringify({ ...result, address: formatJobAddress({ topic, ...result }) }),
        );
      }
      failures.unshift(...refusals.slice(0, 1));
      if (json) await printLines(terminal, printed);
    }
  } finally {
    file?.close();
    const { produced, duplicates } = totals;
    const skipped = duplicates === 0 ? "" : `, and skipped ${counted(duplicates, "duplicate")}`;
    if (!json) printError(terminal, `produced ${counted(produced, "job")}${skipped}`);
  }
  if (failures.length > 0) throw failures[0];
}

function errorInLine(thrown: unknown, line: number): TrilogError {
  const { code, message } = toTrilogError(thrown);
  return new TrilogError(code, `${message} (line ${line})`, { cause: thrown });
}

function invalid(reason: string): TrilogError {
  return new TrilogError("invalid_argument", `Cannot read job: ${reason}`);
}
