/**
 * MACHINE. This module stores the failed attempts of the unfinished jobs of one coordinator
 * partition. Its size is bounded: a job keeps its first attempt and its last nine, equal texts of a
 * group are stored once, and when the log is full the largest group loses its oldest records.
 */

import { utf8 } from "../../../base/encoding/bytes.ts";
import * as t from "../../../base/encoding/codec.ts";
import { mixOf } from "../../../base/encoding/mix.ts";
import type { Packable } from "../../../base/encoding/msgpack.ts";
import { type FailedAttempt, textIndexFields } from "../../../protocol/jobs/jobs.ts";
import { textAt, TextTable } from "./text_table.ts";
import { DEFAULT_LIMITS, type ServerLimits } from "../../../base/server_limits.ts";

export const MAX_ATTEMPTS_PER_JOB = 10;
/**
 * Each record counts as this many bytes towards the limit. Each text counts as this many bytes plus
 * its own size.
 */
export const RECORD_BYTES = 100;

/** The fields that identify a share partition. */
interface Owner {
  readonly group: string;
  readonly number: number;
}

interface SharedText {
  readonly text: string;
  readonly bytes: number;
  references: number;
}

interface FailureRecord extends FailedAttempt {
  readonly sharePartition: number;
  readonly offset: number;
}

class GroupFailures {
  /** All records, oldest first. */
  readonly records = new Set<FailureRecord>();
  /** The records of each job, by share partition and offset. */
  readonly jobs = new Map<number, Map<number, readonly FailureRecord[]>>();
  private readonly texts = new Map<string, SharedText>();
  bytes = 0;

  add(sharePartition: number, offset: number, failure: FailedAttempt): void {
    const record = {
      sharePartition,
      offset,
      attempt: failure.attempt,
      atMs: failure.atMs,
      worker: this.retain(failure.worker),
      message: this.retain(failure.message),
      stack: failure.stack === null ? null : this.retain(failure.stack),
    };
    const jobs = this.jobs.get(sharePartition) ?? new Map<number, readonly FailureRecord[]>();
    const records = [...jobs.get(offset) ?? [], record];
    this.jobs.set(sharePartition, jobs.set(offset, records));
    this.records.add(record);
    this.bytes += RECORD_BYTES;
    if (records.length > MAX_ATTEMPTS_PER_JOB) this.remove(records[1]);
  }

  remove(record: FailureRecord): void {
    const { sharePartition, offset, worker, message, stack } = record;
    const jobs = this.jobs.get(sharePartition)!;
    const others = jobs.get(offset)!.filter((other) => other !== record);
    if (others.length > 0) jobs.set(offset, others);
    else jobs.delete(offset);
    if (jobs.size === 0) this.jobs.delete(sharePartition);
    this.records.delete(record);
    this.bytes -= RECORD_BYTES;
    for (const text of [worker, message, stack]) if (text !== null) this.release(text);
  }

  /** Returns the group's one copy of a text. */
  private retain(text: string): string {
    let shared = this.texts.get(text);
    if (shared === undefined) {
      shared = { text, bytes: utf8(text).length + RECORD_BYTES, references: 0 };
      this.texts.set(text, shared);
      this.bytes += shared.bytes;
    }
    shared.references += 1;
    return shared.text;
  }

  private release(text: string): void {
    const shared = this.texts.get(text)!;
    shared.references -= 1;
    if (shared.references > 0) return;
    this.texts.delete(text);
    this.bytes -= shared.bytes;
  }
}

export class FailureLog {
  private readonly groups = new Map<string, GroupFailures>();

  constructor(private readonly limits: ServerLimits = DEFAULT_LIMITS) {}

  /** The size that counts towards the limit. */
  get bytes(): number {
    return this.groups.values().reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Adds a record. The caller must call {@link trim} after the last record of an entry. */
  add({ group, number }: Owner, offset: number, failure: FailedAttempt): void {
    if (!this.groups.has(group)) this.groups.set(group, new GroupFailures());
    this.groups.get(group)!.add(number, offset, failure);
  }

  /** Returns the failed attempts of a job, oldest first. */
  of({ group, number }: Owner, offset: number): readonly FailedAttempt[] {
    return this.groups.get(group)?.jobs.get(number)?.get(offset) ?? [];
  }

  /** Returns the offsets from `from` on of the jobs that have records, in ascending order. */
  offsetsOf({ group, number }: Owner, from = 0): Float64Array {
    const offsets = this.groups.get(group)?.jobs.get(number)?.keys();
    return Float64Array.from(offsets?.filter((offset) => offset >= from) ?? []).sort();
  }

  /** Deletes the records of the jobs in [from, to) for which `isFinished` returns true. */
  forget(
    owner: Owner,
    from = 0,
    to = Infinity,
    isFinished: (offset: number) => boolean = () => true,
  ): void {
    const group = this.groups.get(owner.group);
    const jobs = group?.jobs.get(owner.number);
    if (group === undefined || jobs === undefined) return;
    const forgetJob = (offset: number) => {
      const records = jobs.get(offset);
      if (records === undefined || !isFinished(offset)) return;
      for (const record of records) group.remove(record);
    };
    if (to - from <= jobs.size) {
      for (let offset = from; offset < to; offset += 1) forgetJob(offset);
    } else {
      for (const offset of jobs.keys()) if (offset >= from && offset < to) forgetJob(offset);
    }
    if (group.records.size === 0) this.groups.delete(owner.group);
  }

  /** Deletes the oldest records of the largest groups until the log is within a limit. */
  trim(maxBytes: number = this.limits.failuresBytes): void {
    // The iterators are kept, because a new one would skip all deleted records again.
    const oldest = new Map<GroupFailures, Iterator<FailureRecord>>();
    while (this.bytes > maxBytes) {
      const [name, group] = this.groups.entries().reduce((largest, other) =>
        (other[1].bytes - largest[1].bytes || (other[0] < largest[0] ? 1 : -1)) > 0
          ? other
          : largest
      );
      if (!oldest.has(group)) oldest.set(group, group.records.values());
      group.remove(oldest.get(group)!.next().value);
      if (group.records.size === 0) this.groups.delete(name);
    }
  }

  /** Returns a checksum, which is 0 for an empty log. */
  checksum(): number {
    return this.groups.values().reduce(
      (sum, { records, bytes }) => (sum + mixOf(records.size, bytes)) >>> 0,
      0,
    );
  }

  /** Encodes the log canonically. An empty log is null, which snapshots omit. */
  store(): Packable {
    if (this.groups.size === 0) return null;
    return storedLog.encode(
      [...this.groups.keys()].sort().map((group) => {
        const table = new TextTable();
        const records = [...this.groups.get(group)!.records].map((record) => ({
          ...record,
          ...indexesOf(table, record),
        }));
        return { group, texts: table.texts, records };
      }),
    );
  }

  /** Decodes the result of `store`. Throws `malformed`. */
  static restore(packed: Packable, limits?: ServerLimits): FailureLog {
    const log = new FailureLog(limits);
    for (const { group, texts, records } of storedLog.decode(packed ?? [], "failed attempts")) {
      for (const { sharePartition: number, offset, attempt, atMs, ...indexes } of records) {
        log.add({ group, number }, offset, { attempt, atMs, ...textsOf(texts, indexes) });
      }
    }
    return log;
  }
}

type Texts = Pick<FailedAttempt, "worker" | "message" | "stack">;

/** Adds the texts of a record to a table, and returns their indexes. */
export function indexesOf(table: TextTable, { worker, message, stack }: Texts) {
  return {
    worker: table.indexOf(worker),
    message: table.indexOf(message),
    stack: stack === null ? null : table.indexOf(stack),
  };
}

/** Looks up the texts of a record. Throws `malformed` if an index is out of range. */
export function textsOf(
  texts: readonly string[],
  { worker, message, stack }: { worker: number; message: number; stack: number | null },
): Texts {
  return {
    worker: textAt(texts, worker),
    message: textAt(texts, message),
    stack: stack === null ? null : textAt(texts, stack),
  };
}

const storedLog = t.list(t.record({
  group: t.name,
  texts: t.list(t.text),
  records: t.list(t.record({
    sharePartition: t.whole,
    offset: t.whole,
    attempt: t.whole,
    atMs: t.whole,
    ...textIndexFields,
  })),
}));
