/** This module judges the concurrency and the rate of each key of one group, in one leadership. */

import type { WorkGroupCoordinator } from "../../../../coordinator/jobs/coordinator.ts";
import { utf8 } from "../../../../base/encoding/bytes.ts";
import { keyNameOf } from "../../../../coordinator/jobs/keys/key_names.ts";
import { hashOfKey, type KeySlot } from "../../../../coordinator/jobs/limits/key_start_table.ts";
import type { PerKeySetting } from "../../../../protocol/jobs/work_features.ts";
import type { Judge } from "../judge.ts";
import type { ChangedJob, GroupView, JobView } from "./group_view.ts";

/** The leader and the judge read the clock at slightly different moments of a round. */
const TOLERANCE_MS = 5;
/** A counter may release a start late by this part of a period. */
const RATE_SLACK = 0.2;

/** A job that was cancelled while it ran. */
interface CancelledRun {
  readonly key: string;
  /** Returns whether its worker has certainly not learned of the cancellation, and has its lease. */
  readonly isRunning: (nowMs: number) => boolean;
  /** The time until which it may keep its slot. */
  readonly latestEndMs: number;
}

export class KeyLimits {
  /** The times of the committed deliveries under the current rate. */
  private readonly starts = new Map<string, number[]>();
  /** The time of the last proposed delivery, which may have used the rate even if it has failed. */
  private readonly lastStartMs = new Map<string, number>();
  /** For the hash of each key that has started under an earlier leader, the time of the takeover. */
  private readonly inheritedMs = new Map<number, number>();
  private cancelledRuns: CancelledRun[] = [];
  /** The time until which a cancelled job without a key may count as running. */
  private keylessRunEndMs = -Infinity;
  private previousRoundMs = -Infinity;

  constructor(
    private readonly judge: Judge,
    private readonly coordinator: WorkGroupCoordinator,
    private readonly view: GroupView,
  ) {}

  recordInheritedCounter(key: string, nowMs: number): void {
    this.lastStartMs.set(key, nowMs);
  }

  recordStoredStarts(slots: readonly KeySlot[], nowMs: number): void {
    for (const { counts } of slots) {
      for (const hash of counts.keys()) this.inheritedMs.set(hash, nowMs);
    }
  }

  /** A counter need not outlast a change of its limit. */
  onSettingsChanged(): void {
    if (this.starts.size > 0) this.judge.excuse("changed_key_settings");
    this.starts.clear();
    this.cancelledRuns = this.cancelledRuns.map((run) => ({ ...run, isRunning: () => false }));
  }

  /** Returns the keys that have a running job, or may have one that was cancelled. */
  busyKeys(jobs: readonly JobView[], nowMs: number): (string | null | undefined)[] {
    const leased = jobs.filter(({ stored }) => stored!.state === "leased");
    const cancelled = this.cancelledRuns.filter(({ latestEndMs }) => latestEndMs > nowMs);
    if (cancelled.length > 0) this.judge.excuse("cancelled_slot");
    return [...leased.map(({ message }) => message?.key), ...cancelled.map(({ key }) => key)];
  }

  /** Such a job affects only the turns, because jobs without a key have no limit. */
  mayRunCancelledJobWithoutKey(nowMs: number): boolean {
    return this.judge.accepts(this.keylessRunEndMs > nowMs && "cancelled_slot");
  }

  /** Returns whether the rate certainly lets a job of a key start. */
  hasRateLeft(key: string | null, { rate }: PerKeySetting, nowMs: number): boolean {
    if (key === null || rate === null) return true;
    const inheritedMs = () => this.inheritedMs.get(hashOfKey(keyNameOf(utf8(key))!));
    const idleMs = nowMs - (this.lastStartMs.get(key) ?? inheritedMs() ?? -Infinity);
    return !this.judge.tolerates(idleMs - rate.periodMs, rate.periodMs * RATE_SLACK);
  }

  /** Is called before the entry is proposed. The result must be called when it is committed. */
  judgeRound(
    setting: PerKeySetting,
    changes: readonly ChangedJob[],
    deliveries: readonly ChangedJob[],
    nowMs: number,
  ): () => void {
    const keys = deliveries.flatMap(({ job }) => job.message?.key ?? []);
    for (const key of keys) this.lastStartMs.set(key, nowMs);
    const cancelled = this.cancelledRuns.filter(({ isRunning }) => isRunning(nowMs));
    const ended = changes.filter(({ change, job }) =>
      change.kind === "cancel" && job.stored?.state === "leased"
    );
    const { settings: { leaseMs }, formerLeaseMs } = this.view.group!;
    const latestEndMs = nowMs + 2 * Math.max(leaseMs, formerLeaseMs);
    const added = ended.flatMap(({ job }) => this.cancelledRunOf(job, latestEndMs) ?? []);
    this.previousRoundMs = nowMs;
    const prefetched = deliveries.find(({ change }) => change.kind === "prefetch");
    this.judge.require(
      prefetched === undefined || (setting.concurrency === null && setting.rate === null),
      "No job is prefetched under the limits of keys",
      () => `job ${prefetched!.job.address} was`,
    );
    return () => {
      for (const key of keys) this.judgeRate(key, setting, nowMs);
      for (const key of new Set(keys)) this.judgeConcurrency(key, setting, cancelled);
      this.cancelledRuns = [...this.cancelledRuns, ...added]
        .filter(({ latestEndMs }) => latestEndMs > nowMs);
      // A cancelled job keeps a slot only if keys have a concurrency when its entry is committed.
      const keepsSlots = Boolean(this.view.group?.settings.perKey?.concurrency);
      if (keepsSlots && ended.some(({ job }) => job.message?.key === null)) {
        this.keylessRunEndMs = Math.max(this.keylessRunEndMs, latestEndMs);
      }
    };
  }

  private judgeConcurrency(
    key: string,
    { concurrency }: PerKeySetting,
    cancelledRuns: readonly CancelledRun[],
  ): void {
    if (concurrency === null) return;
    const leased = this.view.openJobs()
      .filter(({ stored, message }) => stored!.state === "leased" && message?.key === key);
    const cancelled = cancelledRuns.filter((run) => run.key === key).length;
    this.judge.require(
      leased.length + cancelled <= concurrency,
      "No delivery exceeds the concurrency of its key",
      () =>
        `${key} in ${this.view.name} has the limit ${concurrency}, but runs ` +
        `${leased.map(({ address }) => address)} and ${cancelled} cancelled jobs`,
    );
  }

  private judgeRate(key: string, { rate }: PerKeySetting, nowMs: number): void {
    if (rate === null) return;
    const starts = this.starts.getOrInsert(key, []);
    const firstMs = starts.at(-rate.limit) ?? -Infinity;
    starts.push(nowMs);
    this.judge.require(
      this.judge.tolerates(firstMs + rate.periodMs - nowMs, TOLERANCE_MS),
      "No period of one leadership exceeds the rate of a key",
      () =>
        `${key} in ${this.view.name} has the rate ${rate.limit}/${rate.periodMs} ms, but ` +
        `started ${rate.limit + 1} jobs in ${(nowMs - firstMs).toFixed(1)} ms`,
    );
  }

  /** A worker learns of a cancellation only from a response, so it runs the job until the next one. */
  private cancelledRunOf(job: JobView, latestEndMs: number): CancelledRun | null {
    const { coordinator, view: { name } } = this;
    const key = job.message?.key ?? null;
    if (key === null) return null;
    for (const worker of coordinator.workersOf(name)) {
      const lease = worker.jobs.values().find(({ sharePartition, offset }) =>
        sharePartition === job.owner.number && offset === job.offset
      );
      if (lease === undefined) continue;
      const { lastContactMs } = worker;
      const requestsOf = () =>
        coordinator.queues.waitingRequests.filter((pending) => pending.worker === worker);
      const requests = requestsOf();
      // A request of this round may report the job, or be told that it was cancelled.
      const isSilent = lastContactMs <= this.previousRoundMs - TOLERANCE_MS;
      const isRunning = (atMs: number) =>
        isSilent && worker.lastContactMs === lastContactMs &&
        coordinator.workersOf(name).includes(worker) &&
        !this.judge.tolerates(lastContactMs + lease.leaseMs - atMs, TOLERANCE_MS) &&
        requests.every((pending) => requestsOf().includes(pending));
      return { key, isRunning, latestEndMs };
    }
    return { key, isRunning: () => false, latestEndMs };
  }
}
