/** This module judges what callers have learnt about jobs: their results, progress and ids. */

import {
  type Answer,
  EFFECT_MS,
  type History,
  intervalText,
  isPurged,
  type Job,
  type Lookup,
  type Violation,
} from "./history.ts";
import type { JobLife } from "./job_life.ts";
import type { State } from "./job_states.ts";
import type { Lives } from "./safety.ts";

type AnswerState = Answer["state"];

const PENDING: readonly AnswerState[] = [
  ...["unscanned", "ready", "delayed", "blocked", "running", "pending"] as const,
];
const FINAL: readonly AnswerState[] = ["done", "cancelled", "expired"];
/** The time in which a worker sends its progress, and sends it again after a failover. */
const PROGRESS_MS = 2_000;
/** How long a failing server may delay the end of a wait beyond its deadline. */
const LATE_MS = 6_000;
/** How late a result may be if a server loses power during the wait, as the manual states it. */
const POWER_LOSS_MS = 30_000;

export function* resultCheck(history: History, lives: Lives): Generator<Violation> {
  const ofJobs = Map.groupBy(
    history.lookups.filter((lookup) => !isAmbiguous(history, lookup)),
    ({ job }) => job,
  );
  for (const [job, lookups] of ofJobs) {
    const rules = job && new JobRules(history, lives.get(job)!, lookups);
    for (const lookup of lookups) {
      const isUnknown = rules === null && !["no_such_job", "error"].includes(lookup.answer.state);
      const rule = brokenByRequest(history, lookup) ??
        (isUnknown ? "unknown job" : rules?.brokenBy(lookup) ?? null);
      if (rule === null) continue;
      const { driver, isById, timeoutMs, answer } = lookup;
      const text = `${driver} ${timeoutMs > 0 ? `waits ${timeoutMs} ms` : "asks"} ` +
        `by ${isById ? "id" : "address"} at ${intervalText(lookup)}: ${JSON.stringify(answer)}`;
      yield { rule, text, ...job && { job } };
    }
  }
}

/** Returns whether the id of a lookup may name another job, which is newer or is still remembered. */
function isAmbiguous(history: History, { job, isById, toMs }: Lookup): boolean {
  if (job === null || !isById) return false;
  return history.jobs.values().some((other) =>
    other !== job && other.id === job.id && ["stored", "unknown"].includes(other.result) &&
    other.sent.fromMs <= toMs &&
    (other.sent.toMs >= job.sent.fromMs || mayBeForgotten(history, job, toMs))
  );
}

/** Returns whether a job may have ended so early that it has no result at a time. */
function mayBeForgotten({ keptResults }: History, { sent }: Job, atMs: number): boolean {
  return sent.fromMs < keptResults.fromMs || sent.fromMs + keptResults.forMs <= atMs;
}

function brokenByRequest(history: History, { fromMs, toMs, timeoutMs, answer }: Lookup) {
  const isDisturbed = history.faultsDuring(fromMs, toMs).length > 0;
  if (answer.state === "error") return isDisturbed ? null : "failed lookup";
  if (timeoutMs === 0) return null;
  const lateMs = toMs - fromMs - timeoutMs;
  const isEarly = PENDING.includes(answer.state) && lateMs < -1 && !isDisturbed;
  return isEarly || lateMs > (isDisturbed ? LATE_MS : EFFECT_MS) ? "deadline" : null;
}

class JobRules {
  private readonly job: Job;

  constructor(
    private readonly history: History,
    private readonly life: JobLife,
    private readonly lookups: readonly Lookup[],
  ) {
    this.job = life.job;
  }

  /** Returns the name of the first rule that a lookup breaks, or null. */
  brokenBy(lookup: Lookup): string | null {
    const { job } = this;
    const { state, address = job.address, id } = lookup.answer;
    if (state === "error") return null;
    if (state === "no_such_job") return this.mayBeUnknown(lookup) ? null : "unknown job";
    if (
      isPurged(job) && job.actions.some((one) => one.kind === "purge" && one.toMs < lookup.fromMs)
    ) {
      return "unknown job";
    }
    const hasStoredId = job.sent.fromMs >= this.history.keptResults.fromMs &&
      state !== "forgotten" &&
      state !== "unscanned";
    if (address !== job.address || (id !== undefined && id !== job.id && (id || hasStoredId))) {
      return "job of an id";
    }
    if (this.hasChanged(lookup)) return "final result";
    if (!this.hasCause(lookup)) return state === "forgotten" ? "kept result" : "result";
    if (this.hasMissedEnd(lookup)) return "waiter";
    if (!this.hasRightProgress(lookup)) return "progress of a job";
    return this.fitsAudit(lookup) ? null : "status";
  }

  private mayBeUnknown({ isById, toMs }: Lookup): boolean {
    const { history, job } = this;
    if (job.actions.some(({ kind, fromMs }) => kind === "purge" && fromMs <= toMs)) return true;
    const isFreed = history.idResetsMs.some((atMs) => atMs > job.sent.fromMs) ||
      job.actions.some(({ kind }) => kind === "cancel");
    return isById && isFreed && mayBeForgotten(history, job, toMs);
  }

  /** A finished job keeps its outcome and its value until it is forgotten, and then stays so. */
  private hasChanged({ fromMs, answer }: Lookup): boolean {
    return this.lookups.some(({ toMs, answer: { state, value } }) => {
      if (state === "forgotten") return toMs < fromMs && answer.state !== state;
      if (!FINAL.includes(state) || answer.state === "forgotten") return false;
      if (toMs >= fromMs && !FINAL.includes(answer.state)) return false;
      return answer.state !== state || (answer.value ?? null) !== (value ?? null);
    });
  }

  private hasCause({ toMs, answer: { state, value = null } }: Lookup): boolean {
    const { history, job, job: { runs, actions, sent, delayMs, ttlMs } } = this;
    const { keptResults: { fromMs: keptFromMs, forMs } } = history;
    if (state === "cancelled") {
      return actions.some((one) => one.kind === "cancel" && one.fromMs <= toMs);
    }
    if (state === "expired") return sent.fromMs + delayMs + (ttlMs ?? Infinity) - 1 <= toMs;
    if (state === "forgotten") {
      const endedMs = Math.max(
        ...this.lookups.map(({ answer }) =>
          FINAL.includes(answer.state) ? answer.endedMs ?? -Infinity : -Infinity
        ),
      );
      const isKept = endedMs + forMs > toMs + EFFECT_MS;
      return !isKept && mayBeForgotten(history, job, toMs);
    }
    if (state !== "done") return state !== "lost";
    return runs.some((run) =>
      run.outcome?.kind === "done" && run.toMs <= toMs &&
      (value === run.label || (value === null && history.deliveredMs(run) < keptFromMs))
    );
  }

  /** Returns whether a caller was told that a finished job is pending, or was answered late. */
  private hasMissedEnd({ fromMs, toMs, timeoutMs, answer }: Lookup): boolean {
    const { history, life: { transitions }, job: { runs, actions } } = this;
    const mayBeRevived = actions.some(({ kind }) => kind !== "cancel");
    const endedMs = Math.min(
      ...runs.filter((run) =>
        run.outcome?.kind === "done" && transitions.leaseEndMs(run) === Infinity
      ).map((run) => history.effectiveMs(run.toMs)),
      ...actions.filter(({ kind, result }) => kind === "cancel" && result === "applied")
        .map(({ toMs }) => toMs),
      ...this.lookups.filter(({ answer: { state } }) => state !== "dead" || !mayBeRevived)
        .map(({ answer }) => (answer.endedMs ?? Infinity) + EFFECT_MS),
    );
    if (endedMs === Infinity) return false;
    // A wait that ends at its deadline may not have reached any coordinator.
    const isUnanswered = answer.state === "pending" &&
      history.faultsDuring(fromMs, toMs).length > 0;
    if (PENDING.includes(answer.state) && endedMs < fromMs && !isUnanswered) return true;
    // A server without power closes no connection, so a long poll to it ends only by timing out.
    const mayBeStranded = history.faultsDuring(fromMs, toMs).some(({ what }) =>
      what.endsWith("power")
    );
    const promptMs = history.effectiveMs(Math.max(endedMs, fromMs)) + EFFECT_MS;
    return timeoutMs > 0 && toMs > promptMs + (mayBeStranded ? POWER_LOSS_MS : 0);
  }

  /** Progress belongs to the current attempt, and is shown soon after its worker has reported it. */
  private hasRightProgress({ fromMs, toMs, answer: { state, progress, attempts } }: Lookup) {
    const { history, life: { transitions }, job: { runs } } = this;
    if (progress === undefined) return true;
    if (progress !== null) {
      return state === "running" &&
        runs.some((run) => run.label === progress && run.attempt === attempts);
    }
    return state !== "running" || history.faultsDuring(fromMs - PROGRESS_MS, toMs).length > 0 ||
      !runs.some((run) =>
        run.label !== null && run.fromMs + PROGRESS_MS < fromMs && run.toMs > toMs &&
        run.fromMs > history.keptResults.fromMs && transitions.leaseEndMs(run) === Infinity
      );
  }

  /** During an audit, the model knows the state of a job exactly. */
  private fitsAudit({ fromMs, toMs, answer }: Lookup): boolean {
    const { history, life } = this;
    const audit = history.audits.find((one) => one.fromMs <= fromMs && toMs <= one.toMs);
    const states = audit && life.violation === null ? life.audited.get(audit) : undefined;
    const fits = (state: State) => {
      const { phase, attempts } = state;
      const displayed: (AnswerState | null)[] = life.displayed(state, audit!);
      if (!displayed.includes(null) && phase !== "dead") {
        return displayed.includes(answer.state) && answer.attempts === attempts;
      }
      if (answer.state === "forgotten") return phase !== "dead" || history.settings.isQueue;
      return answer.state === (phase === "forgotten" ? "dead" : phase);
    };
    return states?.some(fits) ?? true;
  }
}
