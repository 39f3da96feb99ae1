/**
 * This module keeps the earmarked jobs that may be running although the tables do not show them yet.
 * They come from this coordinator, or through a fence from an earlier one. The scan adopts them, which
 * means that it admits them as leased.
 */

import { ChangeNotifier } from "../../../base/async/change_notifier.ts";
import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import { TrilogError } from "../../../base/errors.ts";
import { EARMARKS_LEVEL } from "../../../base/levels.ts";
import { sentence } from "../../../base/text/sentence.ts";
import type { Timer } from "../../../base/time/clock.ts";
import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import type { Earmark } from "../../../protocol/batch/earmark.ts";
import type { Delivery, WorkResult, WorkSettings } from "../../../protocol/jobs/work.ts";
import { groupNoun } from "../../../protocol/nouns.ts";
import type { CoordinatorLeadership } from "../../leadership.ts";
import type { Round } from "../dispatch/round.ts";
import type { Workers } from "../dispatch/workers.ts";
import type { Collaborator } from "../life_cycle.ts";
import type { ResultTracker } from "../results/result_tracker.ts";
import type { SharePartition } from "../table/work_group.ts";
import { workerKeyOf } from "../worker_ids.ts";
import { allowsEarmarks, isOfQueue } from "./earmark_rules.ts";

export interface StartedJobsOptions
  extends Pick<CoordinatorLeadership, "clock" | "machine" | "marks" | "level"> {
  readonly workers: Workers;
  readonly results: ResultTracker;
  readonly fence: (owner: SharePartition) => Promise<readonly Earmark[]>;
  /** Makes the scan of a share partition go on without a pause. */
  readonly continueScan: (owner: SharePartition) => void;
  /** Is called when a group gets leased jobs whose workers this coordinator may never hear of. */
  readonly onOrphans: (group: string) => void;
  readonly schedule: () => void;
  readonly requireRunning: () => void;
}

interface Started extends Earmark {
  /** The messages of the jobs if this coordinator has sent them, and otherwise null. */
  readonly records: readonly BatchRecord[] | null;
}

type Job = Pick<Delivery, "sharePartition" | "offset">;

/** The longest wait for an adoption that leaves one attempt of a request enough time for its entry. */
const MAX_WAIT_MS = 1_000;
/** An adoption waits this long for its job's completion, so that a quick job needs only one entry. */
const COMPLETION_WAIT_MS = 10;

export class StartedJobs implements Collaborator {
  /** The earmarks of each share partition follow each other without a gap, from its table's end on. */
  private readonly started = new Map<SharePartition, Started[]>();
  /** The share partitions that may have unknown earmarks, each with the fence that is in flight. */
  private readonly unfenced = new Map<SharePartition, Promise<void> | null>();
  private readonly progress: ChangeNotifier;
  /** It ends the wait of the sent jobs for their completions. */
  private timer: Timer | null = null;
  private isDue = false;

  constructor(private readonly options: StartedJobsOptions) {
    this.progress = new ChangeNotifier(options.clock);
    if (options.level() < EARMARKS_LEVEL) return;
    for (const { settings, sharePartitions } of options.machine.list()) {
      if (!allowsEarmarks(settings)) continue;
      for (const owner of sharePartitions.values().filter(isOfQueue)) {
        this.unfenced.set(owner, null);
      }
    }
  }

  isFenced(owner: SharePartition): boolean {
    return !this.unfenced.has(owner);
  }

  /** Returns null if no earlier coordinator can have started a job of the share partition unnoticed. */
  fence(owner: SharePartition): Promise<void> | null {
    if (this.isFenced(owner)) return null;
    const fencing = this.unfenced.get(owner) ?? this.options.fence(owner).then((earmarks) => {
      this.inherit(owner, earmarks);
      this.unfenced.delete(owner);
      this.progress.notify();
    }, (thrown) => {
      if (this.unfenced.has(owner)) this.unfenced.set(owner, null);
      throw thrown;
    });
    this.unfenced.set(owner, fencing);
    return fencing;
  }

  /** Jobs are sent in their order, so an earmark behind a gap cannot have been used. */
  private inherit(owner: SharePartition, earmarks: readonly Earmark[]): void {
    for (const earmark of earmarks) {
      const end = this.endOf(owner);
      if (earmark.sharePartition !== owner.number || end < earmark.from || end >= earmark.to) {
        continue;
      }
      this.started.getOrInsert(owner, []).push({ ...earmark, records: null });
    }
  }

  /** Returns the offset before which every job of a share partition is admitted or started. */
  endOf(owner: SharePartition): number {
    return Math.max(owner.table.next, this.started.get(owner)?.at(-1)?.to ?? 0);
  }

  /** No job is sent while this is true, so a share partition never has both kinds of earmarks. */
  hasInherited(owner: SharePartition): boolean {
    return this.started.get(owner)?.[0].records === null;
  }

  /** Returns the offset after the last job that this coordinator has sent and not admitted, or 0. */
  sentTo(owner: SharePartition): number {
    const last = this.started.get(owner)?.at(-1);
    return last?.records ? last.to : 0;
  }

  sentFrom(owner: SharePartition, offset: number): BatchRecord[] {
    return this.started.get(owner)?.flatMap(({ records }) => records ?? [])
      .filter((record) => record.offset >= offset) ?? [];
  }

  /** Records that the jobs of an earmark have been sent, in response to the request `sequence`. */
  add(
    owner: SharePartition,
    earmark: Earmark,
    sequence: number,
    records: readonly BatchRecord[],
  ): void {
    this.started.getOrInsert(owner, []).push({ ...earmark, lastSequence: sequence, records });
    this.timer ??= this.options.clock.after(COMPLETION_WAIT_MS, () => {
      this.timer = null;
      this.hurry();
    });
  }

  /** Makes the next round adopt the jobs that have been sent. */
  hurry(): void {
    this.isDue = this.started.size > 0;
    if (this.isDue) this.options.schedule();
  }

  /** Returns the share partitions whose sent jobs a round must adopt. Any entry takes them along. */
  takeDue({ changes }: Round, hasOutcomes: boolean): SharePartition[] {
    if (!this.isDue && !hasOutcomes && changes.isEmpty) return [];
    this.timer?.cancel();
    this.timer = null;
    this.isDue = false;
    return [...this.started.keys()];
  }

  /** Returns whether an outcome can be recorded by the entry that adopts its job. */
  isQuickCompletion(
    { sharePartition, offset, delivery, outcome, completion }: WorkResult,
  ): boolean {
    const owner = this.options.machine.sharePartition(sharePartition);
    // An entry applies errors before its leases, and messages need the key of their job.
    return outcome === "done" && !completion?.messages && owner !== undefined &&
      offset >= owner.table.next && offset < this.sentTo(owner) &&
      this.options.workers.leaseOf({ sharePartition, offset })?.delivery === delivery;
  }

  /** Leases a job that a round is admitting, and returns false if it has not started. */
  adopt(owner: SharePartition, record: BatchRecord, round: Round): boolean {
    const { machine, workers, results, marks, onOrphans } = this.options;
    const { number: sharePartition, group } = owner;
    const { offset, timestampMs, headers } = record;
    const found = this.started.get(owner)?.find(({ from, to }) => from <= offset && offset < to);
    if (found === undefined) return false;
    const job = { sharePartition, offset, delivery: found.delivery };
    // Nothing would end a delivery whose lease has expired before its admission.
    if (found.records !== null && !workers.isLeased(job)) return false;
    round.changes.add(sharePartition, "early_lease", offset, offset + 1, job);
    results.addDeliveries(group, [{ sharePartition, offset, timestampMs, headers }], round);
    const request = { group, worker: found.worker, sequence: found.lastSequence };
    if (found.records === null) {
      marks?.reach("earmark_adopted");
      onOrphans(group);
      // The entry replaces the worker's last record, whose response may have been lost too.
      const earlier = machine.servedRequests.deliveriesOf(workerKeyOf(group, found.worker));
      round.changes.served.add(request, earlier.filter((one) => !workers.isLeased(one)));
    }
    round.changes.served.add(request, [job]);
    return true;
  }

  /** Must be called after each round that was committed. */
  onCommitted(): void {
    for (const [owner, started] of this.started) {
      const end = started.findIndex(({ to }) => to > owner.table.next);
      started.splice(0, end < 0 ? started.length : end);
      if (started.length === 0) this.started.delete(owner);
    }
    this.progress.notify();
  }

  /**
   * Returns null if the tables show each of these jobs of a group that may have started, or without
   * `jobs` all of them. Otherwise it waits briefly for that, and then rejects with `unavailable`.
   */
  admission(group: string, jobs?: Iterable<Job>): Promise<void> | null {
    if (this.started.size === 0 && this.unfenced.size === 0) return null;
    const { machine } = this.options;
    const ends = new Map<SharePartition, number>();
    if (jobs === undefined) {
      for (const owner of machine.sharePartitionsOf(group)) ends.set(owner, Infinity);
    }
    for (const { sharePartition, offset } of jobs ?? []) {
      const owner = machine.sharePartition(sharePartition);
      if (owner?.group === group) ends.set(owner, Math.max(ends.get(owner) ?? 0, offset + 1));
    }
    for (const [owner, end] of ends) {
      // Jobs that start during the wait do not prolong it.
      if (this.isFenced(owner)) ends.set(owner, Math.min(end, this.endOf(owner)));
    }
    const isDone = () => ends.entries().every(([owner, end]) => this.shows(owner, end));
    return isDone() ? null : this.awaitAdmission(group, [...ends.keys()], isDone);
  }

  /**
   * Returns the wait that a group needs before it gets some settings. No coordinator fences a group
   * that allows no earmarks, and the table must show the jobs that keep a longer lease.
   */
  beforeSettings(group: string, settings: WorkSettings): Promise<void> | null {
    const leaseMs = this.options.machine.group(group)?.settings.leaseMs ?? 0;
    return allowsEarmarks(settings) && settings.leaseMs >= leaseMs ? null : this.admission(group);
  }

  private shows(owner: SharePartition, end: number): boolean {
    return owner.table.next >= end || this.options.machine.sharePartition(owner.number) !== owner ||
      (this.isFenced(owner) && this.endOf(owner) === owner.table.next);
  }

  private async awaitAdmission(group: string, owners: SharePartition[], isDone: () => boolean) {
    const { continueScan, requireRunning } = this.options;
    for (const owner of owners) {
      const fencing = this.fence(owner);
      if (fencing === null) continueScan(owner);
      else fencing.then(() => continueScan(owner), ignoreBecause("the wait ends with an error"));
    }
    this.hurry();
    await this.progress.wait(isDone, MAX_WAIT_MS);
    requireRunning();
    if (isDone()) return;
    const reason = "its coordinator does not know yet which jobs have started. Try again";
    throw new TrilogError("unavailable", sentence`Cannot use ${groupNoun(group)}: ${reason}`);
  }

  check(isSweep: boolean): void {
    // The entry that should have adopted them has failed.
    if (this.timer === null && this.started.keys().some((owner) => this.sentTo(owner) > 0)) {
      this.hurry();
    }
    if (!isSweep) return;
    for (const owners of [this.started, this.unfenced]) {
      for (const owner of owners.keys()) {
        if (this.options.machine.sharePartition(owner.number) !== owner) owners.delete(owner);
      }
    }
  }

  stop(): void {
    this.timer?.cancel();
    this.progress.release();
  }
}
