/** One run: servers, clients, faults, and the verdict. */

import { join } from "node:path";
import { unlessAborted } from "../../base/abort.ts";
import { sleep } from "../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { Prng } from "../../base/prng.ts";
import { systemClock } from "../../base/system_clock.ts";
import { explain } from "../check/explain.ts";
import { failureOfHistory } from "../check/failure.ts";
import { type Operation, operationsOf } from "../check/history.ts";
import type { CheckReport } from "../check/linearizability.ts";
import { HistoryRecorder } from "../check/recorder.ts";
import { counted } from "../cli/units.ts";
import { checkWithPauses } from "../check/history_check.ts";
import type { Failure } from "../failure/failure.ts";
import { startBank } from "./bank.ts";
import { Fleet } from "./fleet.ts";
import { Nemesis } from "./nemesis.ts";
import { startQueue } from "./queue.ts";
import { startRegister } from "./register.ts";
import type { LeaderSpan, RunReport } from "./report.ts";
import { FAULT_NOUNS, type Settings, WORKLOAD_NAMES, type WorkloadName } from "./settings.ts";
import type { Proof, Workload } from "./workload.ts";

/** Each has the name of the model that `trilog check` compares its history with. */
const WORKLOADS = { bank: startBank, register: startRegister, queue: startQueue };

/** A run with fewer successes has shown nothing. */
const LEAST_SUCCESSES_PER_SECOND = 2;
/** Time from one look at the leaders to the next. */
const LOOK_MS = 250;
const CHECK_MS = 60_000;

/**
 * Runs one workload under the faults of the settings, with servers of its own. On a failure the
 * history and the servers' data and logs are kept, and `report` says where. Null where the signal
 * ended it: nothing is left then.
 */
export async function runWorkload(
  name: WorkloadName,
  settings: Settings,
  report: (line: string) => void,
  signal: AbortSignal,
): Promise<RunReport | null> {
  const fleet = await Fleet.prepare(name, settings.basePort, settings.faults);
  const run = new Run(name, settings, fleet, report);
  const result = await unlessAborted(run.play(), signal);
  // What still waits for servers then ends with this process.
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
  /** When the faults were over; null: not yet. */
  private endMs: number | null = null;
  private nemesis: Nemesis | null = null;

  constructor(
    private readonly name: WorkloadName,
    private readonly settings: Settings,
    private readonly fleet: Fleet,
    private readonly report: (line: string) => void,
  ) {
    // Each workload of a seed has a course of its own.
    this.random = new Prng(settings.seed * WORKLOAD_NAMES.length + WORKLOAD_NAMES.indexOf(name));
  }

  /** Never rejects: what goes wrong is the report's failure. */
  async play(): Promise<RunReport> {
    const { fleet, name, settings: { seed } } = this;
    let failure: string | null = null;
    let shown: Failure | null = null;
    let proof: Proof = { claim: "", work: "", lines: [] };
    try {
      proof = await this.prove();
    } catch (thrown) {
      failure = toTrilogError(thrown).message;
      if (thrown instanceof Disorder) shown = thrown.shown;
    }
    const faults = [...fleet.fired].map(([fault, count]) => counted(count, FAULT_NOUNS[fault]));
    const verdict = failure === null
      ? [`${proof.claim}: ${proof.work}`, ...faults].join(", ")
      : `the ${name} broke: ${failure.split("\n")[0]}`;
    return {
      workload: name,
      seed,
      durationMs: (this.endMs ?? systemClock.monotonicMs()) - this.startMs,
      servers: fleet.names,
      failure,
      shown,
      verdict,
      proofs: proof.lines,
      faults: this.nemesis?.done ?? [],
      leaders: this.leaders,
      operations: this.operations(),
    };
  }

  private async prove(): Promise<Proof> {
    const { fleet, history, random, report, settings: { nodes } } = this;
    const workload = await WORKLOADS[this.name]({ fleet, random: random.fork(), nodes, history });
    try {
      for (const [fault, why] of fleet.skipped) report(`${fault} is left out: ${why}`);
      const seconds = await this.makeFaults(workload);
      const proof = await workload.finish();
      fleet.checkRunning();
      await fleet.stopAndVerify();
      const operations = this.operations();
      const untilMs = systemClock.monotonicMs() + CHECK_MS;
      const isOutOfTime = () => systemClock.monotonicMs() > untilMs;
      const checked = demandOrder(await checkWithPauses(operations, this.name, { isOutOfTime }));
      demandEnough(fleet, operations, seconds);
      return { ...proof, lines: [...proof.lines, checked, "every file of every server is sound"] };
    } finally {
      workload.close();
    }
  }

  /** Resolves with the seconds that it took. */
  private async makeFaults(workload: Workload): Promise<number> {
    const { fleet, random, report, settings: { durationMs } } = this;
    if (fleet.available.length === 0) {
      throw new TrilogError("usage", "Cannot break anything: no fault can be had on this machine");
    }
    let leading: ReadonlyMap<string, string> = new Map();
    this.startMs = systemClock.monotonicMs();
    const nemesis = this.nemesis = new Nemesis({
      fleet,
      random: random.fork(),
      durationMs,
      leaders: () => [...leading.values()],
      workload,
      report,
    });
    let ended = false;
    const watch = async () => {
      while (!ended) {
        leading = await workload.leaders().catch(() => new Map());
        this.noteLeaders(leading);
        await sleep(systemClock, LOOK_MS);
      }
    };
    const watching = watch();
    await nemesis.run().finally(() => ended = true);
    await watching;
    this.endMs = systemClock.monotonicMs();
    return (this.endMs - this.startMs) / 1_000;
  }

  /** Makes the last span of a leader that goes on longer, and begins one for a new leader. */
  private noteLeaders(leading: ReadonlyMap<string, string>): void {
    const untilMs = systemClock.monotonicMs() - this.startMs;
    for (const [group, server] of leading) {
      const at = this.leaders.findLastIndex((span) => span.group === group);
      const last = this.leaders[at];
      const goesOn = last?.server === server && untilMs - last.untilMs < 4 * LOOK_MS;
      if (goesOn) this.leaders[at] = { ...last, untilMs };
      else this.leaders.push({ group, server, fromMs: Math.max(0, untilMs - LOOK_MS), untilMs });
    }
  }

  /** With times since the start of the faults. */
  private operations(): Operation[] {
    const { startMs } = this;
    const since = (timeMs: number | null) => timeMs === null ? null : timeMs - startMs;
    return operationsOf(
      this.history.events.map((event) => ({ ...event, timeMs: since(event.timeMs) })),
    );
  }
}

/** The clients saw what no order of their operations explains. */
class Disorder extends TrilogError {
  constructor(readonly shown: Failure, lines: string) {
    super("corrupt", lines);
  }
}

/** A line that says what was checked. Throws unless the history is known to be linearizable. */
export function demandOrder(report: CheckReport): string {
  const lines = explain(report);
  if (report.verdict === "linearizable") return `the history is ${lines.join("; ")}`;
  if (report.violation !== null) {
    throw new Disorder(failureOfHistory(report.violation), lines.join("\n"));
  }
  const state = `whether its history is linearizable is ${lines.join("\n")}`;
  throw new TrilogError("unavailable", `Cannot count this run: ${state}`);
}

/** A run counts only if the clients got something done and every fault was felt. */
export function demandEnough(
  fleet: Pick<Fleet, "available" | "fired">,
  operations: readonly Pick<Operation, "outcome">[],
  seconds: number,
): void {
  const successes = operations.filter(({ outcome }) => outcome === "ok").length;
  const least = Math.ceil(seconds * LEAST_SUCCESSES_PER_SECOND);
  const refuse = (state: string) =>
    new TrilogError("unavailable", `Cannot count this run: ${state}; give it a longer --duration`);
  if (successes < least) {
    throw refuse(`only ${counted(successes, "operation")} succeeded, not ${least}`);
  }
  const missing = fleet.available.filter((fault) => !fleet.fired.has(fault));
  if (missing.length > 0) throw refuse(`${missing.join(" and ")} had no effect`);
}
