/**
 * This module lets a new job start after the commit of its message alone. It offers an earmark for a
 * batch that a worker could start at once, and sends the jobs when that batch is committed. It does
 * both outside the rounds, so a job never waits for the entry of another.
 */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import { EARMARKS_LEVEL } from "../../../base/levels.ts";
import type { Timer } from "../../../base/time/clock.ts";
import type { CommandOf } from "../../../partition/commands.ts";
import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import type { PartitionRef } from "../../../protocol/coordinators.ts";
import type { Earmark } from "../../../protocol/batch/earmark.ts";
import { type CoordinatorLeadership, leaderLimitsOf } from "../../leadership.ts";
import { mustAwaitSameId } from "../../workflows/replacements.ts";
import type { StepTracker } from "../../workflows/step_tracker.ts";
import { sizeOfJob } from "../dispatch/round.ts";
import { jobOf, type Worker } from "../dispatch/workers.ts";
import type { GroupChanges } from "../group_changes.ts";
import type { Collaborator } from "../life_cycle.ts";
import type { PendingRequest, RequestQueues } from "../requests/request_queues.ts";
import { DELIVERABLE } from "../table/job_states.ts";
import type { SharePartition } from "../table/work_group.ts";
import { acceptsEarmarks, allowsEarmarks, freeSlotsOf, plainRecordsOf } from "./earmark_rules.ts";
import type { StartedJobs } from "./started_jobs.ts";

export interface EarmarksOptions extends
  Pick<
    CoordinatorLeadership,
    "clock" | "machine" | "marks" | "level" | "isOver" | "logTimeMs" | "leaderLimits"
  > {
  readonly reign: number;
  readonly appliedIndex: () => number;
  readonly queues: RequestQueues;
  readonly started: StartedJobs;
  readonly steps: StepTracker;
  readonly changes: Pick<GroupChanges, "isChanging">;
  /** Responds to a request with the jobs that it has been assigned. */
  readonly respond: (pending: PendingRequest) => void;
  readonly continueScan: (owner: SharePartition) => void;
}

export interface EarmarkOffer {
  readonly command: CommandOf<"earmark">;
  /** Must be called once, with the committed earmark, or with null if none is known to exist. */
  readonly settle: (earmark: Earmark | null) => void;
}

/** An earmark whose jobs have not been sent. */
interface Unsent {
  readonly worker: Worker;
  readonly records: readonly BatchRecord[];
  /** It is null until it is committed. */
  earmark: Earmark | null;
  /** Ends the wait for the worker's next request. */
  timer: Timer | null;
}

interface Line {
  unsent: Unsent[];
  /** A round has admitted the offsets before this one, or has tried to. */
  scannedTo: number;
}

/** How many of a worker's sequence numbers an earmark covers. HTTP workers use every second one. */
const COVERED_SEQUENCES = 64;
/** A worker that has just received jobs is expected to ask for more within this time. */
const NEXT_REQUEST_MS = 20;
/** Due times are rounded down to a second, so only a job that is older than this shows a backlog. */
const BACKLOG_MS = 1_200;

export class Earmarks implements Collaborator {
  private readonly lines = new WeakMap<SharePartition, Line>();
  /** The share partitions that have a committed earmark whose jobs have not been sent. */
  private readonly ready = new Set<SharePartition>();
  private isStopped = false;

  constructor(private readonly options: EarmarksOptions) {}

  /** Returns an earmark for the next batch of a partition, if a worker could start all its jobs. */
  offer(
    { topic, raftGroupId }: PartitionRef,
    endOffset: number,
    batch: Uint8Array,
  ): EarmarkOffer | null {
    const { machine, started, reign, appliedIndex } = this.options;
    const owner = machine.group(topic)?.sharePartitions.get(raftGroupId);
    if (owner === undefined || !this.isOpen(owner)) return null;
    const line = this.lineOf(owner);
    const request = this.nextReceiver(owner, line);
    if (request === null) return null;
    const { worker } = request;
    // A few jobs ahead are no obstacle, or a busy queue would never return to earmarks after a stall.
    const unscanned = endOffset - Math.max(started.endOf(owner), line.scannedTo);
    if (unscanned + this.dueCountOf(owner) > freeSlotsOf(request.request)) return null;
    const records = plainRecordsOf(batch, owner, slotsLeft(request, line));
    if (records === null || records.some((one) => this.mustWait(owner, one, Infinity))) return null;
    const unsent: Unsent = { worker, records, earmark: null, timer: null };
    line.unsent.push(unsent);
    return {
      command: {
        kind: "earmark",
        reign,
        sharePartition: owner.number,
        worker: worker.id,
        lastSequence: request.request.sequence + COVERED_SEQUENCES,
        delivery: appliedIndex(),
        admittedTo: owner.table.next,
      },
      settle: (earmark) => this.settle(owner, unsent, earmark),
    };
  }

  private lineOf(owner: SharePartition): Line {
    return this.lines.getOrInsertComputed(owner, () => ({ unsent: [], scannedTo: 0 }));
  }

  /** Whether the group's settings and state let a plain job of a share partition start. */
  private isOpen(owner: SharePartition): boolean {
    const { machine, started, steps, changes, level, isOver } = this.options;
    const group = machine.group(owner.group);
    if (this.isStopped || isOver() || level() < EARMARKS_LEVEL) return false;
    if (group?.sharePartitions.get(owner.raftGroupId) !== owner) return false;
    if (!allowsEarmarks(group.settings) || changes.isChanging(owner.group)) return false;
    if (!started.isFenced(owner) || started.hasInherited(owner) || owner.table.isFull) return false;
    return steps.limits.pressureOn(group) === null &&
      machine.results.hasRoomForScannedIds(leaderLimitsOf(this.options));
  }

  /** Returns the number of the group's due jobs, or infinity for a backlog, which is slow to count. */
  private dueCountOf({ group }: SharePartition): number {
    let count = 0;
    for (const { table } of this.options.machine.sharePartitionsOf(group)) {
      const earliestMs = table.earliestMs();
      if (earliestMs === Infinity) continue;
      const nowMs = this.options.logTimeMs();
      count += earliestMs < nowMs - BACKLOG_MS ? Infinity : table.dueAt(DELIVERABLE, nowMs).count;
    }
    return count;
  }

  private mayStartNext(owner: SharePartition): boolean {
    return this.isOpen(owner) && this.dueCountOf(owner) === 0;
  }

  private mustWait(owner: SharePartition, record: BatchRecord, offset: number): boolean {
    const { machine } = this.options;
    return !machine.records.isEmpty && (machine.records.get(owner.number, offset) !== undefined ||
      mustAwaitSameId(machine, owner, { ...record, offset }));
  }

  /**
   * Returns the request of the worker that a round would serve next. If no worker is waiting, it
   * returns the last request of one that is about to ask again.
   */
  private nextReceiver(owner: SharePartition, line: Line): PendingRequest | null {
    const { clock, queues } = this.options;
    let next: PendingRequest | null = null;
    for (const pending of queues.openPollsOf(owner.group)) {
      if (slotsLeft(pending, line) <= 0) continue;
      const isBetter = next === null || pending.request.version > next.request.version ||
        (pending.request.version === next.request.version &&
          hasUnsent(next, line) && !hasUnsent(pending, line));
      if (isBetter) next = pending;
    }
    next ??= queues.lastServedOf(owner.group, clock.monotonicMs() - NEXT_REQUEST_MS);
    return next !== null && acceptsEarmarks(next.request, owner) ? next : null;
  }

  private settle(owner: SharePartition, unsent: Unsent, earmark: Earmark | null): void {
    const line = this.lineOf(owner);
    unsent.earmark = earmark;
    if (earmark === null || this.isStopped) return this.drop(owner, (one) => one === unsent);
    this.send(owner, line);
    if (!line.unsent.includes(unsent)) return;
    this.ready.add(owner);
    unsent.timer = this.options.clock.after(NEXT_REQUEST_MS, () => {
      // The worker's other jobs would each wait as long.
      this.drop(owner, ({ worker }) => worker === unsent.worker);
      this.options.continueScan(owner);
    });
  }

  /** Sends the jobs that have waited for a request of their worker, or for the end of a round. */
  sendReady(): void {
    for (const owner of this.ready) {
      const line = this.lineOf(owner);
      this.send(owner, line);
      if (!line.unsent.some(({ earmark }) => earmark !== null)) this.ready.delete(owner);
      this.options.continueScan(owner);
    }
  }

  /** A new request also shows that the first job of this term should not have to wait for a fence. */
  onRequest({ request }: PendingRequest): void {
    const { machine, started } = this.options;
    if (request.maxJobs === 0) return;
    this.sendReady();
    if (!request.knowsEarmarks) return;
    for (const owner of machine.group(request.group)?.sharePartitions.values() ?? []) {
      started.fence(owner)?.catch(ignoreBecause("the scan repeats it"));
    }
  }

  private send(owner: SharePartition, line: Line): void {
    const { queues, started, marks, respond } = this.options;
    if (!this.mayStartNext(owner)) return;
    const receivers = new Set<PendingRequest>();
    const polls = queues.openPollsOf(owner.group);
    for (let next = line.unsent[0]; next?.earmark; next = line.unsent[0]) {
      const { earmark, worker, records } = next;
      const { from, delivery } = earmark;
      if (from !== started.endOf(owner) || from < line.scannedTo) break;
      const pending = polls.find((one) => one.worker.key === worker.key);
      if (pending === undefined) break;
      const bytes = records.reduce((sum, record) => sum + sizeOfJob(record), pending.bytes);
      const mustWait = records.some((record, at) => this.mustWait(owner, record, from + at));
      if (mustWait || !mayReceive(pending, owner, next, bytes)) {
        if (!receivers.has(pending)) this.drop(owner, (one) => one === next);
        break;
      }
      marks?.reach("earmark_used");
      pending.bytes = bytes;
      const sent = records.map((record, at) => ({ ...record, offset: from + at }));
      for (const record of sent) {
        pending.jobs.push(Object.assign(jobOf(owner, record, false), { delivery, attempt: 1 }));
      }
      receivers.add(pending);
      started.add(owner, earmark, pending.request.sequence, sent);
      line.unsent.shift()!.timer?.cancel();
    }
    receivers.forEach(respond);
  }

  /**
   * Returns whether the scan should pause before an offset, because its job is about to be sent. A
   * round would be slower, and would also delay the jobs behind it.
   */
  holdsScan(owner: SharePartition, offset: number): boolean {
    const { started, queues } = this.options;
    if (!this.ready.has(owner) || offset !== started.endOf(owner)) return false;
    const { unsent: [next], scannedTo } = this.lineOf(owner);
    return next?.earmark?.from === offset && offset >= scannedTo && this.mayStartNext(owner) &&
      queues.openPollsOf(owner.group).length === 0;
  }

  /** Must be called when a round has admitted a share partition's offsets up to `offset`. */
  onScanned(owner: SharePartition, offset: number): void {
    const line = this.lineOf(owner);
    line.scannedTo = Math.max(line.scannedTo, offset);
    this.drop(owner, ({ earmark }) => earmark !== null && earmark.from < offset);
  }

  /** Must precede a change that depends on whether the job at an offset has started. */
  withdraw(owner: SharePartition, offset: number): void {
    this.onScanned(owner, offset + 1);
  }

  /** The jobs of a dropped earmark are delivered by a round. */
  private drop(owner: SharePartition, matches: (unsent: Unsent) => boolean): void {
    const line = this.lineOf(owner);
    if (!line.unsent.some(matches)) return;
    for (const { timer } of line.unsent.filter(matches)) timer?.cancel();
    line.unsent = line.unsent.filter((one) => !matches(one));
  }

  stop(): void {
    this.isStopped = true;
    for (const owner of this.ready) this.drop(owner, () => true);
  }
}

function countOf(earmarks: readonly Unsent[]): number {
  return earmarks.reduce((sum, { records }) => sum + records.length, 0);
}

function hasUnsent({ worker }: PendingRequest, { unsent }: Line): boolean {
  return unsent.some((one) => one.worker === worker);
}

function slotsLeft({ request, worker, jobs }: PendingRequest, { unsent }: Line): number {
  return freeSlotsOf(request) - jobs.length -
    countOf(unsent.filter((one) => one.worker === worker));
}

/** `bytes` is the size that the response would have. */
function mayReceive(
  { request, jobs }: PendingRequest,
  owner: SharePartition,
  { earmark, records }: Unsent,
  bytes: number,
): boolean {
  // The response to a request with outcomes or a list depends on the entry of its round.
  return acceptsEarmarks(request, owner) && request.sequence <= earmark!.lastSequence &&
    request.results.length === 0 && request.leased === null && bytes <= request.maxBytes &&
    jobs.length + records.length <= freeSlotsOf(request);
}
