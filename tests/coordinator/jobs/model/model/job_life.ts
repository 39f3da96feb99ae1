/**
 * This module follows one job through a history. It holds the set of the job's possible states.
 * Unknown outcomes widen that set, and runs and lists narrow it. An observation that fits none of
 * the states is a violation.
 */

import {
  type Action,
  type Audit,
  type DisplayedState,
  type History,
  type Interval,
  type Job,
  type ListedJob,
  type Run,
  type Violation,
} from "./history.ts";
import { isOpen, type State, stateText, Transitions } from "./job_states.ts";

/** The lists of an audit, by view and job name. */
export type IndexedLists = ReadonlyMap<string, ReadonlyMap<string, ListedJob>>;

export class JobLife {
  readonly transitions: Transitions;
  /** The first violation. The job is not followed beyond it. */
  violation: Violation | null = null;
  /** The intervals in which the job was certainly ready. */
  readonly waits: Interval[] = [];
  readonly audited = new Map<Audit, readonly State[]>();
  /** The earliest time at which the job may have been finished or dead. */
  firstEndMs = Infinity;
  /** For each run, the interval from its start until the next run, or until the job may have ended. */
  readonly claims: { readonly fromMs: number; toMs: number }[] = [];
  private states: readonly State[];
  private lastEventMs = -Infinity;

  constructor(
    private readonly history: History,
    readonly job: Job,
    lists: ReadonlyMap<Audit, IndexedLists>,
  ) {
    this.transitions = new Transitions(history, job);
    this.states = this.transitions.initial();
    const events: [atMs: number, apply: () => void][] = [];
    for (const run of job.runs) {
      events.push([run.fromMs, () => this.start(run)], [run.toMs, () => this.end(run)]);
    }
    for (const action of job.actions) events.push([action.toMs, () => this.confirm(action)]);
    for (const [audit, listed] of lists) {
      if (audit.fromMs >= job.sent.toMs) events.push([audit.toMs, () => this.audit(audit, listed)]);
    }
    for (const [atMs, apply] of events.sort(([one], [other]) => one - other)) {
      if (this.violation !== null || atMs === Infinity) break;
      this.widen(atMs);
      apply();
    }
  }

  /** Returns the states in which a job may be displayed during an audit. Null means unlisted. */
  displayed(state: State, audit: Interval): (DisplayedState | null)[] {
    const { phase, since } = state;
    // A queue keeps a dead message only until it is copied, and no worker receives during an audit.
    if (phase === "dead" && this.history.settings.isQueue) return [];
    if (phase === "running" || phase === "dead") return [phase];
    if (phase !== "waiting") return [null];
    const mayBeBlocked = this.history.settings.ordered && this.job.key !== null;
    const hidden = this.transitions.isHiddenByReceive(state) ? "running" : "delayed";
    const mayBeHidden = hidden === "running" || this.mayBeDelayed();
    return [
      ...since.toMs > audit.fromMs && mayBeHidden ? [hidden] as const : [],
      ...since.fromMs <= audit.toMs ? ["ready" as const] : [],
      ...since.fromMs <= audit.toMs && mayBeBlocked ? ["blocked" as const] : [],
    ];
  }

  private mayBeDelayed(): boolean {
    return this.job.delayMs > 0 || this.job.runs.length > 0;
  }

  /** Adds the states that the job may have reached unobserved since the last event. */
  private widen(nowMs: number): void {
    const { history, job, transitions, lastEventMs } = this;
    const add = (next: (state: State) => State[]) =>
      this.states = distinct([...this.states, ...this.states.flatMap(next)]);
    const addActions = () => {
      for (const action of job.actions) {
        const { fromMs, toMs } = transitions.effectOf(action);
        if (action.result === "ignored" || fromMs > nowMs || toMs < lastEventMs) continue;
        add((state) => transitions.afterAction(state, action));
      }
    };
    add(({ run, ...state }) =>
      run !== null && transitions.leaseEndMs(run) <= nowMs
        ? transitions.afterLostLease({ ...state, run }, run)
        : []
    );
    addActions();
    for (const hazard of history.hazardsDuring(Math.max(lastEventMs, job.sent.fromMs), nowMs)) {
      const lost = history.extendedByFailovers({ fromMs: hazard.fromMs, toMs: hazard.recoveredMs });
      for (let attempt = 0; attempt < transitions.attemptsLostIn(hazard); attempt += 1) {
        add((state) =>
          state.since.fromMs <= hazard.toMs ? transitions.afterLostDelivery(state, lost) : []
        );
      }
    }
    addActions();
    add((state) => transitions.afterWaiting(state, nowMs));
    if (history.settings.isQueue) addActions();
    // Any worker may finish a job, even after its lease has expired.
    for (const run of job.runs) {
      if (run.outcome?.kind !== "done" || run.toMs > nowMs) continue;
      const since = { fromMs: run.toMs, toMs: history.effectiveMs(run.toMs) };
      if (since.toMs < lastEventMs || transitions.leaseEndMs(run) === Infinity) continue;
      add((state) => isOpen(state) || state.phase === "dead" ? [finished(state, since)] : []);
    }
    const endsMs = this.states.filter((state) => !isOpen(state)).map(({ since }) => since.fromMs);
    this.firstEndMs = Math.min(this.firstEndMs, ...endsMs);
    const claim = this.claims.at(-1);
    if (claim !== undefined) claim.toMs = Math.min(claim.toMs, ...endsMs);
    this.lastEventMs = nowMs;
  }

  private start(run: Run): void {
    const { history, job: { sent, delayMs, ttlMs } } = this;
    const deliveredMs = history.deliveredMs(run);
    if (sent.toMs + delayMs + (ttlMs ?? Infinity) < deliveredMs) {
      return this.fail("expiry", `runs at ${run.fromMs}, after it has expired`);
    }
    const due = this.states.filter(({ phase, attempts, since }) =>
      phase === "waiting" && attempts === run.attempt - 1 && since.fromMs <= run.fromMs
    ).filter((state) => !this.transitions.isUsedUp(state));
    // A job that is cancelled after its delivery still starts.
    const cancelled = this.states.filter(({ phase, since }) =>
      phase === "cancelled" && since.toMs >= deliveredMs
    );
    if (due.length + cancelled.length === 0) {
      const isRunning = this.states.every(({ phase }) => phase === "running");
      const text = `starts attempt ${run.attempt} at ${Math.round(run.fromMs)}`;
      return this.fail(isRunning ? "one worker" : "delivery", text);
    }
    if (cancelled.length === 0) this.recordWait(due, run.fromMs);
    if (!this.job.actions.some(({ fromMs }) => fromMs < run.fromMs)) this.firstEndMs = Infinity;
    const previous = this.claims.at(-1);
    if (previous !== undefined) previous.toMs = Math.min(previous.toMs, run.fromMs);
    this.claims.push({ fromMs: run.fromMs, toMs: Infinity });
    const since = { fromMs: run.fromMs, toMs: run.fromMs };
    const running = due.map((state): State => (
      { ...state, phase: "running", attempts: run.attempt, since, run }
    ));
    this.states = distinct([...running, ...cancelled]);
  }

  private end(run: Run): void {
    this.states = distinct(
      this.states.flatMap((state) =>
        state.run === run ? this.transitions.afterRun(state, run) : [state]
      ),
    );
  }

  /** Narrows the states by the response to an operator's action. */
  private confirm(action: Action): void {
    const { history, transitions } = this;
    const { kind, result, fromMs } = action;
    if (result === "unknown") return;
    const rule = `${kind} command`;
    const isSettled = ({ since }: State) => since.toMs < fromMs;
    if (kind === "cancel" && result === "applied") {
      // The cancellation may have overtaken a report.
      const overtaken = this.states.filter((state) => state.phase === "done" && !isSettled(state))
        .map((state): State => ({ ...state, phase: "cancelled", since: action }));
      const cancelled = this.states.filter((state) =>
        state.phase === "cancelled" && !isSettled(state)
      );
      return this.narrow([...cancelled, ...overtaken], rule, "is reported as cancelled");
    }
    const mustChange = (state: State) => {
      if (transitions.afterAction(state, action).length === 0) return false;
      if (kind === "purge") return true;
      if (kind === "cancel" && !history.settings.ordered) return true;
      // An ordered group refuses to cancel a running job, and a job runs until the coordinator has
      // its report or its lease has expired.
      if (kind === "cancel") return state.phase === "dead" && isSettled(state);
      return state.phase === "dead" ? isSettled(state) : this.isLongDelayed(state, action);
    };
    const text = `is not changed by the command at ${Math.round(fromMs)}`;
    this.narrow(this.states.filter((state) => !mustChange(state)), rule, text);
  }

  /** Returns whether the job was delayed before an action began, and still is after it. */
  private isLongDelayed({ since }: State, { fromMs, toMs }: Action): boolean {
    const isReporting = this.job.runs.some((run) =>
      run.fromMs < toMs && this.history.effectiveMs(run.toMs) >= fromMs
    );
    return since.fromMs > toMs && !isReporting;
  }

  private audit(audit: Audit, lists: IndexedLists): void {
    for (const [view, jobs] of lists) {
      const listed = jobs.get(this.job.name) ?? null;
      const text = `is listed by ${view} at ${Math.round(audit.fromMs)} as ${
        JSON.stringify(listed)
      }`;
      this.narrow(this.states.filter((state) => this.fits(state, listed, audit)), "list", text);
    }
    this.audited.set(audit, this.states);
    if (this.states.every(({ phase }) => phase === "waiting")) {
      this.recordWait(this.states, audit.fromMs);
    }
  }

  private fits(state: State, listed: ListedJob | null, audit: Audit): boolean {
    if (!this.displayed(state, audit).includes(listed?.state ?? null)) return false;
    if (listed === null) return true;
    const { address, priority, id } = this.job;
    const { since: { fromMs, toMs }, attempts, error } = state;
    const readyAtMs = listed.readyAtMs ?? NaN;
    return listed.attempts === attempts && listed.priority === priority && listed.id === id &&
      listed.address === (address ?? listed.address) &&
      (listed.state !== "delayed" || (readyAtMs >= fromMs && readyAtMs <= toMs)) &&
      (error === null || listed.errors.some((message) => message.includes(error)));
  }

  private recordWait(states: readonly State[], toMs: number): void {
    const dueMs = Math.min(...states.map(({ since }) => since.fromMs));
    const fromMs = Math.max(
      ...states.map(({ since }) => since.toMs),
      ...this.history.hazardsDuring(dueMs, toMs).map(({ recoveredMs }) => recoveredMs),
    );
    if (fromMs < toMs) this.waits.push({ fromMs, toMs });
  }

  private narrow(states: readonly State[], rule: string, text: string): void {
    if (states.length === 0) this.fail(rule, text);
    else this.states = states;
  }

  private fail(rule: string, text: string): void {
    const { job, states } = this;
    const expected = states.map(stateText).join(" or ");
    this.violation ??= { rule, job, text: `${job.name} ${text}, but it is ${expected}` };
  }
}

function finished(state: State, since: Interval): State {
  const maxLetters = state.maxLetters + Number(state.phase === "dead");
  return { ...state, phase: "done", since, run: null, maxLetters };
}

function distinct(states: readonly State[]): readonly State[] {
  if (states.length < 2) return states;
  const keyOf = ({ phase, attempts, since, run, minLetters, maxLetters, error }: State) =>
    [phase, attempts, since.fromMs, since.toMs, run?.fromMs, minLetters, maxLetters, error].join();
  return [...new Map(states.map((state) => [keyOf(state), state])).values()];
}
