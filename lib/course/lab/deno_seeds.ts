/**
 * This module implements `trilog sim`. It runs the simulator for a range of seeds, prints the
 * outcomes, shrinks failures, and writes traces and HTML pages.
 */

import { TrilogError } from "../../base/errors.ts";
import type { Invocation } from "../../terminal/command.ts";
import { exitStatus } from "../../terminal/program.ts";
import { printError } from "../../terminal/terminal.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { ACTIONS } from "../../verify/sim/mix/catalog.ts";
import { PRESETS } from "../../verify/sim/mix/presets.ts";
import { explainPlan, nextSeedWith, readPlan } from "./deno_mix.ts";
import { Series } from "./series.ts";
import { linkText } from "./engine/link.ts";
import { DEFAULT_PLAN, type LabSystem, type RunPlan } from "./engine/run_plan.ts";
import { Session } from "./engine/session.ts";
import {
  FAULT_KINDS,
  isDeployment,
  MACHINE_FAULTS,
  type SystemName,
} from "../../verify/sim/options.ts";
import { shrink } from "../../verify/sim/groups/shrink.ts";
import {
  mixPlanOf,
  type SimOverrides,
  type SimResult,
  simulate,
} from "../../verify/sim/simulate.ts";
import { pageParts } from "./deno_page.ts";
import { pageHtml } from "./page_html.ts";

/**
 * The exit status for each outcome: 10 for a violated invariant, 11 for no progress, and 12 for a
 * crash.
 */
const statusOf: Readonly<Record<SimResult["outcome"], number>> = {
  ok: exitStatus.done,
  invariant: 10,
  no_progress: 11,
  crash: 12,
};

interface SimFlags {
  readonly seed: number | undefined;
  readonly runs: number | undefined;
  readonly for: number | undefined;
  readonly faults: readonly string[] | undefined;
  readonly system: SystemName;
  readonly with: readonly string[] | undefined;
  readonly keepGoing: boolean;
  readonly plan: string | undefined;
  readonly savePlan: string | undefined;
  readonly trace: string | undefined;
  readonly tla: string | undefined;
  readonly html: string | undefined;
}

type SimContext = Invocation<SimFlags>;

export async function runSeeds(context: SimContext): Promise<number> {
  const { flags, terminal, json } = context;
  const { runs = flags.for === undefined ? 1 : Infinity, keepGoing, html } = flags;
  const overrides = overridesOf(flags, runs);
  const series = new Series();
  const startMs = systemClock.monotonicMs();
  const elapsedMs = () => systemClock.monotonicMs() - startMs;
  for (let seed = overrides.plan?.seed ?? flags.seed!;; seed += 1) {
    if (flags.with !== undefined) seed = nextSeedWith(seed, flags.with, overrides);
    if (!json && !keepGoing) await terminal.print(`seed ${seed}`);
    const result = await simulateWithTraces(seed, overrides, flags);
    series.add(result);
    await report(context, result, overrides);
    const isLast = (result.outcome !== "ok" && !keepGoing) || series.runs === runs ||
      elapsedMs() >= (flags.for ?? Infinity);
    if (!isLast) continue;
    if (html !== undefined) await writePage(flags, html, result);
    if (!json && runs > 1) {
      for (const line of series.summary(runs, elapsedMs())) await terminal.print(line);
    }
    return statusOf[series.firstFailure?.outcome ?? "ok"];
  }
}

/** With `--keep-going`, only failures are printed, and they are not shrunk. */
async function report(
  context: SimContext,
  result: SimResult,
  overrides: SimOverrides,
): Promise<void> {
  const { terminal, flags, json } = context;
  if (json) return await terminal.print(JSON.stringify(result));
  const isOk = result.outcome === "ok";
  if (flags.keepGoing) {
    if (!isOk) await terminal.print(`${commandOf(flags, result)}\n  ${result.detail}`);
    return;
  }
  await print(context, result);
  if (!isOk) await explain(context, result, overrides);
  await terminal.print(`seed ${result.seed}`);
}

/** Returns the command that repeats a run. */
function commandOf({ system, faults, plan }: SimFlags, { seed }: SimResult): string {
  if (plan !== undefined) return `trilog sim --plan ${plan}`;
  const selection = faults === undefined ? "" : ` --faults ${faults.join()}`;
  return `trilog sim --system ${system} --seed ${seed}${selection}`;
}

/**
 * The faults that never cause a membership change. `--tla` allows only these, because the published
 * TLA+ specification of Raft does not cover membership changes.
 */
const FIXED_MEMBERSHIP_FAULTS: readonly string[] = [
  ...MACHINE_FAULTS,
  "slow_disk",
  "disk_full",
  "sync_error",
  "transfer",
  "starve",
  "reads",
];

/**
 * Writes a page that replays the run. The page opens at the failure, or at the beginning if the run
 * passed.
 */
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

/**
 * Replays the run in the lab and returns the sentence with which the page describes the violated
 * rule.
 */
async function describeFailure({ flags }: SimContext, { seed }: SimResult): Promise<string | null> {
  const { system, faults, tla } = flags;
  if (isDeployment(system) || tla !== undefined) return null;
  const session = new Session(planOf(system, seed, faults));
  while (!await session.advance(Infinity));
  return session.ending?.failure?.sentence ?? null;
}

/** Throws `usage` for flags that exclude each other. */
function requireCompatible(flags: SimFlags, runs: number): void {
  const refuse = (message: string) => {
    throw new TrilogError("usage", message);
  };
  const { seed, plan, system, trace, tla } = flags;
  if (seed === undefined && plan === undefined) {
    refuse("Cannot run a simulation: --seed is required, unless --plan names a stored plan");
  }
  if ((trace !== undefined || tla !== undefined) && runs > 1) {
    refuse("Cannot write a trace: --trace and --tla require a single run");
  }
  if (plan !== undefined && (runs > 1 || (seed ?? flags.faults ?? flags.with) !== undefined)) {
    refuse("Cannot use --plan with --seed, --runs, --for, --faults or --with: a plan is one run");
  }
  if (plan === undefined && !(system in PRESETS) && (flags.with ?? flags.savePlan) !== undefined) {
    refuse(`Cannot use --with or --save-plan: the system ${system} has no plans. Choose mix`);
  }
}

function overridesOf(flags: SimFlags, runs: number): SimOverrides {
  requireCompatible(flags, runs);
  const { faults, tla, html, plan } = flags;
  const system = plan === undefined ? flags.system : "mix";
  if (html !== undefined && isDeployment(system)) {
    const reason =
      "the page can show only single Raft groups, not whole deployments. Choose atm, kv or " +
      "queue";
    throw new TrilogError("usage", `Cannot use --html with system ${system}: ${reason}`);
  }
  if (tla !== undefined && isDeployment(system)) {
    const reason = "that system changes Raft memberships, which the TLA+ specification omits";
    throw new TrilogError("usage", `Cannot use --tla with system ${system}: ${reason}`);
  }
  if (plan !== undefined) return { plan: readPlan(plan) };
  if (faults === undefined && tla === undefined) return { options: { system } };
  const kinds = faults === undefined ? FIXED_MEMBERSHIP_FAULTS : faults.map(kindOf);
  const membershipFault = kinds.find((kind) => !FIXED_MEMBERSHIP_FAULTS.includes(kind));
  if (tla !== undefined && membershipFault !== undefined) {
    throw new TrilogError(
      "usage",
      `Cannot use --tla: the fault ${membershipFault} may change the membership`,
    );
  }
  return { options: { system, kinds } };
}

function kindOf(name: string): string {
  const kind = [
    ...FAULT_KINDS,
    ...ACTIONS.keys(),
  ]
    .find((kind) => kind === name);
  if (kind !== undefined) return kind;
  throw new TrilogError("usage", `Cannot simulate fault ${name}: there is no such kind of fault`);
}

/** Runs a seed and writes the requested traces. */
async function simulateWithTraces(
  seed: number,
  overrides: SimOverrides,
  flags: SimFlags,
): Promise<SimResult> {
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

async function print({ terminal }: SimContext, result: SimResult): Promise<void> {
  const { outcome, steps, virtualMs, kinds, operations, faultsFired, traceHash, detail } = result;
  const faults = Object.entries(faultsFired).map(([name, count]) => `${name} ${count}`);
  await terminal.print(
    `${outcome}: ${steps} steps, ${virtualMs} ms, ${operations.acknowledged} writes, ` +
      `${operations.reads} reads`,
  );
  await terminal.print(`enabled faults: ${kinds.join(", ") || "none"}`);
  await terminal.print(`faults: ${faults.join(", ") || "none"}`);
  if (detail !== "") await terminal.print(detail);
  await terminal.print(`trace ${traceHash}`);
}

/** Shrinks a failure to a minimal set of faults and prints them. */
async function explain(
  context: SimContext,
  result: SimResult,
  overrides: SimOverrides,
): Promise<void> {
  const { terminal, flags } = context;
  const sentence = await describeFailure(context, result);
  if (sentence !== null) await terminal.print(sentence);
  await terminal.print(`repeat this run with: ${commandOf(flags, result)}`);
  const plan = mixPlanOf(result.seed, overrides);
  if (plan !== null) return await explainPlan(terminal, plan, result, flags.savePlan);
  printError(terminal, "shrinking the failure");
  const shrunk = await shrink(result.seed, overrides);
  if (shrunk === null) return;
  await terminal.print(`smallest failure found in ${shrunk.runs} runs:`);
  for (const fault of shrunk.faults) await terminal.print(`  ${JSON.stringify(fault)}`);
  await terminal.print(`  faults end at ${shrunk.faultsMs} ms: ${shrunk.result.detail}`);
}
