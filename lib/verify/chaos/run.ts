/**
 * This module performs one run. It starts the servers and the clients, injects faults, and produces
 * the verdict.
 */

import { join } from "@std/path";
import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { unlessAborted } from "../../base/async/abort.ts";
import { sleep } from "../../base/time/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { Prng } from "../../base/prng.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { explain } from "../check/explain.ts";
import { failureOfHistory } from "../check/failure.ts";
import { type Operation, operationsOf } from "../check/history.ts";
import type { CheckReport } from "../check/linearizability.ts";
import { HistoryRecorder } from "../../apps/history/recorder.ts";
import { counted } from "../../base/text/units.ts";
import { checkHistoryAsync } from "../check/history_check.ts";
import type { Failure } from "../failure/failure.ts";
import { startBank } from "./bank.ts";
import { obstacleTo } from "./cluster_faults.ts";
import { Fleet } from "./fleet.ts";
import { Nemesis } from "./nemesis.ts";
import { type Outcome, outcomeOf } from "./outcome.ts";
import { startQueue } from "./queue.ts";
import { startRegister } from "./register.ts";
import type { LeaderSpan, RunReport } from "./report.ts";
import { FAULT_NOUNS, type Settings, WORKLOAD_NAMES, type WorkloadName } from "./settings.ts";
import { waitLines } from "./silence.ts";
import { startSteps } from "./steps.ts";
import { startStore } from "./store.ts";
import type { RunSummary, Workload } from "./workload.ts";
import { awaitedLater } from "../../base/async/awaited_later.ts";

/**
 * The workloads. A run records a history, which lists the clients' requests and responses. Each
 * workload is named after the model against which `trilog check` checks that history, except for
 * `steps`, which has its own audit.
 */
const WORKLOADS = {
  bank: startBank,
  register: startRegister,
  queue: startQueue,
  store: startStore,
  steps: startSteps,
};

/** A run with fewer successful operations per second is inconclusive. */
const MIN_SUCCESSES_PER_SECOND = 2;
/** The interval at which the leaders are polled. */
const LEADER_POLL_MS = 250;
const CHECK_TIMEOUT_MS = 60_000;

/**
 * Runs one workload on new servers under the configured faults. Unless the guarantees held, the history and
 * the servers' data and logs are kept, and their location is passed to `report`. Returns null, and
 * keeps no files, if the signal aborted the run.
 */
export async function runWorkload(
  name: WorkloadName,
  settings: Settings,
  report: (line: string) => void,
  signal: AbortSignal,
): Promise<RunReport | null> {
  const fleet = await Fleet.prepare(name, settings.basePort, settings.faults);
  for (const fault of settings.faults) {
    const obstacle = obstacleTo(fault, name, settings);
    if (obstacle !== null) fleet.skipped.set(fault, obstacle);
  }
  const run = new Run(name, settings, fleet, report);
  const result = await unlessAborted(run.execute(), signal);
  // Any work that is still waiting for the servers ends when this process exits.
  await fleet.close();
  const { root } = fleet;
  if (result === null || result.failure === null) Deno.removeSync(root, { recursive: true });
  else {
    Deno.writeTextFileSync(join(root, "history.jsonl"), run.history.jsonLines());
    report(`the history, and the data and logs of the servers, are in ${root}`);
  }
  return result;
}

class Run {
  readonly history = new HistoryRecorder(systemClock);
  private readonly leaders: LeaderSpan[] = [];
  private readonly random: Prng;
  private startMs = systemClock.monotonicMs();
  /** The time at which the last fault ended, or null until then. */
  private endMs: number | null = null;
  private nemesis: Nemesis | null = null;
  private checkReport: CheckReport | null = null;

  constructor(
    private readonly name: WorkloadName,
    private readonly settings: Settings,
    private readonly fleet: Fleet,
    private readonly report: (line: string) => void,
  ) {
    // Each workload gets a different random sequence from the same seed. The factor is fixed, so
    // that a new workload does not change the faults of a known seed.
    this.random = new Prng(settings.seed * 3 + WORKLOAD_NAMES.indexOf(name));
  }

  /** Performs the run. It never rejects, because any error becomes the failure in the report. */
  async execute(): Promise<RunReport> {
    const { fleet, name, settings: { seed } } = this;
    const { outcome, summary, error } = await this.judge();
    const failure = error?.message ?? null;
    const failureView = error instanceof NotLinearizableError ? error.failureView : null;
    const faults = [...fleet.effectiveFaults].map(([fault, count]) =>
      counted(count, FAULT_NOUNS[fault])
    );
    const verdict = failure === null
      ? [`${summary.claim}: ${summary.work}`, ...faults].join(", ")
      : `the ${name} ${outcome === "broken" ? "broke" : "could not be judged"}: ${
        failure.split("\n")[0]
      }`;
    return {
      workload: name,
      seed,
      durationMs: (this.endMs ?? systemClock.monotonicMs()) - this.startMs,
      servers: fleet.names,
      outcome,
      failure,
      failureView,
      verdict,
      proofs: summary.lines,
      faults: this.nemesis?.completedFaults ?? [],
      leaders: this.leaders,
      operations: this.operations(),
    };
  }

  private async judge(): Promise<{ outcome: Outcome; summary: RunSummary; error?: TrilogError }> {
    try {
      return { outcome: "kept", summary: await this.runAndVerify() };
    } catch (thrown) {
      const summary = { claim: "", work: "", lines: [] };
      const outcome = await outcomeOf(thrown, this.nemesis !== null);
      // A run that did not finish may still have recorded responses that prove a violation.
      const report = outcome === "inconclusive" ? await this.checkHistory() : null;
      const violation = report && violationOf(report);
      if (violation !== null) return { outcome: "broken", summary, error: violation };
      return { outcome, summary, error: toTrilogError(thrown) };
    }
  }

  private async runAndVerify(): Promise<RunSummary> {
    const { fleet, history, random, report, settings: { nodes, replicas } } = this;
    const workload = await WORKLOADS[this.name]({
      fleet,
      random: random.fork(),
      nodes,
      replicas,
      history,
    });
    try {
      for (const [fault, reason] of fleet.skipped) report(`${fault} is skipped: ${reason}`);
      const seconds = await this.injectFaults(workload);
      const summary = await workload.finish();
      fleet.checkRunning();
      await fleet.stopAndVerify();
      const checkReport = await this.checkHistory();
      const checked = checkReport === null ? [] : [requireLinearizable(checkReport)];
      requireConclusive(fleet, this.operations(), seconds);
      return {
        ...summary,
        lines: [
          ...summary.lines,
          ...waitLines(this.nemesis!.waits),
          ...checked,
          "the files of every server passed verification",
        ],
      };
    } finally {
      workload.close();
    }
  }

  /** Checks the history once. Returns null if the workload has no model. */
  private async checkHistory(): Promise<CheckReport | null> {
    if (this.name === "steps") return null;
    const untilMs = systemClock.monotonicMs() + CHECK_TIMEOUT_MS;
    const isOutOfTime = () => systemClock.monotonicMs() > untilMs;
    return this.checkReport ??= await checkHistoryAsync(this.operations(), this.name, {
      isOutOfTime,
    });
  }

  /** Injects the faults and resolves with the elapsed time in seconds. */
  private async injectFaults(workload: Workload): Promise<number> {
    const { fleet, random, report, settings: { durationMs } } = this;
    if (fleet.available.length === 0) {
      throw new TrilogError(
        "usage",
        "Cannot inject faults: none of the requested faults is available on this machine with " +
          "this workload and this number of servers. Choose others with --chaos",
      );
    }
    let leadersByGroup: ReadonlyMap<string, string> = new Map();
    this.startMs = systemClock.monotonicMs();
    const nemesis = this.nemesis = new Nemesis({
      fleet,
      random: random.fork(),
      durationMs,
      leaders: () => [...leadersByGroup.values()],
      workload,
      report,
    });
    let ended = false;
    const watch = async () => {
      while (!ended) {
        leadersByGroup = await workload.leaders().catch(
          ignoreBecause("faults make requests fail", new Map()),
        );
        this.recordLeaders(leadersByGroup);
        await sleep(systemClock, LEADER_POLL_MS);
      }
    };
    const watching = awaitedLater(watch());
    await nemesis.run().finally(() => ended = true);
    await watching;
    this.endMs = systemClock.monotonicMs();
    return (this.endMs - this.startMs) / 1_000;
  }

  /** Extends the last span of each unchanged leader, and begins a span for each new leader. */
  private recordLeaders(leadersByGroup: ReadonlyMap<string, string>): void {
    const untilMs = systemClock.monotonicMs() - this.startMs;
    for (const [group, server] of leadersByGroup) {
      const at = this.leaders.findLastIndex((span) => span.group === group);
      const last = this.leaders[at];
      const continues = last?.server === server && untilMs - last.untilMs < 4 * LEADER_POLL_MS;
      if (continues) this.leaders[at] = { ...last, untilMs };
      else {this.leaders.push({
          group,
          server,
          fromMs: Math.max(0, untilMs - LEADER_POLL_MS),
          untilMs,
        });}
    }
  }

  /** Returns the operations, with times relative to the start of the faults. */
  private operations(): Operation[] {
    const { startMs } = this;
    const sinceStart = (timeMs: number | null) => timeMs === null ? null : timeMs - startMs;
    return operationsOf(
      this.history.events.map((event) => ({ ...event, timeMs: sinceStart(event.timeMs) })),
    );
  }
}

/** The error for a history that is not linearizable. */
class NotLinearizableError extends TrilogError {
  constructor(readonly failureView: Failure, lines: string) {
    super("corrupt", lines);
  }
}

function violationOf(report: CheckReport): NotLinearizableError | null {
  if (report.violation === null) return null;
  return new NotLinearizableError(failureOfHistory(report.violation), explain(report).join("\n"));
}

/** Returns a line that summarises the check. Throws unless the history was proven linearizable. */
export function requireLinearizable(report: CheckReport): string {
  const lines = explain(report);
  if (report.verdict === "linearizable") return `the history is ${lines.join("; ")}`;
  const violation = violationOf(report);
  if (violation !== null) throw violation;
  const state = `the result of the linearizability check is ${lines.join("\n")}`;
  throw new TrilogError("unavailable", `Cannot count this run: ${state}`);
}

/**
 * Throws unless the run is conclusive, which requires that enough operations succeeded and that
 * every fault had an effect.
 */
export function requireConclusive(
  fleet: Pick<Fleet, "available" | "effectiveFaults">,
  operations: readonly Pick<Operation, "outcome">[],
  seconds: number,
): void {
  const successes = operations.filter(({ outcome }) => outcome === "ok").length;
  const minimum = Math.ceil(seconds * MIN_SUCCESSES_PER_SECOND);
  const inconclusiveError = (state: string) =>
    new TrilogError("unavailable", `Cannot count this run: ${state}; use a longer --duration`);
  if (successes < minimum) {
    throw inconclusiveError(
      `only ${counted(successes, "operation")} succeeded, but ${minimum} are needed`,
    );
  }
  const ineffectiveFaults = fleet.available.filter((fault) => !fleet.effectiveFaults.has(fault));
  if (ineffectiveFaults.length > 0) {
    throw inconclusiveError(`${ineffectiveFaults.join(" and ")} had no effect`);
  }
}
