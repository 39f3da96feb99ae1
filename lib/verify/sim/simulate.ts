/**
 * This module runs one simulation. A cluster runs under faults and load, is healed (all faults
 * end), and must then make progress and show that it lost no data. The seed determines the whole
 * run. See DESIGN.md.
 */

import { MICROTASK_TURNS } from "./deployment/deployment.ts";
import { type Fault, scheduleOf } from "./faults.ts";
import { GroupSimulation } from "./groups/group_simulation.ts";
import type { Reach } from "./mix/coverage.ts";
import { drawPlan } from "./mix/generator.ts";
import type { Selection } from "./mix/selection.ts";
import type { Plan as MixPlan } from "./mix/plan.ts";
import { PRESETS } from "./mix/presets.ts";
import { MixSimulation } from "./mix/simulation.ts";
import {
  FAULT_KINDS,
  type FaultKind,
  isDeployment,
  type SimOptions,
  type SystemName,
} from "./options.ts";
import { BrokenInvariant } from "./groups/oracle.ts";
import { Rejections } from "./rejections.ts";
import { Scheduler } from "./scheduler.ts";
import { optionsOf } from "./seed_options.ts";
import { NoProgress, type Simulation } from "./simulation.ts";
import type { Operations } from "./groups/system.ts";
import type { TlaWriter } from "./groups/tla_trace.ts";
import { groupSystemOf } from "./groups/systems.ts";

export interface SimResult {
  readonly seed: number;
  /**
   * Whether the run passed, broke an invariant, made no progress after healing, or crashed in a
   * node's code.
   */
  readonly outcome: "ok" | "invariant" | "no_progress" | "crash";
  /** A human-readable description of the failure, which is empty if the run passed. */
  readonly detail: string;
  readonly traceHash: string;
  readonly steps: number;
  /** The duration of the run in virtual milliseconds. */
  readonly virtualMs: number;
  /** The kinds of faults that the seed or the caller enabled. */
  readonly kinds: readonly string[];
  /** The number of times that each kind of fault occurred. */
  readonly faultsFired: Readonly<Record<string, number>>;
  readonly operations: Operations;
  /** What the run has reached. Only the mix and its presets report it. */
  readonly reach?: Reach;
  /** What each event of the plan did. Only a failed run of the mix or a preset reports it. */
  readonly effects?: readonly string[];
}

export interface SimOverrides {
  readonly options?: Partial<Omit<SimOptions, "system" | "kinds">> & {
    readonly system?: SystemName;
    readonly kinds?: readonly string[];
    /** The highest feature level of the servers, in the mix and its presets. */
    readonly level?: number;
  };
  /** A schedule that replaces the one that the seed would generate for bare Raft groups. */
  readonly faults?: readonly Fault[];
  /** A plan of the mix, which replaces the seed and all other options. */
  readonly plan?: MixPlan;
  /** Called for every event, with its virtual time and its description. */
  readonly onEvent?: (atMs: number, label: string) => void;
  /**
   * Receives the run of the first group as a trace for the TLA+ specification of Raft. Deployments
   * do not support this.
   */
  readonly onTla?: TlaWriter;
}

/** The choices that a seed of `atm`, `kv` or `queue` makes before the run begins. */
export interface Plan {
  readonly faults: readonly Fault[];
  /** The virtual time during which faults are injected. */
  readonly faultsMs: number;
  /** The kinds of faults that are enabled. */
  readonly kinds: readonly FaultKind[];
  readonly start: () => Simulation<unknown, unknown>;
}

/** Returns the plan of a seed for bare Raft groups. */
export function planOf(seed: number, { options: requested = {}, faults }: SimOverrides = {}): Plan {
  const { system = "atm", kinds, level: _, ...otherOptions } = requested;
  const selection = kinds && { kinds: FAULT_KINDS.filter((kind) => kinds.includes(kind)) };
  if (isDeployment(system)) throw new Error("mixPlanOf returns the plans of the mix");
  const options = optionsOf(seed, { ...otherOptions, system, ...selection });
  const schedule = faults ?? scheduleOf(seed, options);
  const start = () =>
    new GroupSimulation(seed, options, schedule, new Scheduler(), groupSystemOf(options));
  return { ...options, faults: schedule, start };
}

/** Returns the plan of a seed, or null if its system is neither the mix nor one of its presets. */
export function mixPlanOf(seed: number, overrides: SimOverrides): MixPlan | null {
  const { options: { system = "atm" } = {}, plan } = overrides;
  if (plan !== undefined || !(system in PRESETS)) return plan ?? null;
  return drawPlan(seed, selectionOf(overrides));
}

/** Returns the choices that the options make for the mix or one of its presets. */
export function selectionOf({ options = {} }: SimOverrides): Selection {
  const { system = "mix", kinds, level, faultsMs } = options;
  return {
    ...PRESETS[system],
    ...kinds !== undefined && { kinds },
    ...level !== undefined && { level },
    ...faultsMs !== undefined && { loadMs: faultsMs },
  };
}

function start(seed: number, overrides: SimOverrides) {
  const mixPlan = mixPlanOf(seed, overrides);
  if (mixPlan === null) {
    const plan = planOf(seed, overrides);
    return { simulation: plan.start(), kinds: plan.kinds };
  }
  const simulation = new MixSimulation(mixPlan, new Scheduler(MICROTASK_TURNS));
  return { simulation, kinds: simulation.kinds };
}

/** Runs the simulation of a seed. It never rejects, because every failure becomes an outcome. */
export async function simulate(seed: number, overrides: SimOverrides = {}): Promise<SimResult> {
  const { simulation, kinds } = start(seed, overrides);
  const { scheduler } = simulation;
  scheduler.onEvent = overrides.onEvent ?? null;
  if (overrides.onTla !== undefined) simulation.writeTla?.(overrides.onTla);
  const result = (outcome: SimResult["outcome"], detail: string): SimResult => ({
    seed,
    outcome,
    detail,
    traceHash: scheduler.trace.digest(),
    steps: scheduler.steps,
    virtualMs: Math.round(scheduler.nowMs),
    kinds,
    faultsFired: simulation.injector.report(),
    operations: simulation.operations,
    ...simulation instanceof MixSimulation && {
      reach: simulation.reach,
      ...outcome !== "ok" && { effects: simulation.effects },
    },
  });
  const rejections = new Rejections();
  // A thrown `undefined` must not be mistaken for a successful run.
  const thrown = await simulation.run().catch((error: unknown) => error ?? String(error));
  const rejection = await rejections.end();
  const error = thrown ?? rejection;
  if (error === undefined) return result("ok", "");
  if (error instanceof BrokenInvariant) return result("invariant", error.message);
  if (error instanceof NoProgress) return result("no_progress", error.message);
  return result("crash", error instanceof Error ? error.stack ?? "" : String(error));
}
