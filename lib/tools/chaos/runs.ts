/** One run after the other, what it printed, and a page that shows them. */

import { systemRandom } from "../../base/system_random.ts";
import type { Telling } from "../cli/command.ts";
import { writeTextFile } from "../cli/deno_text_file.ts";
import { exitStatus } from "../cli/program.ts";
import { printError } from "../cli/terminal.ts";
import { formatDuration } from "../cli/units.ts";
import { type AppSettings, breakApp } from "./app.ts";
import { pictureOf } from "./picture.ts";
import type { RunReport } from "./report.ts";
import { runWorkload } from "./run.ts";
import { FAULT_NAMES, HIGHEST_SEED, namesOf, type Settings, WORKLOAD_NAMES } from "./settings.ts";

export interface ChaosOptions extends Pick<Settings, "nodes" | "basePort"> {
  readonly workload: readonly string[];
  readonly chaos: readonly string[];
  /** For each workload, in milliseconds. */
  readonly duration: number;
  /** Undefined: drawn. */
  readonly seed?: number | undefined;
  /** File for the page; undefined: named after the seed. */
  readonly html?: string | undefined;
}

/** Resolves with the exit status. */
export async function breakClusters(
  options: ChaosOptions,
  { json, terminal, signal }: Telling,
): Promise<number> {
  const { nodes, basePort, duration } = options;
  const workloads = namesOf("workload", options.workload, WORKLOAD_NAMES);
  const faults = namesOf("chaos", options.chaos, FAULT_NAMES);
  const seed = options.seed ?? systemRandom.below(HIGHEST_SEED);
  const settings: Settings = { faults, seed, durationMs: duration, nodes, basePort };
  const command = `trilog chaos --workload ${workloads} --chaos ${faults} ` +
    `--duration ${formatDuration(duration)} --nodes ${nodes} --seed ${seed}`;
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
  writeTextFile(path, pictureOf(runs, command));
  report(`the run as a picture: ${path}`);
  return runs.every(({ failure }) => failure === null) ? exitStatus.done : exitStatus.failed;
}

/** The same for a program of the user's: see `app.ts`. */
export async function testApp(
  options: Omit<AppSettings, "seed"> & Pick<ChaosOptions, "seed">,
  { json, terminal, signal }: Telling,
): Promise<number> {
  const report = (line: string) => printError(terminal, line);
  const seed = options.seed ?? systemRandom.below(HIGHEST_SEED);
  report(`seed ${seed}: starting the servers`);
  const judged = await breakApp({ ...options, seed }, report, signal);
  if (judged === null) return exitStatus.interrupted;
  const { lines, ...result } = judged;
  await terminal.print(json ? JSON.stringify({ seed, ...result }) : lines.join("\n"));
  const isKept = result.repeated.length + result.missing.length === 0;
  return isKept ? exitStatus.done : exitStatus.failed;
}

function linesOf({ failure, verdict, proofs }: RunReport): readonly string[] {
  if (failure !== null) return [`BROKEN: ${verdict}`, ...failure.split("\n").slice(1)];
  return [`KEPT: ${verdict}`, ...proofs.map((line) => `  ${line}`)];
}

function resultOf({ workload, seed, failure, verdict, proofs, operations }: RunReport) {
  return { workload, seed, kept: failure === null, verdict, proofs, operations: operations.length };
}
