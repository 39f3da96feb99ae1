/**
 * This module computes the "cluster time", which is a time that most servers have reached: the
 * median of the clocks of a server and its peers, or the lower middle value of an even number. A
 * minority of wrong clocks therefore cannot advance it. ../DESIGN.md says which decision uses which
 * time.
 */

import type { Clock } from "../../../base/time/clock.ts";
import type { Dates, DateState } from "../../../base/time/dates.ts";
import type {
  ClusterMs,
  DateMs,
  LogMs,
  MonotonicMs,
  SettledMs,
} from "../../../base/time/time_kinds.ts";
import type { ClockExchange, ClockReading } from "../../net/reports/clock_readings.ts";
import type { ReplicaId } from "../../raft/types.ts";
import type { ClockJump } from "../../storage/directory/clock_jump.ts";
import type { StepRecords } from "../../storage/directory/time_step_file.ts";
import { DisciplinedClock } from "./disciplined_clock.ts";
import { JUMP_ACCEPTED_AFTER_MS, MAX_STEP_MS, SLEW, SteadyTime } from "./log_clock.ts";
import { AGREEMENT_MS, PeerClocks } from "./peer_clocks.ts";
import { TimeSteps } from "./time_steps.ts";

/** The time for which a clock must be steady after a jump before due times and ticks follow it. */
export const JUMP_FOLLOWED_AFTER_MS = 60_000;
/** A start this long after the last stored entry may be a jump of the clock. */
const SUSPICIOUS_GAP_MS = 3_600_000;

/** Keeps a value for the next start of the process. */
export interface Kept<Value> {
  readonly stored: Value | null;
  store(value: Value): void;
}

/** Keeps a large jump that is not trusted yet. */
export type JumpStore = Kept<ClockJump | null>;

const NOT_KEPT = { stored: null, store: () => {} };

/** A time of day, and the monotonic time at which it was current. */
interface Moment {
  readonly timeMs: number;
  readonly monotonicMs: MonotonicMs;
}

export class ClusterTime implements ClockExchange, Dates {
  /** The time steps of the logs that follow the cluster time, which are those of coordinators. */
  readonly clusterSteps: TimeSteps;
  /** The time steps of all other logs, which follow the settled time. */
  readonly settledSteps: TimeSteps;
  private readonly clock: Pick<Clock, "wallMs" | "monotonicMs">;
  private readonly promptTime: SteadyTime;
  private readonly settledTime: SteadyTime;
  private readonly peers: PeerClocks;
  /** The start of this process, or the jump that its predecessor still distrusted. */
  private readonly started: Moment;
  /** The time before the jump that the previous process still distrusted, or null. */
  private readonly inheritedMs: number | null = null;
  /** The latest timestamp in any log that this process has opened. */
  private storedMs = 0;
  /** The time to which the clock has jumped, or null while it is trusted. */
  private jumpedTo: Moment | null = null;
  private hasStoredJump: boolean;
  /** The last settled time on which most servers agreed, or null if they have not since the start. */
  private agreed: Moment | null = null;
  /** The same for the cluster time, which is later for an hour after a forward jump. */
  private agreedNow: Moment | null = null;

  constructor(
    ownClock: Pick<Clock, "wallMs" | "monotonicMs">,
    private readonly server: string = "",
    private readonly jumps: JumpStore = NOT_KEPT,
    steps: Kept<StepRecords> = NOT_KEPT,
  ) {
    const clock = this.clock = new DisciplinedClock(ownClock);
    this.promptTime = new SteadyTime(clock, JUMP_FOLLOWED_AFTER_MS);
    this.settledTime = new SteadyTime(clock);
    this.peers = new PeerClocks(clock, server);
    const stepsOf = (ownTime: SteadyTime, kind: keyof StepRecords) =>
      new TimeSteps({
        ownTime,
        monotonicMs: () => clock.monotonicMs(),
        ownWallMs: () => clock.wallMs(),
        wallMs: () => this.peers.lowerMedian("wallMs", clock.wallMs()),
        storedMs: () => this.storedMs,
        isMajority: (others) => this.peers.isMajority(others),
        onChanged: () =>
          steps.store({ cluster: this.clusterSteps.record, settled: this.settledSteps.record }),
      }, steps.stored?.[kind] ?? null);
    this.clusterSteps = stepsOf(this.promptTime, "cluster");
    this.settledSteps = stepsOf(this.settledTime, "settled");
    const [timeMs, monotonicMs] = [clock.wallMs(), clock.monotonicMs()];
    this.started = { timeMs, monotonicMs };
    const { stored } = jumps;
    this.hasStoredJump = stored !== null;
    if (stored === null) return;
    const ageMs = timeMs - stored.toMs;
    if (ageMs < -MAX_STEP_MS || ageMs >= JUMP_ACCEPTED_AFTER_MS) return;
    this.started = this.jumpedTo = { timeMs: stored.toMs, monotonicMs: monotonicMs - ageMs };
    this.inheritedMs = stored.fromMs;
  }

  /** Returns the median of the wall clocks, which follows a jump of most clocks at once. */
  wallMs(): DateMs {
    return this.median("wallMs", this.clock.wallMs());
  }

  /** Returns the cluster time, which follows a forward jump after a minute. */
  nowMs(): ClusterMs {
    const own = this.reading();
    const nowMs = this.median("nowMs", own.nowMs);
    const { jumpedTo } = this;
    if (nowMs - this.trustedMs(own.settledMs) <= MAX_STEP_MS) this.setJump(null);
    else if (jumpedTo === null || Math.abs(nowMs - this.advanced(jumpedTo)) > MAX_STEP_MS) {
      this.setJump({ timeMs: nowMs, monotonicMs: this.clock.monotonicMs() });
    }
    return nowMs;
  }

  /** Returns the cluster time for deletions, which follows a forward jump only after an hour. */
  settledMs(): SettledMs {
    return this.peers.lowerMedian("settledMs", this.ownSettledMs());
  }

  /**
   * Returns the time that a log follows. Without peers it ignores a jump back, because entries with
   * too early a timestamp would expire when the clock is corrected.
   */
  logSourceMs(storesDueTimes: boolean): LogMs {
    const agreedMs: number = storesDueTimes ? this.nowMs() : this.settledLogSourceMs();
    const timeMs = this.peers.isEmpty
      ? Math.max(agreedMs, Math.floor(this.settledTime.nowMs()))
      : agreedMs;
    (storesDueTimes ? this.clusterSteps : this.settledSteps).observe(timeMs);
    return timeMs;
  }

  /** Returns the time up to which all dates are `past`. */
  trustedMs(ownSettledMs: number = this.ownSettledMs()): SettledMs {
    const settledMs = this.peers.lowerMedian("settledMs", ownSettledMs);
    return this.isStartInDoubt ? Math.min(settledMs, this.beforeStartMs) : settledMs;
  }

  stateOf(dateMs: DateMs, chosenAtMs: DateMs = dateMs): DateState {
    if (dateMs > this.nowMs()) return "future";
    const isSkipped = this.jumpedTo !== null && dateMs > this.trustedMs() &&
      Math.min(dateMs, chosenAtMs + MAX_STEP_MS) <= this.jumpedTo.timeMs;
    return isSkipped ? "skipped" : "past";
  }

  /** Whether most servers have reached the cluster time, and there are several. */
  get isConfirmed(): boolean {
    return this.peers.hasMajority;
  }

  /** Whether the cluster time is not confirmed yet, although there are other servers. */
  get awaitsConfirmation(): boolean {
    return this.peers.lacksReadings;
  }

  /** Whether this process has started within the last hour, after an outage or a jump of its clock. */
  get isStartInDoubt(): boolean {
    const { beforeStartMs, started, clock } = this;
    return beforeStartMs > 0 && started.timeMs - beforeStartMs > SUSPICIOUS_GAP_MS &&
      !this.isConfirmed && clock.monotonicMs() - started.monotonicMs < JUMP_ACCEPTED_AFTER_MS &&
      clock.wallMs() - beforeStartMs > SUSPICIOUS_GAP_MS;
  }

  /**
   * How far this server's wall clock is ahead of the median. It is negative if it is behind. The
   * later of two clocks always has an error, because the other server may not know of its own.
   */
  get errorMs(): number {
    const ownMs = this.clock.wallMs();
    return ownMs - this.median("wallMs", ownMs) || ownMs - this.peers.lowerMedian("wallMs", ownMs);
  }

  /** A log that is ahead runs `SLEW` slower until the cluster time catches up. */
  toLogTime(dateMs: DateMs, logNowMs: LogMs, chosenAtMs: DateMs = 0): LogMs {
    if (dateMs === 0) return 0;
    const remainingMs = dateMs - Math.max(this.nowMs(), Math.min(chosenAtMs, dateMs - 1));
    if (remainingMs <= 0) return dateMs as number;
    return Math.max(dateMs, Math.floor(logNowMs + remainingMs * (1 - SLEW)));
  }

  toDate(logTimeMs: LogMs, logNowMs: LogMs): DateMs {
    const nowMs = this.nowMs();
    if (logNowMs - nowMs <= AGREEMENT_MS || logTimeMs <= nowMs) return logTimeMs as number;
    return Math.min(logTimeMs, Math.ceil(nowMs + (logTimeMs - logNowMs) / (1 - SLEW)));
  }

  /** Returns how far a log is ahead of the cluster time. It is negative if the log is behind. */
  leadOf(logNowMs: LogMs): number {
    return logNowMs - this.nowMs();
  }

  /** Reports the last timestamp of a log that is being opened. */
  recordStored(timeMs: LogMs): void {
    if (timeMs <= this.storedMs) return;
    this.storedMs = timeMs;
    // A log with a later timestamp shortens the jump that the other logs suggested.
    if (this.inheritedMs === null) this.setJump(this.jumpedTo);
  }

  reading(): ClockReading {
    const wallMs = this.clock.wallMs();
    const settledMs = this.ownSettledMs();
    const nowMs = Math.max(settledMs, Math.min(wallMs, this.promptTime.nowMs()));
    const reading = { server: this.server, wallMs, nowMs, settledMs };
    if (this.clusterSteps.isEmpty && this.settledSteps.isEmpty) return reading;
    const steps = { cluster: this.clusterSteps.report, settled: this.settledSteps.report };
    return { ...reading, steps };
  }

  expect(peer: ReplicaId): void {
    this.peers.expect(peer);
  }

  record(peer: ReplicaId, reading: ClockReading): void {
    this.peers.record(peer, reading);
    const own = this.reading();
    this.agreed = this.agreementOn("settledMs", own) ?? this.agreed;
    this.agreedNow = this.agreementOn("nowMs", own) ?? this.agreedNow;
    // A server that leads nothing must see the steps too, because it may lead later.
    this.logSourceMs(true);
    this.logSourceMs(false);
    if (reading.steps === undefined) return;
    this.clusterSteps.adopt(reading.steps.cluster, reading.server);
    this.settledSteps.adopt(reading.steps.settled, reading.server);
  }

  forget(peer: ReplicaId): void {
    this.peers.forget(peer);
  }

  /** The last time before the start, or 0 if it is unknown. */
  private get beforeStartMs(): number {
    return this.inheritedMs ?? this.storedMs;
  }

  /** A time that the cluster is known to have reached. */
  private get passedMs(): number {
    return this.agreed === null ? this.storedMs : this.advanced(this.agreed);
  }

  /**
   * Of evenly split clocks, the later ones count if only they fit the time that has passed. A new leader
   * would otherwise continue from its last entry, and new keys would expire early when it catches up.
   */
  private settledLogSourceMs(): number {
    const { passedMs } = this;
    const lowerMs = this.settledMs();
    if (lowerMs >= passedMs - MAX_STEP_MS) return lowerMs;
    const upperMs = this.peers.upperMedian("settledMs", this.ownSettledMs());
    return Math.abs(upperMs - passedMs) <= MAX_STEP_MS ? upperMs : lowerMs;
  }

  private ownSettledMs(): number {
    return Math.min(this.settledTime.nowMs(), this.clock.wallMs());
  }

  /** Returns the time on which most servers agree now, or null if there is none. */
  private agreementOn(kind: "settledMs" | "nowMs", own: ClockReading): Moment | null {
    const { peers, clock } = this;
    const timeMs = peers.lowerMedian(kind, own[kind]);
    const isAgreed = peers.hasMajority &&
      peers.upperMedian(kind, own[kind]) - timeMs <= MAX_STEP_MS;
    return isAgreed ? { timeMs, monotonicMs: clock.monotonicMs() } : null;
  }

  /**
   * If the clocks are evenly split, the earlier ones count, unless they show a time that the cluster
   * has already passed. One clock of two that starts at 1970 would otherwise mislead both servers.
   * If the later ones are also far from the last agreed time, that time continues.
   */
  private median(kind: "wallMs" | "nowMs", ownMs: number): number {
    const lowerMs = this.peers.lowerMedian(kind, ownMs);
    const { passedMs } = this;
    const isBehind = lowerMs < passedMs - MAX_STEP_MS;
    if (!isBehind) return lowerMs;
    const upperMs = this.peers.upperMedian(kind, ownMs);
    const agreedMs = Math.max(
      passedMs,
      this.agreedNow === null ? 0 : this.advanced(this.agreedNow),
    );
    const isAhead = this.agreed !== null && upperMs > agreedMs + MAX_STEP_MS;
    return isAhead ? Math.floor(agreedMs) : upperMs;
  }

  /** Returns the time that it is now if the clock has not jumped since `moment`. */
  private advanced({ timeMs, monotonicMs }: Moment): number {
    return timeMs + this.clock.monotonicMs() - monotonicMs;
  }

  private setJump(jumpedTo: Moment | null): void {
    this.jumpedTo = jumpedTo;
    const jump = jumpedTo && { fromMs: this.trustedMs(), toMs: jumpedTo.timeMs };
    const isLarge = jump !== null && jump.toMs - jump.fromMs > SUSPICIOUS_GAP_MS;
    if (isLarge || this.hasStoredJump) this.jumps.store(isLarge ? jump : null);
    this.hasStoredJump = isLarge;
  }
}
