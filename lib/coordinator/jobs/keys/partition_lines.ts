/**
 * This module keeps the lines of one share partition equal to its table. It knows the keys of the
 * jobs that are running, due, or about to become due. The table reports each range that an entry
 * touches, and this module compares that range again, so it depends on no kind of change.
 */

import { BinaryHeap } from "@std/data-structures/binary-heap";
import { MAX_LINE_BYTES } from "../../../base/server_limits.ts";
import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import type { OffsetRange } from "../../../protocol/batch/record_selection.ts";
import { type JobPriority, PRIORITIES } from "../../../protocol/jobs/work.ts";
import { OffsetMap } from "../dispatch/offset_map.ts";
import {
  classesOf,
  classesOfQueues,
  DELIVERABLE,
  type JobRange,
  QUEUE_KINDS,
  queueKindOf,
  queueNumber,
} from "../table/job_states.ts";
import type { WorkTable } from "../table/work_table.ts";
import { FairJobs, type LineOwner } from "./fair_jobs.ts";
import type { GroupKeys } from "./group_keys.ts";
import { type KeyName, keyNameOf } from "./key_names.ts";
import { KeyReader, type KeyReaderOptions, type ReadKind, type ReadLines } from "./key_reader.ts";
import type { KeyState, Line, Place } from "./line.ts";

export interface PartitionLinesOptions extends KeyReaderOptions {
  readonly keys: GroupKeys;
}

/** Estimates of the memory of a job's entry in a line, and of a page of the map of places. */
const JOB_BYTES = 12;
const PAGE_BYTES = 160;
/**
 * A line may grow while it has fewer jobs than one for this many unused bytes. A single long line
 * therefore leaves about a fifth of the memory to the other keys.
 */
const UNUSED_BYTES_PER_JOB = 8;
/** The keys of jobs are read between one and two of these times before they become due. */
const HORIZON_MS = 10_000;
const ACTIVE = { classes: DELIVERABLE | classesOf("leased") };

export class PartitionLines implements LineOwner, ReadLines {
  readonly keys: GroupKeys;
  /** The queues, indexed by their numbers. */
  readonly queues: readonly FairJobs[];
  readonly places = new OffsetMap<Place>();
  readonly reader: KeyReader;
  /** The log time as of which the lines hold the due jobs. */
  nowMs = 0;
  /** The jobs that become due by this time are upcoming. */
  horizonMs = 0;
  /** The last log time at which all due jobs waited for the limits of their keys. */
  throttledAtMs = -Infinity;
  private readonly table: WorkTable;
  private readonly dueTimes = new BinaryHeap<JobRange>((left, right) =>
    left.dueAtMs - right.dueAtMs
  );
  /** The ranges that entries have touched since they were last compared. */
  private touched: OffsetRange[] = [];
  /** Whether the lines show decisions of a round that the table does not show yet. */
  private isAhead = false;
  /** The scan has offered the jobs from this offset on since the last comparison. */
  private offeredFrom = Infinity;
  private readonly onTouched = (range: OffsetRange) => void this.touched.push(range);

  constructor(private readonly options: PartitionLinesOptions) {
    const table = this.table = options.sharePartition.table;
    this.keys = options.keys;
    this.keys.partitionCount += 1;
    this.queues = QUEUE_KINDS.flatMap((kind) =>
      PRIORITIES.map((priority) =>
        new FairJobs(table, queueNumber(kind, priority), classesOfQueues(kind, [priority]), this)
      )
    );
    this.reader = new KeyReader(options, this);
    this.reader.addWaiting(table.first, table.next);
    for (const jobs of table.listIn(["leased"])) this.followJobs(jobs);
    table.onTouched = this.onTouched;
  }

  /** Whether the lines show the table as it is. */
  get isCurrent(): boolean {
    return !this.isAhead && this.touched.length === 0;
  }

  /** Whether due jobs wait outside the lines, because those have no room. */
  get isFull(): boolean {
    return this.queues.some(({ overflowFrom }) => overflowFrom < Infinity);
  }

  /** The log time since which due jobs of some key have waited behind the same running jobs. */
  get stuckSinceMs(): number {
    let sinceMs = Infinity;
    for (const { lines } of this.queues) {
      for (const { key } of lines.all) {
        if (key.running === 0 || this.keys.freeSlots(key) > 0) continue;
        sinceMs = Math.min(sinceMs, key.slotTakenAtMs);
      }
    }
    return sinceMs;
  }

  get maxBytes(): number {
    return this.options.limits.lineBytes ?? MAX_LINE_BYTES;
  }

  /** Follows the table and the time, and reads missing keys. It waits while a round is in flight. */
  advance(nowMs: number): void {
    if (this.isAhead || this.table.onTouched !== this.onTouched) return;
    this.recordThrottling(nowMs);
    this.followTime(nowMs);
    if (this.touched.length > 0) {
      for (const { from, to } of this.touched) this.follow(from, to);
      this.touched = [];
    }
    this.offeredFrom = Infinity;
    const { dueTimes } = this;
    while ((dueTimes.peek()?.dueAtMs ?? Infinity) <= nowMs) {
      const { from, to } = dueTimes.pop()!;
      this.follow(from, to);
    }
    this.keys.evictIdleKeys(this.maxBytes);
    this.reader.read();
  }

  onCommitted(nowMs: number): void {
    this.isAhead = false;
    this.advance(nowMs);
  }

  /** Adds a job that the current round admits, so that the same round can deliver it. */
  offer({ offset, key }: BatchRecord, priority: JobPriority, dueAtMs: number): void {
    this.isAhead = true;
    this.offeredFrom = Math.min(this.offeredFrom, offset);
    const queue = this.queues[queueNumber("fresh", priority)];
    this.addWaiting(offset, keyNameOf(key), queue, dueAtMs, "first");
  }

  addRead(offset: number, name: KeyName | undefined, kind: ReadKind): void {
    const job = this.table.at(offset);
    const place = this.places.get(offset);
    if (job?.state === "leased") {
      if (name === undefined || place?.key !== this.keys.unknown) return;
      this.put(offset, { state: "running", key: this.keys.keyOf(name) });
    } else if (place === undefined && (job?.state === "waiting" || job?.state === "invisible")) {
      // The delivery of a job without a message ends that job.
      this.addWaiting(offset, name ?? null, this.queueOf(job), job.dueAtMs, kind);
    }
  }

  start(line: Line): void {
    this.isAhead = true;
    const { first, key } = line;
    this.keys.recordStart(line);
    this.put(first, { state: "running", key });
  }

  skip(line: Line): void {
    this.isAhead = true;
    this.put(line.first, undefined);
  }

  allowance(key: KeyState): number {
    return this.keys.allowance(key);
  }

  /**
   * An empty queue has room even if other queues have taken all memory, because their jobs may
   * depend on its jobs or have no workers.
   */
  hasRoom(queue: FairJobs, line: Line | null): boolean {
    const { maxBytes, keys: { bytes } } = this;
    return (line?.size ?? 0) * UNUSED_BYTES_PER_JOB < maxBytes - bytes || queue.jobCount === 0;
  }

  /** Stops following the table, which outlasts the leadership. */
  detach(): void {
    if (this.table.onTouched === this.onTouched) this.table.onTouched = null;
    this.reader.stop();
  }

  /** Takes all jobs out of the group's counts. The lines cannot be used afterwards. */
  discard(): void {
    this.detach();
    this.removeAll(0, Infinity);
    this.keys.partitionCount -= 1;
  }

  queueOf(job: JobRange): FairJobs {
    return this.queues[queueNumber(job.isSuspended ? "retry" : queueKindOf(job), job.priority)];
  }

  /** It precedes the reports of an entry, whose free slots the next round may fill at once. */
  private recordThrottling(nowMs: number): void {
    const { queues } = this;
    if (queues.some(({ nextLine }) => nextLine !== null)) return;
    if (queues.some(({ jobCount }) => jobCount > 0)) this.throttledAtMs = nowMs;
  }

  /** Searches the table for the jobs that have come within the horizon. */
  private followTime(nowMs: number): void {
    const hasGoneBack = nowMs < this.nowMs;
    this.nowMs = nowMs;
    if (!hasGoneBack && this.horizonMs - nowMs >= HORIZON_MS) return;
    const horizonMs = nowMs + 2 * HORIZON_MS;
    // The first read of keys covers the jobs that are due at the start.
    const isFirst = this.horizonMs === 0;
    const filter = {
      classes: DELIVERABLE,
      dueAfterMs: hasGoneBack || isFirst ? nowMs : this.horizonMs,
      dueByMs: Math.max(horizonMs, this.horizonMs),
    };
    this.horizonMs = horizonMs;
    if (hasGoneBack) this.dueTimes.clear();
    const { table } = this;
    for (let jobs = table.find(filter); jobs !== null; jobs = table.find(filter, jobs.to)) {
      this.followJobs(jobs);
    }
  }

  private follow(from: number, to: number): void {
    const { table } = this;
    let at = from;
    for (let jobs = table.find(ACTIVE, at, to); jobs !== null; jobs = table.find(ACTIVE, at, to)) {
      this.removeAll(at, jobs.from);
      this.followJobs(jobs);
      at = jobs.to;
    }
    this.removeAll(at, to);
  }

  private followJobs(jobs: JobRange): void {
    const { from, to, state, dueAtMs } = jobs;
    if (state === "leased") return this.followRunning(from, to);
    if (dueAtMs > this.horizonMs) return this.removeAll(from, to);
    const queue = dueAtMs <= this.nowMs ? this.queueOf(jobs) : null;
    if (queue === null) this.dueTimes.push(jobs);
    // Reading the jobs that the scan has just refused would only refuse them again.
    const refusedFrom = Math.max(this.offeredFrom, queue?.overflowFrom ?? 0);
    for (let offset = from; offset < to; offset += 1) {
      const place = this.places.get(offset);
      if (place === undefined || place.key === this.keys.unknown) {
        if (place !== undefined) this.put(offset, undefined);
        if (offset < refusedFrom) this.reader.addWaiting(offset, offset + 1);
      } else if (queue === null) {
        if (place.state !== "upcoming") this.put(offset, { state: "upcoming", key: place.key });
      } else if (place.state !== "due" || place.queue !== queue) {
        this.put(offset, this.lineOf(place.key, queue));
      }
    }
  }

  private followRunning(from: number, to: number): void {
    for (let offset = from; offset < to; offset += 1) {
      const place = this.places.get(offset);
      if (place?.state === "running") continue;
      this.put(offset, { state: "running", key: place?.key ?? this.keys.unknown });
      if (place === undefined) this.reader.addRunning(offset);
    }
  }

  private addWaiting(
    offset: number,
    name: KeyName,
    queue: FairJobs,
    dueAtMs: number,
    kind: ReadKind,
  ): void {
    const { keys } = this;
    if (dueAtMs > this.nowMs) {
      // A job that finds no room now is read again when it is due.
      if (dueAtMs > this.horizonMs || keys.bytes > this.maxBytes / 2) return;
      return this.put(offset, { state: "upcoming", key: keys.keyOf(name) });
    }
    const existing = keys.find(name)?.lineIn(queue) ?? null;
    if (kind !== "overflow" && (existing?.hasOverflow || !this.hasRoom(queue, existing))) {
      if (kind === "first") return queue.recordOverflow(offset, existing);
      if (existing?.hasOverflow || !keys.mayStartAnother(name)) {
        return queue.recordSkipped(existing);
      }
    }
    const line = existing ?? this.lineOf(keys.keyOf(name), queue);
    // The scan offers only jobs that lie beyond all those that can be read.
    this.put(offset, line, offset < this.offeredFrom);
    const isLongest = line.size > (queue.overflowLine?.size ?? 0);
    if (kind === "overflow" && isLongest) queue.overflowLine = line;
  }

  /** The caller must add a job to the line. */
  private lineOf(key: KeyState, queue: FairJobs): Line {
    return key.lineIn(queue) ?? this.keys.addLine(key, queue, this.places);
  }

  private removeAll(from: number, to: number): void {
    if (from >= to) return;
    for (const offset of this.places.offsetsIn(from, to)) this.put(offset, undefined);
  }

  /** Moves a job to another place, or removes it. */
  private put(offset: number, place: Place | undefined, wasRead = false): void {
    const { places, keys } = this;
    const [former, formerPages] = [places.get(offset), places.pageCount];
    if (place === undefined) places.delete(offset);
    else places.set(offset, place);
    keys.bytes += (places.pageCount - formerPages) * PAGE_BYTES;
    if (place?.state === "running") place.key.slotTakenAtMs = this.nowMs;
    if (place?.state === "due") place.add(offset, wasRead);
    if (former?.state === "due") former.recordRemoval(offset);
    if (former?.state === "due" && former.size === 0) this.removeLine(former);
    if (place !== undefined) this.count(place, 1);
    if (former !== undefined) this.count(former, -1);
    if (former !== undefined && former.key !== place?.key) keys.review(former.key);
    // A further job in a line changes neither the rank of its key nor its limits.
    if (
      place !== undefined && (former !== undefined || place.state !== "due" || place.size === 1)
    ) {
      keys.review(place.key);
    }
  }

  private removeLine(line: Line): void {
    this.keys.removeLine(line);
    if (line.hasOverflow) this.queues[line.queue.number].recordSkipped(null);
  }

  private count(place: Place, sign: number): void {
    this.keys.bytes += sign * JOB_BYTES;
    if (place.state !== "due") place.key[place.state] += sign;
    else {
      place.key.waiting += sign;
      place.queue.jobCount += sign;
    }
  }
}
