/**
 * This module is the model of one job's life. It defines the states of a job and the transitions
 * that the documentation allows. A transition returns several states if the history does not
 * determine its result.
 */

import type { Action, Hazard, History, Interval, Job, Outcome, Run } from "./history.ts";

/** `forgotten` is a dead job that was copied, which a queue does not keep listed. */
type Phase =
  | "absent"
  | "waiting"
  | "running"
  | "dead"
  | "forgotten"
  | "done"
  | "cancelled"
  | "expired";

export interface State {
  readonly phase: Phase;
  readonly attempts: number;
  /** When the job entered the phase or, if it is waiting, when it becomes due. */
  readonly since: Interval;
  readonly run: Run | null;
  /** The bounds for the number of the job's dead letters, excluding that of a current death. */
  readonly minLetters: number;
  readonly maxLetters: number;
  /** The message of the last failure, if it must be stored. */
  readonly error: string | null;
}

/** Due times are rounded up by at most this much, to whole seconds or to 1,024 ms. */
const ROUNDING_MS = 1_024;
/** The time in which a dead job is copied to the dead-letter topic while no server is failing. */
const COPY_MS = 1_000;
/** The drivers whose workers talk to the coordinator themselves. */
const LIBRARY_DRIVERS = ["library", "cli"];
/** How long a request whose outcome is unknown may still take effect. */
export const LATE_MS = 2_000;

export function isOpen({ phase }: State): boolean {
  return phase === "waiting" || phase === "running";
}

export function stateText({ phase, attempts, since }: State): string {
  return `${phase} (${attempts} attempts, ${Math.round(since.fromMs)}..${Math.round(since.toMs)})`;
}

/** The transitions of one job. */
export class Transitions {
  constructor(private readonly history: History, private readonly job: Job) {}

  initial(): State[] {
    const { sent, delayMs, result } = this.job;
    const storedMs = this.history.effectiveMs(sent.toMs + (result === "unknown" ? LATE_MS : 0));
    const since = { fromMs: sent.fromMs + delayMs - 1, toMs: storedMs + roundedUp(delayMs) };
    const empty = { attempts: 0, since, run: null, minLetters: 0, maxLetters: 0, error: null };
    const phases: Phase[] = result === "stored"
      ? ["waiting"]
      : result === "unknown"
      ? ["waiting", "absent"]
      : ["absent"];
    return phases.map((phase) => ({ ...empty, phase }));
  }

  /** Returns the states after a run has ended. */
  afterRun(state: State, run: Run): State[] {
    if (run.outcome === null) return this.afterLostLease(state, run);
    const reported = { fromMs: run.toMs, toMs: this.history.effectiveMs(run.toMs) };
    const lost = this.leaseEndMs(run) === Infinity ? [] : this.afterLostLease(state, run);
    return [...this.afterOutcome(state, run.outcome, reported), ...lost];
  }

  /** Returns the earliest time at which a run may lose its lease, or Infinity if it must keep it. */
  leaseEndMs(run: Run): number {
    const { history } = this;
    const { worker, fromMs, toMs } = run;
    const effectiveMs = history.effectiveMs(toMs);
    const timeouts = history.settingsDuring(history.deliveredMs(run), effectiveMs)
      .map(({ timeoutMs }) => timeoutMs || Infinity);
    const timeoutMs = fromMs + Math.min(...timeouts) - 50;
    return Math.min(
      run.isDoubtful ? fromMs : Infinity,
      worker.killedMs <= effectiveMs ? worker.killedMs : Infinity,
      timeoutMs <= effectiveMs ? timeoutMs : Infinity,
    );
  }

  /** Returns the states after the lease of a run has expired, or the run has timed out. */
  afterLostLease(state: State, run: Run): State[] {
    const { history } = this;
    const fromMs = Math.min(this.leaseEndMs(run), run.toMs);
    const hazards = history.hazardsDuring(fromMs, history.effectiveMs(run.toMs));
    const toMs = Math.max(
      history.effectiveMs(run.toMs),
      ...hazards.map(({ recoveredMs }) => recoveredMs),
    );
    const since = history.extendedByFailovers({ fromMs, toMs });
    if (history.settings.isQueue) {
      // No fault shortens a visibility timeout.
      const { leaseMs } = history.settings;
      const visible = { fromMs: history.deliveredMs(run) + leaseMs, toMs: toMs + leaseMs };
      return this.afterOutcome(state, { kind: "retry", delayMs: 0 }, visible);
    }
    const states = [undefined, 0].flatMap((delayMs) =>
      this.afterOutcome(state, { kind: "retry", ...delayMs === 0 && { delayMs } }, since)
    );
    if (isSuspect(history, run) || !this.mayHideStart(run, since)) return states;
    return [...states, ...this.afterOutcome(state, { kind: "release" }, since)];
  }

  /**
   * Returns whether the coordinator may not know that a run has started, because the job was
   * prefetched, another coordinator delivered it, or it timed out without a report.
   */
  private mayHideStart(run: Run, end: Interval): boolean {
    const { history } = this;
    const deliveredMs = history.deliveredMs(run);
    return run.worker.mayPrefetch || history.faultsDuring(deliveredMs, end.toMs).length > 0 ||
      history.settingsDuring(deliveredMs, end.toMs).some(({ timeoutMs }) => timeoutMs > 0);
  }

  /** Returns the number of attempts that a hazard may cost the job without a run. */
  attemptsLostIn(hazard: Hazard): number {
    const { history } = this;
    const { fromMs, toMs, recoveredMs, attempts } = hazard;
    if (!hazard.isServerFault || history.settings.isQueue) return attempts;
    if (this.mayBeSuspectIn(hazard)) return attempts;
    // The server that such a worker is connected to takes jobs for it, and may die with them.
    const hasRelayedWorker = history.workers.some((worker) =>
      !LIBRARY_DRIVERS.includes(worker.driver) && worker.fromMs <= toMs && worker.toMs >= fromMs
    );
    const hasKilledWorker = history.workers.some(({ killedMs }) =>
      killedMs >= fromMs && killedMs <= recoveredMs
    );
    return hasRelayedWorker || hasKilledWorker ? attempts : Math.max(0, attempts - 1);
  }

  /** Returns whether an earlier delivery of the job may have ended without a report. */
  private mayBeSuspectIn(hazard: Hazard): boolean {
    const { history, job: { sent, runs } } = this;
    return history.hazardsDuring(sent.fromMs, hazard.toMs).some((other) => other !== hazard) ||
      runs.some((run) => run.fromMs <= hazard.toMs && this.leaseEndMs(run) < Infinity);
  }

  /** Returns the states after a delivery that never reached a handler has expired. */
  afterLostDelivery(state: State, lost: Interval): State[] {
    if (state.phase !== "waiting" || state.since.fromMs > lost.toMs) return [];
    const delivered = { ...state, attempts: state.attempts + 1 };
    return this.afterOutcome(delivered, { kind: "retry", delayMs: 0 }, lost);
  }

  /** Returns the state after an operator's action, or none if it does not apply. */
  afterAction(state: State, action: Action): State[] {
    const since = this.effectOf(action);
    const { phase, minLetters, maxLetters } = state;
    const isDead = phase === "dead";
    const wasCopied = isDead && this.copiedMs(state) < action.fromMs;
    const letters = {
      minLetters: minLetters + Number(wasCopied),
      maxLetters: maxLetters + Number(isDead),
    };
    if (action.kind === "cancel" || action.kind === "purge") {
      if (!isDead && !isOpen(state)) return [];
      const next = action.kind === "cancel" ? "cancelled" : "absent";
      return [{ ...state, ...letters, phase: next, since, run: null }];
    }
    if (isDead) {
      return [{ ...state, ...letters, phase: "waiting", attempts: 0, since, error: null }];
    }
    const isDelayed = phase === "waiting" && state.since.toMs > action.fromMs &&
      !this.isHiddenByReceive(state);
    return isDelayed && action.kind === "retry" ? [{ ...state, since }] : [];
  }

  /** Returns the interval in which an action may have had its effect. */
  effectOf({ fromMs, toMs, result }: Action): Interval {
    return { fromMs, toMs: result === "unknown" ? this.history.effectiveMs(toMs + LATE_MS) : toMs };
  }

  /** Returns the states that the job may reach by `nowMs` only because time passes. */
  afterWaiting(state: State, nowMs: number): State[] {
    const { job: { sent, delayMs, ttlMs } } = this;
    const expiresMs = sent.fromMs + delayMs + (ttlMs ?? Infinity) - 1;
    const moved: State[] = !this.isUsedUp(state) || state.since.fromMs > nowMs ? [] : [
      { ...state, phase: "dead", since: { fromMs: state.since.fromMs, toMs: nowMs } },
      { ...state, phase: "forgotten" },
    ];
    if (state.phase === "waiting" && expiresMs <= nowMs) {
      return [...moved, { ...state, phase: "expired", since: { fromMs: expiresMs, toMs: nowMs } }];
    }
    return moved;
  }

  /** A queue cannot tell a message that was put off from one that is being worked on. */
  isHiddenByReceive({ attempts }: State): boolean {
    return this.history.settings.isQueue && attempts > 0;
  }

  /** Returns whether the next receive moves a job to the dead-letter queue instead of running it. */
  isUsedUp({ phase, attempts }: State): boolean {
    const { isQueue, retries } = this.history.settings;
    return isQueue && phase === "waiting" && attempts > retries;
  }

  /** Returns the time by which a dead job has its dead letter. */
  copiedMs({ since }: State): number {
    const faults = this.history.faultsDuring(since.fromMs, since.toMs + COPY_MS);
    return Math.max(since.toMs, ...faults.map(({ recoveredMs }) => recoveredMs)) + COPY_MS;
  }

  private afterOutcome(running: State, outcome: Outcome, since: Interval): State[] {
    const { history } = this;
    const { kind, delayMs } = outcome;
    const state = { ...running, since, run: null };
    if (kind === "done") return [{ ...state, phase: "done" }];
    const waiting = (from: State, waitMs: number, longestMs = waitMs): State => ({
      ...from,
      phase: "waiting",
      since: { fromMs: since.fromMs + waitMs - 1, toMs: since.toMs + roundedUp(longestMs) },
    });
    if (history.settings.isQueue) return [waiting(state, delayMs!)];
    if (kind === "release") {
      return [waiting({ ...state, attempts: state.attempts - 1 }, delayMs ?? 0)];
    }
    const failed = {
      ...state,
      error: outcome.error || null,
    };
    return history.settingsDuring(since.fromMs, since.toMs).map((settings) => {
      const { retries, backoffMs, longestBackoffMs } = settings;
      if (kind === "reject" || state.attempts > retries) return { ...failed, phase: "dead" };
      const backoff = Math.min(longestBackoffMs, backoffMs * 2 ** (state.attempts - 1));
      const withJitter = Math.min(longestBackoffMs, 1.25 * backoff);
      return waiting(failed, delayMs ?? backoff, delayMs ?? withJitter);
    });
  }
}

/** Returns whether the previous run of the same job died with its worker. */
export function isSuspect(history: History, run: Run): boolean {
  // A queue cannot tell a receiver that died from one that let the visibility timeout end.
  if (history.settings.isQueue) return false;
  const { runs, actions } = run.job;
  const previous = runs[runs.indexOf(run) - 1];
  if (previous?.outcome !== null) return false;
  // A lost delivery in between may have been released, and an operator's retry starts afresh.
  return !previous.isDoubtful && history.faultsDuring(previous.fromMs, run.fromMs).length === 0 &&
    !actions.some(({ fromMs, toMs }) => toMs > previous.fromMs && fromMs < run.fromMs);
}

function roundedUp(delayMs: number): number {
  return delayMs === 0 ? 0 : delayMs + ROUNDING_MS;
}
