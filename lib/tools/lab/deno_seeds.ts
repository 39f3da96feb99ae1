/** Runs seeds of the simulator for people: their outcomes, traces, smallest failures and pages. */

import { TrilogError } from "../../base/errors.ts";
import type { Invocation } from "../cli/command.ts";
import { exitStatus } from "../cli/program.ts";
import { printError } from "../cli/terminal.ts";
import { counted, groupedNumber, roundedDuration } from "../cli/units.ts";
import { linkText } from "./engine/link.ts";
import { DEFAULT_PLAN, type LabSystem, type RunPlan } from "./engine/run_plan.ts";
import { Session } from "./engine/session.ts";
import { DEPLOYMENT_FAULT_KINDS } from "../sim/deployment/options.ts";
import { FAULT_KINDS, isDeployment, MACHINE_FAULTS, type SystemName } from "../sim/options.ts";
import { TRANSACTION_FAULT_KINDS } from "../sim/transactions/options.ts";
import { shrink } from "../sim/shrink.ts";
import { type AnyFaultKind, type SimOverrides, type SimResult, simulate } from "../sim/simulate.ts";
import { pageParts } from "./deno_page.ts";
import { pageHtml } from "./page_html.ts";

/** Exit statuses of the outcomes (COMMANDS: 10 an invariant broke, 11 no progress, 12 a crash). */
const statusOf: Readonly<Record<SimResult["outcome"], number>> = {
  ok: exitStatus.done,
  invariant: 10,
  no_progress: 11,
  crash: 12,
};

interface SimFlags {
  readonly seed: number;
  readonly runs: number;
  readonly faults: readonly string[] | undefined;
  readonly system: SystemName;
  readonly trace: string | undefined;
  readonly tla: string | undefined;
  readonly html: string | undefined;
}

type SimContext = Invocation<SimFlags>;

export async function runSeeds(context: SimContext): Promise<number> {
  const { seed, runs, trace, tla, html } = context.flags;
  if ((trace !== undefined || tla !== undefined) && runs > 1) {
    throw new TrilogError("usage", "Cannot write a trace: --trace and --tla go with one run");
  }
  const overrides = overridesOf(context);
  let [steps, virtualMs] = [0, 0];
  for (let at = seed; at < seed + runs; at += 1) {
    if (!context.json) await context.terminal.print(`seed ${at}`);
    const result = await traced(at, overrides, context.flags);
    await print(context, result);
    steps += result.steps;
    virtualMs += result.virtualMs;
    if (!context.json) {
      if (result.outcome !== "ok") await explain(context, result, overrides);
      await context.terminal.print(`seed ${at}`);
    }
    const isLast = result.outcome !== "ok" || at === seed + runs - 1;
    if (html !== undefined && isLast) await writePage(context.flags, html, result);
    if (result.outcome !== "ok" || (isLast && runs > 1)) {
      const passed = at - seed + (result.outcome === "ok" ? 1 : 0);
      const total = `${groupedNumber(passed)} of ${counted(runs, "seed")} passed`;
      const size = `${groupedNumber(steps)} steps, ${roundedDuration(virtualMs)} of virtual time`;
      if (!context.json && runs > 1) await context.terminal.print(`${total}: ${size}`);
      return statusOf[result.outcome];
    }
  }
  return exitStatus.done;
}

/**
 * Faults that never make a group change its members: the published specification of Raft has no
 * change of members.
 */
const MEMBERS_STAY: readonly AnyFaultKind[] = [
  ...MACHINE_FAULTS,
  "slow_disk",
  "disk_full",
  "sync_error",
  "transfer",
  "starve",
  "reads",
];

/** The run as a page: at its failure, or at its beginning. */
async function writePage(
  { system, faults }: SimFlags,
  path: string,
  run: SimResult,
): Promise<void> {
  if (isDeployment(system)) return;
  const atMs = run.outcome === "ok" ? 0 : run.virtualMs + 1;
  const link = linkText({ plan: planOf(system, run.seed, faults), atMs });
  await Deno.writeTextFile(path, await pageHtml({ ...await pageParts(), run: link }));
}

function planOf(system: LabSystem, seed: number, faults: readonly string[] | undefined): RunPlan {
  return { ...DEFAULT_PLAN, world: "sim", system, seed, faults: faults ?? null };
}

/** The broken rule in a sentence, as the page has it: the run is watched for that. */
async function sentenceOf({ flags }: SimContext, { seed }: SimResult): Promise<string | null> {
  const { system, faults, tla } = flags;
  if (isDeployment(system) || tla !== undefined) return null;
  const session = new Session(planOf(system, seed, faults));
  while (!await session.advance(Infinity));
  return session.ending?.failure?.sentence ?? null;
}

function overridesOf({ flags }: SimContext): SimOverrides {
  const { system, faults, tla, html } = flags;
  if (html !== undefined && isDeployment(system)) {
    const state = "the page shows groups on bare hosts; choose atm, kv or queue";
    throw new TrilogError("usage", `Cannot write --html of system ${system}: ${state}`);
  }
  if (tla !== undefined && isDeployment(system)) {
    const state = "its groups change members";
    throw new TrilogError("usage", `Cannot write --tla of system ${system}: ${state}`);
  }
  if (faults === undefined && tla === undefined) return { options: { system } };
  const kinds = faults === undefined ? MEMBERS_STAY : faults.map(kindOf);
  const changing = kinds.find((kind) => !MEMBERS_STAY.includes(kind));
  if (tla !== undefined && changing !== undefined) {
    throw new TrilogError("usage", `Cannot write --tla: fault ${changing} may change members`);
  }
  return { options: { system, kinds } };
}

function kindOf(name: string): AnyFaultKind {
  const kind = [...FAULT_KINDS, ...DEPLOYMENT_FAULT_KINDS, ...TRANSACTION_FAULT_KINDS]
    .find((kind) => kind === name);
  if (kind !== undefined) return kind;
  throw new TrilogError("usage", `Cannot simulate fault ${name}: no such kind of fault`);
}

/** Runs a seed and writes the traces that are asked for. */
async function traced(seed: number, overrides: SimOverrides, flags: SimFlags): Promise<SimResult> {
  const { trace, tla } = flags;
  const events: string[] = [];
  const steps: string[] = [];
  const onEvent = (atMs: number, label: string) => events.push(`${atMs.toFixed(3)} ${label}\n`);
  const onTla = (line: string) => steps.push(`${line}\n`);
  const result = await simulate(seed, {
    ...overrides,
    ...(trace === undefined ? {} : { onEvent }),
    ...(tla === undefined ? {} : { onTla }),
  });
  if (trace !== undefined) await Deno.writeTextFile(trace, events.join(""));
  if (tla !== undefined) await Deno.writeTextFile(tla, steps.join(""));
  return result;
}

async function print({ terminal, json }: SimContext, result: SimResult): Promise<void> {
  if (json) return await terminal.print(JSON.stringify(result));
  const { outcome, steps, virtualMs, kinds, operations, faultsFired, traceHash, detail } = result;
  const faults = Object.entries(faultsFired).map(([name, count]) => `${name} ${count}`);
  await terminal.print(
    `${outcome}: ${steps} steps, ${virtualMs} ms, ${operations.acknowledged} writes, ` +
      `${operations.reads} reads`,
  );
  await terminal.print(`switched on: ${kinds.join(", ") || "none"}`);
  await terminal.print(`faults: ${faults.join(", ") || "none"}`);
  if (detail !== "") await terminal.print(detail);
  await terminal.print(`trace ${traceHash}`);
}

/** Makes the failure smaller and shows what is left of it. */
async function explain(
  context: SimContext,
  result: SimResult,
  overrides: SimOverrides,
): Promise<void> {
  const { terminal } = context;
  const sentence = await sentenceOf(context, result);
  if (sentence !== null) await terminal.print(sentence);
  printError(terminal, "making the failure smaller");
  const shrunk = await shrink(result.seed, overrides);
  if (shrunk === null) return;
  await terminal.print(`smallest failure found in ${shrunk.runs} runs:`);
  for (const fault of shrunk.faults) await terminal.print(`  ${JSON.stringify(fault)}`);
  await terminal.print(`  faults end at ${shrunk.faultsMs} ms: ${shrunk.result.detail}`);
}
