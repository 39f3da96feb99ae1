/** This module turns the outbox table's rows for one queue into jobs, and deletes the rows. */

import { JsonText } from "../../base/encoding/json_text.ts";
import type { Clock } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { withTimeout } from "../../base/async/retry.ts";
import { counted } from "../../base/text/units.ts";
import { printable } from "../../base/text/visible.ts";
import { isIdOfRow } from "../../protocol/jobs/idempotency_key.ts";
import { asError, reportedErrorOf } from "../workers/job_errors.ts";
import { describeIssues, refusalOf } from "../jobs/job_json.ts";
import type { OutboxRow, OutboxTable } from "./outbox_table.ts";
import type { EventTopic } from "../events/event.ts";
import type { Queue } from "../queues/queue.ts";
import { AddManyError } from "../queues/queue_batches.ts";
import type { AddOptions, JobToAdd } from "../queues/queue_types.ts";
import type { InvalidOutboxRow } from "./relay_types.ts";
import type { StandardSchema } from "../queues/standard_schema.ts";
import { readJson } from "../values/json_values.ts";
import type { ValueOptions } from "../values/value_options.ts";

/** With the 30 seconds for which a request is repeated, this is the shortest lifetime of an id. */
const MAX_READ_AGE_MS = 30_000;
const VALIDATION_MS = 10_000;

/** A queue or an event. Only a queue can look up its jobs, because an event has no work group. */
export type RowTarget = Queue | EventTopic;

export interface MoverOptions {
  readonly batchSize: number;
  readonly uniqueForMs: number;
  readonly report: (error: Error, row: InvalidOutboxRow | null) => void;
}

export class RowMover {
  /**
   * The rows that have become jobs and have not been seen to disappear. They are never sent again,
   * since the database may refuse their deletion for longer than the queue remembers their ids.
   */
  private readonly sent = new Set<string>();
  private needsDeletion = false;
  /** Returns the age of the last batch if that was complete and none of its rows had a job already. */
  private ageOfNewBatch: (() => number) | null = null;

  constructor(
    private readonly clock: Clock,
    private readonly table: OutboxTable,
    private readonly queue: RowTarget,
    private readonly options: MoverOptions,
  ) {}

  /** Moves the oldest rows, and returns whether more may be waiting. */
  async moveBatch(): Promise<boolean> {
    const { table, queue, options: { batchSize } } = this;
    await this.deleteSent();
    const ageOfRead = stopwatch(this.clock);
    const rows = await table.read(queue.name, batchSize);
    if (rows.some(({ id }) => this.sent.has(id))) {
      this.needsDeletion = true;
      const reason = "they are still there after their deletion. Check the permissions of the " +
        "relay's database user, and that its statements are committed";
      throw new TrilogError(
        "invalid_argument",
        `Cannot delete rows of table ${table.name}: ${reason}`,
      );
    }
    this.sent.clear();
    if (rows.length === 0) return false;
    try {
      await this.findEarlierJobs(rows);
      const unsent = rows.filter(({ id }) => !this.sent.has(id));
      await this.send(await this.validRows(unsent), () => requireRecentRead(ageOfRead()));
      if (unsent.length === rows.length) this.ageOfNewBatch = ageOfRead;
    } finally {
      this.needsDeletion = this.sent.size > 0;
      await this.deleteSent();
    }
    return rows.length === batchSize;
  }

  private async deleteSent(): Promise<void> {
    if (this.needsDeletion) await this.table.delete([...this.sent]);
    this.needsDeletion = false;
  }

  /**
   * Counts the old rows as sent whose jobs the queue still knows, which it does for longer than it
   * drops their repetitions. Such rows are the oldest, so the rest of a backlog needs no lookups.
   */
  private async findEarlierJobs(rows: readonly OutboxRow[]): Promise<void> {
    const followsNewRows = (this.ageOfNewBatch?.() ?? Infinity) < MAX_READ_AGE_MS;
    this.ageOfNewBatch = null;
    const { queue } = this;
    if (followsNewRows || !("requireJob" in queue)) return;
    const old = rows.filter((row) => row.ageMs > MAX_READ_AGE_MS && isIdOfRow(jobIdOf(row)));
    const failures: unknown[] = [];
    await Promise.all(
      old.map((row) =>
        queue.requireJob(jobIdOf(row)).then(() => this.sent.add(row.id), (thrown) => {
          if (!isFinalLookupError(thrown)) failures.push(thrown);
        })
      ),
    );
    // A queue with a very long backlog cannot tell, and its rows must not wait until that has shrunk.
    if (failures.length > 0 && (await queue.counts()).unscanned === 0) throw failures[0];
  }

  /** Marks the rows that the queue's validator refuses, and returns the others. */
  private async validRows(rows: readonly OutboxRow[]): Promise<readonly OutboxRow[]> {
    const { declared, declared: { input } } = this.queue;
    if (input === undefined) return rows;
    const checks = await Promise.all(
      rows.map((row) => checkRow(this.clock, input, row, declared)),
    );
    const [valid, failures]: [OutboxRow[], Error[]] = [[], []];
    for (const [at, { refusal, reason, failure }] of checks.entries()) {
      if (refusal === undefined) valid.push(rows[at]);
      else await this.markInvalid(rows[at], refusal, reason);
      if (failure !== undefined) failures.push(failure);
    }
    if (failures.length > 0) {
      const [cause] = failures;
      const message = `Cannot validate ${counted(failures.length, "row")} for queue ` +
        `${this.queue.name}: ${printable(cause.message)}. The worker validates each job again`;
      this.options.report(new TrilogError("unavailable", message, { cause }), null);
    }
    return valid;
  }

  private async send(rows: readonly OutboxRow[], requireRecent: () => void): Promise<void> {
    // An empty call creates the queue, so that its invalid settings are not blamed on a row.
    await this.queue.addRows([], { requestIds: [], requireRecent });
    try {
      const jobs = rows.map((row) => jobOf(row, this.options.uniqueForMs));
      const requestIds = rows.map(({ id }, at) => `outbox/${id}/${jobs[at].id}`);
      await this.queue.addRows(jobs, { requestIds, requireRecent });
      for (const { id } of rows) this.sent.add(id);
    } catch (thrown) {
      const added = thrown instanceof AddManyError ? thrown.jobs : [];
      for (const [at, job] of added.entries()) if (job !== null) this.sent.add(rows[at].id);
      if (!isCausedByRow(thrown)) throw thrown;
      // Bisection finds the invalid rows, and sends the others in order.
      const unsent = rows.filter(({ id }) => !this.sent.has(id));
      if (unsent.length === 0) throw thrown;
      const reason = thrown instanceof AddManyError ? thrown.cause : thrown;
      if (unsent.length === 1) return await this.markInvalid(unsent[0], thrown, reason);
      const middle = unsent.length >> 1;
      await this.send(unsent.slice(0, middle), requireRecent);
      await this.send(unsent.slice(middle), requireRecent);
    }
  }

  /** `detail` is the error or the text that says what is wrong with the row. */
  private async markInvalid({ id }: OutboxRow, failure: unknown, detail = failure): Promise<void> {
    const { table, queue: { name: queue } } = this;
    const reason = printable(reportedErrorOf(detail).message);
    if (!await table.markInvalid(id, reason)) return;
    const message = `Cannot relay row ${id} of table ${table.name} to queue ${queue}: ${reason}. ` +
      "Correct the row and set its column error to NULL, or delete the row";
    const error = new TrilogError("invalid_argument", message, { cause: asError(failure) });
    this.options.report(error, { id, queue });
  }
}

/** Both clocks are read, because the monotonic one does not advance while the machine is suspended. */
function stopwatch(clock: Clock): () => number {
  const [monotonicMs, wallMs] = [clock.monotonicMs(), clock.wallMs()];
  return () => Math.max(clock.monotonicMs() - monotonicMs, clock.wallMs() - wallMs);
}

/** Another relay may have sent and deleted the rows of an old read, and the queue may have forgotten them. */
function requireRecentRead(ageMs: number): void {
  if (ageMs <= MAX_READ_AGE_MS) return;
  const reason = `they were read more than ${MAX_READ_AGE_MS / 1_000} seconds ago, so another ` +
    "relay may have sent them meanwhile. This relay reads the table again, and loses no row";
  throw new TrilogError("unavailable", `Cannot send the rows: ${reason}`);
}

/** Whether a job is unknown, or can never be looked up by this relay. */
function isFinalLookupError(thrown: unknown): boolean {
  const { code } = asError(thrown) as TrilogError;
  return ["no_such_job", "no_such_group", "not_authorized"].includes(code);
}

function jobIdOf(row: OutboxRow): string {
  return `outbox-${row.id}`;
}

/** A validator that throws or hangs may depend on a service, so that says nothing about the row. */
async function checkRow(
  clock: Clock,
  input: StandardSchema,
  { data, dataBytes }: OutboxRow,
  values: ValueOptions,
): Promise<{ refusal?: unknown; reason?: string; failure?: Error }> {
  // Such data was not loaded, and `jobOf` refuses its row.
  if (dataBytes > limits.largeMessageBytes) return {};
  let value: unknown;
  try {
    value = data === null ? undefined : parsedColumn("data", data, values);
  } catch (refusal) {
    return { refusal };
  }
  try {
    const validate = async () => await input["~standard"].validate(value);
    const { issues } = await withTimeout(clock, VALIDATION_MS, validate(), () => {
      const reason = `the validator did not answer within ${VALIDATION_MS / 1_000} seconds`;
      return new TrilogError("deadline_exceeded", reason);
    });
    if (!issues) return {};
    return { refusal: refusalOf(issues, "add the row"), reason: describeIssues(issues) };
  } catch (thrown) {
    return { failure: asError(thrown) };
  }
}

/**
 * An error without a code comes from options that cannot be encoded. The class is not compared,
 * because the queue may come from another copy of the library.
 */
function isCausedByRow(thrown: unknown): boolean {
  const { name, code } = asError(thrown) as TrilogError;
  return name !== "TrilogError" || code === "invalid_argument" || code === "message_too_large";
}

function jobOf(row: OutboxRow, uniqueForMs: number): JobToAdd<unknown> {
  if (row.dataBytes > limits.largeMessageBytes) {
    const reason = `it has ${row.dataBytes} bytes, which is more than any topic accepts. ` +
      "Give the job a reference to the data instead";
    throw new TrilogError("message_too_large", `Cannot use column data: ${reason}`);
  }
  if (row.data !== null) parsedColumn("data", row.data);
  const given = parsedColumn("options", row.options ?? "null") ?? {};
  if (typeof given !== "object" || Array.isArray(given) || "data" in given) {
    const reason = "in the outbox table, that column must hold a JSON object with options of " +
      'queue.add, such as {"delayMs": 1000}. The input of the job belongs in the column data';
    throw new TrilogError("invalid_argument", `Cannot use column options: ${reason}`);
  }
  // SQL's functions for JSON write null for an absent value.
  const options: AddOptions = Object.fromEntries(
    Object.entries(given).filter(([, value]) => value !== null),
  );
  const data = row.data === null ? undefined : new JsonText(row.data);
  return {
    id: jobIdOf(row),
    uniqueForMs,
    ...options,
    ...timesLeft(options, row.ageMs),
    data,
  };
}

function parsedColumn(name: string, text: string, values?: ValueOptions): unknown {
  try {
    return readJson(text, values);
  } catch {
    throw new TrilogError("invalid_argument", `Cannot use column ${name}: it is not JSON`);
  }
}

/** Counts the delay and the expiry from the row's insertion. The queue refuses invalid values. */
function timesLeft({ delayMs = 0, expiresInMs }: AddOptions, ageMs: number): AddOptions {
  const reduced = (durationMs: number, byMs: number) =>
    typeof durationMs === "number" && durationMs > 0 ? Math.max(0, durationMs - byMs) : durationMs;
  return {
    delayMs: reduced(delayMs, ageMs),
    expiresInMs: expiresInMs && reduced(expiresInMs, Math.max(0, ageMs - delayMs)),
  };
}
