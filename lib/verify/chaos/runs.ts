/**
 * This module runs the workloads of `trilog chaos` one after the other, prints their verdicts, and
 * writes the HTML page.
 */

import { limits } from "../../base/limits.ts";
import { systemRandom } from "../../base/system_random.ts";
import type { OutputContext } from "../../terminal/command.ts";
import { writeTextFile } from "../../terminal/deno_text_file.ts";
import { exitStatus } from "../../terminal/program.ts";
import { printError } from "../../terminal/terminal.ts";
import { formatDuration } from "../../base/text/units.ts";
import { type AppSettings, runAppWithKills } from "./app.ts";
import { EXIT_STATUSES, worstOf } from "./outcome.ts";
import { renderPage } from "./picture.ts";
import type { RunReport } from "./report.ts";
import { runWorkload } from "./run.ts";
import { FAULT_NAMES, MAX_SEED, parseNames, type Settings, WORKLOAD_NAMES } from "./settings.ts";

export interface ChaosOptions extends Pick<Settings, "nodes" | "basePort"> {
  readonly replicas: string;
  readonly workload: readonly string[];
  readonly chaos: readonly string[];
  /** The duration of each workload in milliseconds. */
  readonly duration: number;
  /** The seed. A random seed is used if it is undefined. */
  readonly seed?: number | undefined;
  /** The path of the HTML page. If it is undefined, the file is named after the seed. */
  readonly html?: string | undefined;
}

/** Runs the workloads and resolves with the exit status. */
export async function runChaos(
  options: ChaosOptions,
  { json, terminal, signal }: OutputContext,
): Promise<number> {
  const { basePort, duration } = options;
  const replicas = Number(options.replicas);
  const nodes = Math.max(options.nodes, replicas);
  const workloads = parseNames("workload", options.workload, WORKLOAD_NAMES);
  const faults = parseNames("chaos", options.chaos, FAULT_NAMES);
  const seed = options.seed ?? systemRandom.below(MAX_SEED);
  const settings: Settings = { faults, seed, durationMs: duration, nodes, replicas, basePort };
  const command = `trilog chaos --workload ${workloads} --chaos ${faults} ` +
    `--duration ${formatDuration(duration)} --nodes ${nodes} --seed ${seed}` +
    (replicas === limits.partitionReplicas ? "" : ` --replicas ${replicas}`);
  const report = (line: string) => printError(terminal, line);
  report(command);
  const runs: RunReport[] = [];
  for (const workload of workloads) {
    report(`${workload}: starting the servers`);
    const run = await runWorkload(workload, settings, report, signal);
    if (run === null) return exitStatus.interrupted;
    runs.push(run);
    await terminal.print(json ? JSON.stringify(resultOf(run)) : linesOf(run).join("\n"));
    await terminal.flush();
  }
  const path = options.html ?? `chaos-${seed}.html`;
  writeTextFile(path, renderPage(runs, command));
  report(`the run as a picture: ${path}`);
  return EXIT_STATUSES[worstOf(runs.map(({ outcome }) => outcome))];
}

/** Tests a user's program (see `app.ts`) and resolves with the exit status. */
export async function testApp(
  options: Omit<AppSettings, "seed"> & Pick<ChaosOptions, "seed">,
  { json, terminal, signal }: OutputContext,
): Promise<number> {
  const report = (line: string) => printError(terminal, line);
  const seed = options.seed ?? systemRandom.below(MAX_SEED);
  report(`seed ${seed}: starting the servers`);
  const verdict = await runAppWithKills({ ...options, seed }, report, signal);
  if (verdict === null) return exitStatus.interrupted;
  const { lines, ...result } = verdict;
  await terminal.print(json ? JSON.stringify({ seed, ...result }) : lines.join("\n"));
  return EXIT_STATUSES[result.outcome];
}

function linesOf({ outcome, failure, verdict, proofs }: RunReport): readonly string[] {
  const details = failure?.split("\n").slice(1) ?? proofs.map((line) => `  ${line}`);
  return [`${outcome.toUpperCase()}: ${verdict}`, ...details];
}

function resultOf({ workload, seed, outcome, verdict, proofs, operations }: RunReport) {
  const kept = outcome === "inconclusive" ? null : outcome === "kept";
  return { workload, seed, kept, outcome, verdict, proofs, operations: operations.length };
}
