/**
 * This module records the time steps (`base/time/time_step.ts`) of one of the two times that logs follow.
 * A leader must know of a step even if it did not lead or run at the time, so the record is stored
 * in a file, and peers tell each other of it.
 */

import { assert, hasStrictChecks } from "../../../base/assert.ts";
import { correctedFor, precedesStep, type TimeStep } from "../../../base/time/time_step.ts";
import type { LogMs, MonotonicMs, WallMs } from "../../../base/time/time_kinds.ts";
import type { StepReport } from "../../net/reports/clock_readings.ts";
import type { Lag, StepRecord } from "../../storage/directory/time_step_file.ts";
import { MAX_STEP_MS, type SteadyTime } from "./log_clock.ts";

/** This is enough for a machine that sleeps every night and keeps messages for a year. */
const MAX_STEPS = 512;
/** The followed time is compared with the wall clocks whenever it has changed by this much. */
const CHECK_INTERVAL_MS = 1_000;
/** Smaller differences between the clocks of servers are attributed to the network. */
const JITTER_MS = MAX_STEP_MS / 2;

/** A leader has read the backdated entries this long after their step, even if it has changed. */
const CORRECTION_MS = 60_000;

export const NO_STEPS: readonly TimeStep[] = [];

export interface TimeStepsOptions {
  /** The time of this process that distrusts the jump. */
  readonly ownTime: SteadyTime;
  readonly monotonicMs: () => MonotonicMs;
  readonly ownWallMs: () => WallMs;
  /** Returns the wall-clock time that most servers have reached. */
  readonly wallMs: () => number;
  /** Returns the latest timestamp that a log had when this process opened it. */
  readonly storedMs: () => number;
  /** Returns whether these servers and the own one are most of all servers. */
  readonly isMajority: (others: ReadonlySet<string>) => boolean;
  readonly onChanged: () => void;
}

export class TimeSteps {
  private lag: Lag | null = null;
  /** The servers that have reported a lag of their own during the present one. */
  private readonly laggingServers = new Set<string>();
  private steps: readonly TimeStep[] = [];
  private isFileOutdated = false;
  private hadPendingJump = false;
  private last: { readonly timeMs: number; readonly monotonicMs: number } | null = null;

  /** Continues from the record of the previous process, including its distrust of a jump. */
  constructor(private readonly options: TimeStepsOptions, stored: StepRecord | null) {
    if (stored === null) return;
    const { lag, steps } = stored;
    this.steps = steps;
    if (lag === null) return;
    this.isFileOutdated = true;
    const { ownTime, ownWallMs } = options;
    const ageMs = ownWallMs() - lag.jumpedToMs;
    if (ageMs >= ownTime.acceptsJumpAfterMs) {
      const toMs = lag.jumpedToMs + ownTime.acceptsJumpAfterMs;
      this.add({ fromMs: lag.fromMs, toMs, stepMs: lag.lagMs });
    } else if (ageMs >= -MAX_STEP_MS) {
      this.lag = lag;
      ownTime.resumeDistrust(lag.ownLagMs, ageMs);
    }
  }

  get isEmpty(): boolean {
    return this.lag === null && this.steps.length === 0;
  }

  get record(): StepRecord {
    return { lag: this.lag, steps: this.steps };
  }

  get report(): StepReport {
    return { lagsSinceMs: this.lag?.fromMs ?? null, latest: this.latest };
  }

  get latest(): TimeStep | null {
    return this.steps.at(-1) ?? null;
  }

  /**
   * The length of the step that is due if the jump proves right, or 0. The own clock shows a jump
   * before the readings of the peers do.
   */
  get lagMs(): number {
    return this.lag?.lagMs ?? this.ownLagMs;
  }

  /** Whether a jump is distrusted, or has been followed so recently that its entries are needed. */
  isJumpRecent(nowMs: LogMs): boolean {
    const { latest } = this;
    return this.lagMs > 0 || (latest !== null && Math.abs(nowMs - latest.toMs) < CORRECTION_MS);
  }

  private get ownLagMs(): number {
    const { ownTime, ownWallMs } = this.options;
    const lagMs = Math.floor(ownWallMs() - ownTime.nowMs());
    return lagMs > MAX_STEP_MS ? lagMs : 0;
  }

  /** Returns the time at which an entry was really written. Every age is measured from it. */
  corrected(timestampMs: LogMs): LogMs {
    const { latest } = this;
    if (latest === null || timestampMs >= latest.toMs) return timestampMs;
    return this.steps.reduce(correctedFor, timestampMs);
  }

  /** Returns the timestamp up to which entries are really `ageMs` old at the time `nowMs`. */
  cutoffMs(nowMs: number, ageMs: number): LogMs {
    return this.steps.reduceRight((limitMs, step) => {
      const { fromMs, toMs, stepMs } = step;
      const isAffected = limitMs >= fromMs && limitMs < toMs && !precedesStep(nowMs, step);
      return isAffected ? Math.max(fromMs - 1, limitMs - stepMs) : limitMs;
    }, nowMs - ageMs);
  }

  /** Returns the steps between two consecutive timestamps of a log. */
  between(lastMs: LogMs, nextMs: LogMs): readonly TimeStep[] {
    const { latest } = this;
    if (latest === null || lastMs === 0 || !precedesStep(lastMs, latest)) return NO_STEPS;
    return this.steps.filter((step) => precedesStep(lastMs, step) && !precedesStep(nextMs, step));
  }

  /**
   * Takes a reading of the followed time. Call it before the reading becomes a timestamp.
   *
   * The invariant is that the steps describe only the past, and the lag only the present: no step
   * backdates the last checked reading. The lag and the steps are replaced and never modified, so
   * their identity shows whether the file must be written.
   */
  observe(timeMs: number): void {
    const { last, lag, steps, options } = this;
    // A new jump is recorded at once, because a pause may outlast its distrust before the next check.
    const isNewJump = options.ownTime.hasPendingJump && !this.hadPendingJump;
    this.hadPendingJump = options.ownTime.hasPendingJump;
    if (!isNewJump && last !== null && Math.abs(timeMs - last.timeMs) < CHECK_INTERVAL_MS) return;
    const monotonicMs = options.monotonicMs();
    this.last = { timeMs, monotonicMs };
    if (last !== null && lag !== null) {
      this.addStepIfCaughtUp(lag, last.timeMs + monotonicMs - last.monotonicMs, timeMs);
    }
    // If the time is back in a skipped interval, the jump was a mistake and no entry was backdated.
    const undone = this.steps.findIndex((step) => correctedFor(timeMs, step) !== timeMs);
    if (undone >= 0) this.steps = this.steps.slice(0, undone);
    this.lag = this.lagAt(timeMs);
    if (this.lag === null) this.laggingServers.clear();
    if (hasStrictChecks()) this.checkInvariants(timeMs);
    if (this.lag === lag && this.steps === steps && !this.isFileOutdated) return;
    this.isFileOutdated = false;
    options.onChanged();
  }

  /** Learns from a peer what happened while this process did not run. */
  adopt({ lagsSinceMs, latest }: StepReport, server: string): void {
    const { lag, last } = this;
    if (lag !== null && lagsSinceMs !== null) this.laggingServers.add(server);
    if (lag !== null && lagsSinceMs !== null && lagsSinceMs < lag.fromMs - MAX_STEP_MS) {
      this.lag = { ...lag, fromMs: lagsSinceMs };
      this.options.onChanged();
    }
    if (latest === null || last === null || precedesStep(last.timeMs, latest)) return;
    if (this.latest !== null && precedesStep(latest.fromMs, this.latest)) return;
    this.add(latest);
    this.options.onChanged();
  }

  /** `steadyMs` is what the followed time would be if it had only advanced with the monotonic one. */
  private addStepIfCaughtUp(lag: Lag, steadyMs: number, timeMs: number): void {
    // A server that has slept alone lags only until it hears its peers, whose logs never did.
    const isOfCluster = steadyMs - lag.fromMs > 2 * MAX_STEP_MS ||
      this.options.isMajority(this.laggingServers);
    if (isOfCluster && timeMs - steadyMs > JITTER_MS) {
      this.add({ fromMs: lag.fromMs, toMs: timeMs, stepMs: Math.ceil(timeMs - steadyMs) });
    }
  }

  /** This is a strict check, because steps also come from a file and from peers. */
  private checkInvariants(timeMs: number): void {
    const { lag, steps } = this;
    steps.forEach((step, at) => {
      assert(correctedFor(timeMs, step) === timeMs, "no step backdates the present");
      assert(at === 0 || steps[at - 1].toMs < step.toMs, "time steps are in order");
    });
    assert(lag !== null || this.laggingServers.size === 0, "reports of a lag end with it");
  }

  /** Returns the present lag, which is the same object as before if nothing has changed. */
  private lagAt(timeMs: number): Lag | null {
    const { lag, options } = this;
    const wallMs = options.wallMs();
    const lagMs = wallMs - timeMs;
    if (lagMs <= (lag === null ? MAX_STEP_MS : JITTER_MS)) return null;
    const { ownLagMs } = this;
    if (lag !== null && Math.abs(lagMs - lag.lagMs) <= MAX_STEP_MS) {
      return Math.abs(ownLagMs - lag.ownLagMs) <= MAX_STEP_MS ? lag : { ...lag, ownLagMs };
    }
    // A leader may have seen the jump a little earlier. If the process has started with a clock
    // that was behind, the entries that it found were not backdated.
    const storedMs = options.storedMs() < wallMs - MAX_STEP_MS ? options.storedMs() : 0;
    const fromMs = lag?.fromMs ?? Math.max(timeMs - MAX_STEP_MS, storedMs);
    return { fromMs, lagMs, ownLagMs, jumpedToMs: wallMs };
  }

  /** The steps stay in order even if a wrong clock has left one that ends in the future. */
  private add(step: TimeStep): void {
    const earlier = this.steps.filter(({ toMs }) => toMs < step.toMs);
    this.steps = [...earlier, step].slice(-MAX_STEPS);
  }
}
