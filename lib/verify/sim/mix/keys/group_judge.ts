/** This module applies the judges of keys to the rounds of one group in one leadership. */

import type { JobKeyCounts } from "../../../../client/jobs/job_keys.ts";
import type {
  WorkGroupCoordinator,
  WorkGroupCoordinatorOptions,
} from "../../../../coordinator/jobs/coordinator.ts";
import type { PassedGroup } from "../../../../coordinator/jobs/limits/passed_rates.ts";
import { requestedPartitions } from "../../../../coordinator/jobs/dispatch/job_supply.ts";
import type { Round } from "../../../../coordinator/jobs/dispatch/round.ts";
import type { History } from "../history.ts";
import type { Judge } from "../judge.ts";
import type { Plan } from "../plan.ts";
import { Bursts } from "./bursts.ts";
import { DELIVERY_KINDS, type GroupView, type JobView } from "./group_view.ts";
import { KeyLimits } from "./key_limits.ts";
import type { KeyStarts } from "./key_starts.ts";
import { Turns } from "./turns.ts";
import type { ExcuseName } from "../excuses.ts";

/** The time within which a leader notices that a job has become due. */
const DUE_GRACE_MS = 120;
/** The time within which a leader whose reads succeed has rebuilt its lines. */
const REBUILD_MS = 500;
/** The time for which a worker may wait beside a startable job, and which must be free of faults. */
const LONGEST_STALL_MS = 1_500;

export interface JudgeContext {
  readonly plan: Plan;
  readonly history: History;
  readonly judge: Judge;
  readonly nowMs: number;
}

export interface Leadership {
  readonly inherited: readonly PassedGroup[];
  readonly coordinator: WorkGroupCoordinator;
  readonly options: WorkGroupCoordinatorOptions;
  /** Returns the last monotonic time at which a read of messages has been slow or has failed. */
  readonly lastSlowReadMs: () => number;
}

export interface KeyCounts {
  readonly keys: readonly Omit<JobKeyCounts, "keyBytes">[];
  /** The leadership, and the number of its entries that have changed the group. */
  readonly judge: GroupJudge;
  readonly entries: number;
}

export class GroupJudge {
  private readonly limits: KeyLimits;
  private readonly turns: Turns;
  private readonly bursts: Bursts;
  private settingsText = "";
  private wasDebounced: boolean | null = null;
  /** The last time at which the leader may have discarded its lines. */
  private resetMs = 0;
  private isProposing = false;
  private entries = 0;
  /** A job and a worker that have both been waiting at every check since a time. */
  private stall: { readonly pairs: readonly string[]; readonly sinceMs: number } | null = null;

  constructor(
    private readonly world: JudgeContext,
    private readonly leadership: Leadership,
    readonly view: GroupView,
    private readonly starts: KeyStarts,
  ) {
    this.limits = new KeyLimits(world.judge, leadership.coordinator, view);
    for (
      const { key } of leadership.inherited.find(({ group }) => group === view.name)?.keys ?? []
    ) {
      this.limits.recordInheritedCounter(new TextDecoder().decode(key), this.nowMs);
    }
    this.limits.recordStoredStarts(leadership.options.machine.keyStarts.of(view.name), this.nowMs);
    this.turns = new Turns(world.judge);
    this.bursts = new Bursts(world.judge, view);
  }

  /** Is called before the entry is proposed. The result must be called when it is committed. */
  judgeRound(round: Round): () => void {
    const { view, nowMs } = this;
    this.followSettings();
    if (this.isProposing) this.reset();
    this.isProposing = true;
    const { perKey = null, debounce = null } = view.group?.settings ?? {};
    const changes = view.changesOf(round);
    const deliveries = changes.filter(({ change }) => DELIVERY_KINDS.includes(change.kind));
    if (changes.length > 0) {
      this.entries += 1;
      const isFair = perKey !== null && !this.world.judge.accepts(this.excuseForMissingLines());
      this.turns.judgeRound(
        isFair ? this.idleJobs() : [],
        changes,
        deliveries,
        this.isUnrestricted(),
      );
    }
    const checks = [
      perKey && this.limits.judgeRound(perKey, changes, deliveries, nowMs),
      perKey &&
      this.starts.judgeRound(
        perKey,
        deliveries.flatMap(({ job }) => job.message?.key ?? []),
        round.level,
      ),
      this.bursts.judgeRound({
        setting: debounce,
        changes,
        nowMs: round.nowMs,
        hasRoom: this.hasRoom,
      }),
    ];
    return () => {
      this.isProposing = false;
      for (const check of checks) check?.();
    };
  }

  /** Must be called regularly, because a leader that has missed a startable job runs no round. */
  judgeWaitingWorkers(): void {
    const { world, view, nowMs } = this;
    this.followSettings();
    // The tables do not show yet what a round in flight has delivered.
    if (this.isProposing && this.mustDeliver()) return;
    const pairs = this.mustDeliver() ? this.waitingPairs() : [];
    const lasting = this.stall?.pairs.filter((pair) => pairs.includes(pair)) ?? [];
    const sinceMs = lasting.length > 0 ? this.stall!.sinceMs : nowMs;
    this.stall = { pairs: lasting.length > 0 ? lasting : pairs, sinceMs };
    world.judge.require(
      nowMs - sinceMs <= LONGEST_STALL_MS,
      "A waiting worker gets every startable job",
      () => `in ${view.name}, ${lasting[0]} have both waited for ${Math.round(nowMs - sinceMs)} ms`,
    );
  }

  /** Returns the waiting and running jobs of each key, or null while they may be changing. */
  keyCounts(): KeyCounts | null {
    const jobs = this.view.openJobs();
    if (this.isProposing || jobs.some(({ message }) => message === null)) return null;
    const logMs = this.leadership.options.logTimeMs();
    const dueInMs = ({ stored }: JobView) =>
      stored!.state === "waiting" ? stored!.dueAtMs - logMs : -Infinity;
    if (jobs.some((job) => Math.abs(dueInMs(job)) <= DUE_GRACE_MS)) return null;
    const isDebounced = Boolean(this.view.group?.settings.debounce);
    const isQuiet = ({ stored, message }: JobView) =>
      isDebounced && !stored!.wasDelivered && !message!.hasDelay;
    const counted = jobs.filter((job) => dueInMs(job) < 0 || isQuiet(job));
    const byKey = Map.groupBy(counted, (job) => job.message!.key);
    const keys = [...byKey].map(([key, own]) => {
      const running = own.filter(({ stored }) => stored!.state === "leased").length;
      return { key, waiting: own.length - running, running };
    });
    return { keys, judge: this, entries: this.entries };
  }

  private get nowMs(): number {
    return this.leadership.options.clock.monotonicMs();
  }

  /** Lines and bursts in a small memory budget may leave out later jobs. */
  private get hasRoom(): boolean {
    return this.world.plan.cluster.memory === undefined;
  }

  private followSettings(): void {
    const { settings, createdAtMs, sharePartitions } = this.view.group ?? {};
    const numbers = [...sharePartitions?.values() ?? []].map(({ number }) => number);
    const { perKey, debounce, ordered, steps } = settings ?? {};
    const text = JSON.stringify([perKey, debounce, ordered, steps, createdAtMs, numbers]);
    if (text === this.settingsText) return;
    this.settingsText = text;
    if (debounce && this.wasDebounced === false) this.bursts.recordBacklog();
    this.wasDebounced = Boolean(debounce);
    this.limits.onSettingsChanged();
    this.starts.followSettings(text);
    this.reset();
  }

  private reset(): void {
    this.resetMs = this.nowMs;
    this.bursts.forget();
  }

  private excuseForMissingLines(): ExcuseName | null {
    if (!this.hasRoom) return "crowded_keys";
    const sinceMs = Math.max(this.resetMs, this.leadership.lastSlowReadMs());
    return this.nowMs - sinceMs < REBUILD_MS ? "unfair_turns" : null;
  }

  /** Returns whether nothing but the keys can keep the group's jobs from its workers. */
  private mustDeliver(): boolean {
    const { world: { history, judge, nowMs }, view: { group }, leadership: { coordinator } } = this;
    if (group === undefined) return false;
    const { perKey, debounce, concurrency, rateLimit } = group.settings;
    const isRecovering = history.faultsBetween(nowMs - LONGEST_STALL_MS, nowMs).length > 0;
    return (perKey ?? debounce ?? null) !== null && concurrency === null && rateLimit === 0 &&
      !judge.accepts(this.excuseForMissingLines()) &&
      !judge.accepts(coordinator.steps.limits.pressureOn(group) !== null && "room_for_steps") &&
      !judge.accepts(isRecovering && "fault_nearby");
  }

  /** Returns whether the round's requests have asked for all partitions, unlike those of Kafka. */
  private isUnrestricted(): boolean {
    const { view: { name, group }, leadership: { coordinator } } = this;
    const count = group?.sharePartitions.size;
    return coordinator.queues.waitingRequests.every(({ request, jobs }) =>
      request.group !== name || jobs.length === 0 ||
      requestedPartitions(group!, request).length === count
    );
  }

  private waitingPairs(): string[] {
    const { view: { name, group }, leadership: { coordinator } } = this;
    const requests = coordinator.queues.waitingRequests.filter(({ request, worker, ...rest }) =>
      request.group === name && worker.isLibrary && request.immediate !== 0 && !worker.hasLeft &&
      rest.jobs.length === 0 && !rest.isDismissed && !rest.isCancelled()
    );
    if (requests.length === 0) return [];
    const { perKey } = group!.settings;
    return this.startableJobs(perKey ? perKey.concurrency ?? Infinity : 1)
      .filter(({ stored }) => !stored!.isSuspect)
      .flatMap(({ address }) => requests.map(({ worker }) => `job ${address} and ${worker.id}`));
  }

  /** Returns the jobs that could certainly start, and whose keys have nothing running. */
  private idleJobs(): JobView[] {
    const isKeylessBusy = this.limits.mayRunCancelledJobWithoutKey(this.nowMs);
    return this.startableJobs(1).filter(({ message }) => message!.key !== null || !isKeylessBusy);
  }

  /** Returns the jobs that could certainly start, and whose keys have fewer than `slots` running. */
  private startableJobs(slots: number): JobView[] {
    const { view, limits, nowMs } = this;
    const { perKey } = view.group!.settings;
    const jobs = view.openJobs();
    const busy = limits.busyKeys(jobs, nowMs);
    if (this.world.judge.accepts(busy.includes(undefined) && "moving_state")) return [];
    const logMs = this.leadership.options.logTimeMs();
    return jobs.filter((job) => {
      const { stored, message } = job;
      if (message === null || message.hasExpiry) return false;
      if (stored!.state === "leased") return false;
      if (this.world.judge.tolerates(logMs - stored!.dueAtMs, DUE_GRACE_MS)) return false;
      const { key } = message;
      if (!perKey) {
        if (this.isBehindBlockedJobs(job)) return false;
        return jobs.every((other) => other === job || (other.message?.key ?? key) !== key);
      }
      return stored!.state === "waiting" && busy.filter((one) => one === key).length < slots &&
        limits.hasRateLeft(key, perKey, nowMs);
    });
  }

  /** An ordered group checks the keys of no further fresh jobs while too many are blocked. */
  private isBehindBlockedJobs({ owner, stored }: JobView): boolean {
    const { blockedJobs } = this.leadership.options.machine.limits;
    const isBehind = !stored!.wasDelivered && owner.table.count("blocked") >= blockedJobs;
    if (isBehind) this.world.judge.excuse("blocked_jobs");
    return isBehind;
  }
}
