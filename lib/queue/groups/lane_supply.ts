/**
 * The jobs of one partition that may be handed out: those that wait for another try and are due, and
 * the messages that were never handed out, read ahead. The leader reads each batch once for all
 * workers. Nothing here is replicated: a new leader begins with what the table says.
 */

import { displayText } from "../../base/bytes.ts";
import { Heap } from "../../base/heap.ts";
import type { BatchRecord } from "../batch/batch_reader.ts";
import type { Place } from "../protocol/homes.ts";
import { EXPIRES_HEADER, NOT_BEFORE_HEADER } from "../protocol/work.ts";
import type { Change, ChangeKind } from "./changes.ts";
import { KeyOrder } from "./key_order.ts";
import type { Lane } from "./machine.ts";
import { later } from "./work_rules.ts";
import type { WorkTable } from "./work_table.ts";

/** Messages of a partition that follow each other. */
export interface Part {
  /** From the offset that was asked for on, or from the first that is kept. */
  readonly records: readonly BatchRecord[];
  readonly startOffset: number;
  readonly endOffset: number;
}

/** The queue, as the coordinator of work groups reads it. */
export interface Messages {
  /** The partitions of a topic; rejects with `no_such_topic`. */
  partitions(topic: string): Promise<readonly Place[]>;
  offset(place: Place, at: "earliest" | "latest"): Promise<number>;
  read(place: Place, offset: number): Promise<Part>;
  /** Sends a copy of a dead job; to send it again changes nothing. */
  bury(place: Place, lane: Lane, record: BatchRecord, tries: number): Promise<void>;
}

/** The offset behind what a read has covered. */
export function endOf({ records, endOffset }: Part): number {
  return (records.at(-1)?.offset ?? endOffset - 1) + 1;
}

export interface SupplyOptions {
  readonly table: WorkTable;
  readonly ordered: boolean;
  /** Reads from an offset on; where there is nothing yet the answer may take a while. */
  readonly read: (offset: number) => Promise<Part>;
  /** There may be more to hand out. */
  readonly onNews: () => void;
  readonly onFailed: (thrown: unknown) => void;
  /** The table is full, for the first time under this leader. */
  readonly onFull: () => void;
}

/** Takes note of what is to become of jobs. */
export type Note = (kind: ChangeKind, from: number, to: number, untilMs?: number) => void;

interface Due {
  readonly untilMs: number;
  readonly from: number;
  readonly to: number;
}

/** What a read has brought for the offsets [from, to). */
interface Loaded {
  readonly from: number;
  readonly to: number;
  readonly startOffset: number;
  readonly records: ReadonlyMap<number, BatchRecord>;
}

/** Messages are read ahead while fewer are at hand. */
const LOW_RECORDS = 256;
/** No more is read while so many jobs wait for others of their keys. */
const MOST_BLOCKED = 10_000;
/** Later times would be no safe integers when they are rounded and stored. */
const LATEST_MS = 2 ** 50;

export class LaneSupply {
  private readonly due = new Heap<Due>((left, right) =>
    left.untilMs - right.untilMs || left.from - right.from
  );
  /** Due jobs with their messages. */
  private again: BatchRecord[] = [];
  private fresh: BatchRecord[] = [];
  /** Due jobs whose messages retention has taken. */
  private readonly missing: { readonly offset: number; readonly kind: "lose" | "pass" }[] = [];
  /** Where reading goes on. */
  private nextRead: number;
  /** Before it, retention has taken the messages. */
  private startOffset = 0;
  /** The first job that no change has named, as soon as those that were noted are in the log. */
  private next: number;
  /** Jobs that this turn has named: the table does not know it before the entry is committed. */
  private readonly named = new Set<number>();
  /** The last read for due jobs: their neighbours are often due next. */
  private loaded: Loaded | null = null;
  private wasFull = false;
  private isReading = false;
  private isLoading = false;
  private readonly keys: KeyOrder | null;
  /** What earlier leaders have handed out says which keys have a job under way: read up to here. */
  private learnedTo: number;
  /** Until it is all read, nothing is handed out. */
  private readonly learnTo: number;
  /**
   * Running jobs of an ordered group whose keys have not been read. One whose message compaction or
   * retention has removed may hold any key, so nothing is delivered until that delivery ends.
   */
  private readonly unknownKeys = new Set<number>();

  constructor(private readonly options: SupplyOptions) {
    const { table, ordered } = options;
    this.nextRead = this.next = table.next;
    this.keys = ordered ? new KeyOrder() : null;
    this.learnTo = table.next;
    this.learnedTo = ordered ? table.first : this.learnTo;
    for (const { state, from, to, mark } of table.list()) {
      if (state === "waiting") this.due.push({ untilMs: mark, from, to });
      if (state !== "taken" || !ordered) continue;
      for (let offset = from; offset < to; offset += 1) this.unknownKeys.add(offset);
    }
  }

  /** The next job for a worker, if there is one now; notes its change, and those of skipped jobs. */
  take(nowMs: number, note: Note): BatchRecord | null {
    for (const { offset, kind } of this.missing.splice(0)) note(kind, offset, offset + 1);
    if (this.learnedTo < this.learnTo || this.isUnknownKeyRunning()) return null;
    for (let record = this.again.shift(); record !== undefined; record = this.again.shift()) {
      if (this.isWaiting(record.offset, nowMs) && this.mayGo(record, nowMs, note)) return record;
    }
    if (this.options.table.isFull) {
      if (!this.wasFull) this.options.onFull();
      this.wasFull = true;
      return null;
    }
    return this.takeFresh(nowMs, note);
  }

  private isUnknownKeyRunning(): boolean {
    for (const offset of this.unknownKeys) {
      if (this.options.table.at(offset)?.state === "taken") return true;
      this.unknownKeys.delete(offset);
    }
    return false;
  }

  private takeFresh(nowMs: number, note: Note): BatchRecord | null {
    for (let record = this.fresh.shift(); record !== undefined; record = this.fresh.shift()) {
      const { offset } = record;
      this.passOver(offset, note);
      this.next = offset + 1;
      const pauseMs = timeIn(record, NOT_BEFORE_HEADER) - nowMs;
      if (pauseMs > 0) note("defer", offset, offset + 1, later(nowMs, pauseMs));
      else if (this.mayGo(record, nowMs, note)) return record;
    }
    // Retention may have left no message behind those that it took.
    this.passOver(this.startOffset, note);
    this.next = Math.max(this.next, this.startOffset);
    return null;
  }

  /** Offsets before the next message that have none. */
  private passOver(offset: number, note: Note): void {
    const kept = Math.min(offset, Math.max(this.next, this.startOffset));
    if (kept > this.next) note("lose", this.next, kept);
    if (offset > kept) note("pass", kept, offset);
  }

  private mayGo(record: BatchRecord, nowMs: number, note: Note): boolean {
    const { offset, key } = record;
    this.named.add(offset);
    if ((timeIn(record, EXPIRES_HEADER) || Infinity) <= nowMs) {
      note("finish", offset, offset + 1);
      return false;
    }
    const isFirst = this.keys?.enter(offset, key) ?? true;
    note(isFirst ? "take" : "defer", offset, offset + 1);
    return isFirst;
  }

  private isWaiting(offset: number, nowMs: number): boolean {
    if (this.named.has(offset)) return false;
    const jobs = this.options.table.at(offset);
    return jobs?.state === "waiting" && jobs.mark <= nowMs;
  }

  /** A change is in the log. */
  applied({ kind, from, to, untilMs }: Change): void {
    this.named.clear();
    if (this.unknownKeys.size > 0 && !this.isUnknownKeyRunning()) this.options.onNews();
    if (this.options.table.count("waiting") === 0) this.loaded = null;
    const waits = kind === "retry" || kind === "release" || kind === "revive" ||
      // Else the job waits for another one of its key.
      (kind === "defer" && untilMs > 0);
    if (waits) this.due.push({ untilMs, from, to });
    if (waits || kind === "take" || kind === "defer" || this.keys === null) return;
    for (const freed of this.keys.leave(from, to)) {
      this.due.push({ untilMs: 0, from: freed, to: freed + 1 });
    }
  }

  /** When the next job that waits is due; null: none waits. */
  get dueMs(): number | null {
    return this.due.peek()?.untilMs ?? null;
  }

  /** Reads what workers will need. */
  fill(nowMs: number): void {
    const isHeldUp = (this.keys?.waiting ?? 0) >= MOST_BLOCKED;
    if (!this.isReading && this.fresh.length < LOW_RECORDS && !isHeldUp) {
      this.isReading = true;
      this.run(() => this.readOn()).finally(() => this.isReading = false);
    }
    const isDue = (this.dueMs ?? Infinity) <= nowMs || this.learnedTo < this.learnTo;
    if (!this.isLoading && isDue && this.again.length < LOW_RECORDS) {
      this.isLoading = true;
      this.run(() => this.load(nowMs)).finally(() => this.isLoading = false);
    }
  }

  private async run(work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (thrown) {
      this.options.onFailed(thrown);
      return;
    }
    this.options.onNews();
  }

  private async readOn(): Promise<void> {
    const part = await this.options.read(this.nextRead);
    this.startOffset = part.startOffset;
    for (const record of part.records) if (record.offset >= this.nextRead) this.fresh.push(record);
    this.nextRead = Math.max(this.nextRead, endOf(part));
  }

  /** Fetches the messages of jobs that are due, with one read at most. */
  private async load(nowMs: number): Promise<void> {
    if (this.learnedTo < this.learnTo) return await this.learnKeys();
    while ((this.dueMs ?? Infinity) <= nowMs && this.again.length < LOW_RECORDS) {
      const due = this.due.pop()!;
      const [first] = this.waitingOf(due, nowMs);
      if (first === undefined) continue;
      const { loaded } = this;
      if (loaded !== null && first.from >= loaded.from && first.from < loaded.to) {
        this.takeUp({ ...due, from: first.from }, loaded, nowMs);
        continue;
      }
      try {
        this.takeUp({ ...due, from: first.from }, await this.loadFrom(first.from), nowMs);
      } catch (thrown) {
        this.due.push(due);
        throw thrown;
      }
      return;
    }
  }

  private waitingOf({ from, to }: Pick<Due, "from" | "to">, nowMs: number) {
    return this.options.table.list(from, to).filter(({ state, mark }) =>
      state === "waiting" && mark <= nowMs
    );
  }

  private async loadFrom(from: number): Promise<Loaded> {
    const part = await this.options.read(from);
    const records = new Map(part.records.map((record) => [record.offset, record]));
    const to = Math.max(from + 1, endOf(part));
    return this.loaded = { from, to, startOffset: part.startOffset, records };
  }

  /** As far as the read goes; the rest stays due. */
  private takeUp(due: Due, { to, startOffset, records }: Loaded, nowMs: number): void {
    for (const jobs of this.waitingOf({ from: due.from, to: Math.min(due.to, to) }, nowMs)) {
      for (let offset = jobs.from; offset < jobs.to; offset += 1) {
        const record = records.get(offset);
        if (record !== undefined) this.again.push(record);
        // A compaction may have taken what a later message of its key supersedes.
        else this.missing.push({ offset, kind: offset < startOffset ? "lose" : "pass" });
      }
    }
    if (to < due.to) this.due.push({ ...due, from: to });
  }

  private async learnKeys(): Promise<void> {
    const { table, read } = this.options;
    const part = await read(this.learnedTo);
    for (const record of part.records) {
      const { state, tries } = table.at(record.offset) ?? {};
      // A message that its producer has put off holds up no other before its first try.
      const isPutOff = tries === 0 && timeIn(record, NOT_BEFORE_HEADER) > 0;
      if (state === "taken") this.keys!.enterRunning(record.offset, record.key);
      if (state === "waiting" && !isPutOff) this.keys!.enter(record.offset, record.key);
      this.unknownKeys.delete(record.offset);
    }
    this.learnedTo = Math.max(this.learnedTo + 1, endOf(part));
  }
}

/** The time in a header; 0 where there is none. */
function timeIn({ headers }: BatchRecord, name: string): number {
  const header = headers.find(({ key }) => key === name);
  const timeMs = Number(header?.value == null ? 0 : displayText(header.value));
  return Number.isSafeInteger(timeMs) && timeMs > 0 ? Math.min(timeMs, LATEST_MS) : 0;
}
