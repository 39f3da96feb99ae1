/**
 * This module compares the counts and the dead letters of each audit with the model. The lists of
 * the audit have already narrowed each job's states, so most counts have only one correct value.
 */

import type { Audit, CountName, History, ListedJob, Violation } from "./history.ts";
import type { JobLife } from "./job_life.ts";
import { isOpen, type State } from "./job_states.ts";
import type { Check, Lives } from "./safety.ts";

type Bounds = readonly [min: number, max: number];

/** The time within which a finished job is removed. */
export const RETENTION_MS = 15_000;
/** The newest bytes of a partition, which always stay, and the batch in which they begin. */
const NEWEST_BYTES = 5 * 1024 * 1024;
const COUNTERS: readonly CountName[] = ["completed", "failedAttempts", "cancelled", "expired"];

/** Returns the values that a job in a state may contribute to a count. */
function contributions(
  history: History,
  life: JobLife,
  state: State,
  name: CountName,
  audit: Audit,
): boolean[] {
  const { phase } = state;
  if (name === "open") return [isOpen(state)];
  if (name === "completed") return [phase === "done"];
  if (name === "cancelled" || name === "expired") return [phase === name];
  if (name !== "uncopied") return life.displayed(state, audit).map((shown) => shown === name);
  if (phase !== "dead" || !history.settings.hasDeadLetters) return [phase === "dead"];
  return [false, life.transitions.copiedMs(state) > audit.fromMs];
}

function failedAttempts(history: History, { job, transitions }: JobLife, audit: Audit): Bounds {
  const hazards = history.hazardsDuring(job.sent.fromMs, audit.toMs);
  let [min, max] = [0, hazards.reduce((sum, one) => sum + transitions.attemptsLostIn(one), 0)];
  const mayBeCancelled = job.actions.some(({ kind }) => kind === "cancel");
  for (const run of job.runs.filter(({ toMs }) => toMs < audit.fromMs)) {
    const hasFailed = run.outcome?.kind === "retry" || run.outcome?.kind === "reject";
    const mayHaveExpired = job.runs.some((any) => transitions.leaseEndMs(any) < Infinity);
    if (hasFailed && !mayHaveExpired && !mayBeCancelled) min += 1;
    if (hasFailed || mayHaveExpired) max += 1;
  }
  return [min, max];
}

export function expectedCount(history: History, lives: Lives, audit: Audit, name: CountName) {
  let [min, max] = [0, 0];
  for (const life of lives.values()) {
    const states = life.audited.get(audit);
    if (states === undefined) continue;
    const values = name === "failedAttempts"
      ? failedAttempts(history, life, audit)
      : states.flatMap((state) => contributions(history, life, state, name, audit)).map(Number);
    min += Math.min(...values);
    max += Math.max(...values);
  }
  return [min, max] as Bounds;
}

/** SQS counts a dead job as a hidden message for as long as it has no dead letter. */
function lettersInTransit(
  history: History,
  lives: Lives,
  audit: Audit,
  view: string,
  name: CountName,
): Bounds {
  const isCounted = view === "GetQueueAttributes" && (name === "open" || name === "running");
  if (!isCounted || !history.settings.hasDeadLetters) return [0, 0];
  const copied = new Set(audit.letters.map(({ name }) => name));
  const isDead = ({ phase }: State) => phase === "dead" || phase === "forgotten";
  const unsent = [...lives].filter(([job, { audited }]) =>
    !copied.has(job.name) && audited.get(audit)?.every(isDead)
  );
  const [, uncopied] = expectedCount(history, lives, audit, "uncopied");
  return [unsent.length, Math.max(unsent.length, uncopied)];
}

function* counts(history: History, lives: Lives): Generator<Violation> {
  // The states of a job are unknown after its first violation.
  if (lives.values().some(({ violation }) => violation !== null)) return;
  const hasCounters = history.ownsCounters;
  for (const audit of history.audits) {
    const expected = new Map<CountName, Bounds>();
    for (const [view, displayed] of audit.counts) {
      for (const [name, value] of Object.entries(displayed) as [CountName, number][]) {
        if (COUNTERS.includes(name) && !hasCounters) continue;
        // SQS has no action that reports a failure.
        if (name === "failedAttempts" && history.settings.isQueue) continue;
        const bounds = expected.get(name) ?? expectedCount(history, lives, audit, name);
        expected.set(name, bounds);
        const inTransit = lettersInTransit(history, lives, audit, view, name);
        const [min, max] = bounds.map((bound, at) => bound + inTransit[at]);
        if (value >= min && value <= max) continue;
        const text = `${view} counts ${value} as ${name} at ${Math.round(audit.fromMs)}, ` +
          `but the model has ${min === max ? min : `${min} to ${max}`}`;
        yield { rule: `count ${name}`, text };
      }
    }
    for (const [view, list] of audit.lists) {
      const names = list.map(({ name }) => name).filter((name) => history.jobs.has(name));
      if (new Set(names).size === list.length) continue;
      yield { rule: "list", text: `${view} lists a job twice, or one that was never sent` };
    }
  }
}

/** Checks that each death produces one dead letter, which has the job's body and never expires. */
function* deadLetters(history: History, lives: Lives): Generator<Violation> {
  if (!history.settings.hasDeadLetters) return;
  for (const audit of history.audits) {
    const lettersByName = Map.groupBy(audit.letters, ({ name }) => name);
    for (const [job, { audited, transitions }] of lives) {
      const letters = lettersByName.get(job.name) ?? [];
      const fits = (state: State) => {
        const isDead = state.phase === "dead" || state.phase === "forgotten";
        const isCopied = isDead && transitions.copiedMs(state) < audit.fromMs;
        return letters.length >= state.minLetters + Number(isCopied) &&
          letters.length <= state.maxLetters + Number(isDead);
      };
      if (audited.get(audit)?.some(fits) === false) {
        yield { rule: "dead letter", job, text: `${job.name} has ${letters.length} dead letters` };
      }
      const wrong = letters.find(({ bytes, source, hasExpiry }) =>
        bytes !== job.bytes || source !== (job.address ?? source) ||
        hasExpiry
      );
      if (wrong === undefined) continue;
      yield { rule: "dead letter", job, text: `${job.name} has ${JSON.stringify(wrong)}` };
    }
  }
}

/** Checks that the bytes that an `--until-done` topic retains follow its unfinished jobs. */
function* retention(history: History, lives: Lives): Generator<Violation> {
  for (const audit of history.audits) {
    const oldMs = audit.fromMs - RETENTION_MS;
    if (audit.retainedBytes.length === 0) continue;
    if (history.faultsDuring(oldMs, audit.toMs).length > 0) continue;
    const isNeeded = (state: State) =>
      isOpen(state) || state.phase === "dead" || state.since.toMs > oldMs;
    const needed = [...lives].filter(([, { audited }]) => audited.get(audit)?.some(isNeeded))
      .reduce((sum, [{ bytes }]) => sum + bytes, 0);
    const retained = audit.retainedBytes.reduce((sum, bytes) => sum + bytes);
    if (retained <= 2 * needed + audit.retainedBytes.length * NEWEST_BYTES) continue;
    yield { rule: "retention", text: `${retained} bytes are retained for ${needed} needed ones` };
  }
}

/** Checks that one job of each key is displayed as its holder, and the other due ones as blocked. */
function* blockedKeys(history: History): Generator<Violation> {
  if (!history.settings.ordered) return;
  for (const [view, list] of history.audits.flatMap(({ lists }) => [...lists])) {
    const keyed = list.filter(({ name }) => history.jobs.get(name)?.key != null);
    const keyOf = ({ name, address }: ListedJob) =>
      `${history.jobs.get(name)!.key} of partition ${address.split("/")[1]}`;
    for (const [key, jobs] of Map.groupBy(keyed, keyOf)) {
      const count = (...states: string[]) =>
        jobs.filter(({ state }) => states.includes(state)).length;
      const hasHolder = count("blocked") === 0 || count("ready", "running", "delayed") > 0;
      if (hasHolder && count("ready", "running") <= 1) continue;
      const states = jobs.map(({ name, state }) => `${name} as ${state}`).slice(0, 10);
      yield { rule: "blocked", text: `${view} lists ${key} with ${states.join(", ")}` };
    }
  }
}

export const viewChecks: readonly Check[] = [counts, deadLetters, retention, blockedKeys];
