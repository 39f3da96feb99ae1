/**
 * One simulation: a cluster under faults and load, then healed and made to prove that it lost
 * nothing. The seed decides everything; see DESIGN.md.
 */

import { type DeploymentFault, deploymentScheduleOf } from "./deployment/faults.ts";
import {
  DEPLOYMENT_FAULT_KINDS,
  type DeploymentFaultKind,
  deploymentOptionsOf,
  serverOptionsOf,
} from "./deployment/options.ts";
import { DeploymentSimulation, MICROTASK_TURNS } from "./deployment/simulation.ts";
import { type Fault, scheduleOf } from "./faults.ts";
import { GroupSimulation } from "./group_simulation.ts";
import {
  FAULT_KINDS,
  type FaultKind,
  isDeployment,
  type SimOptions,
  type SystemName,
} from "./options.ts";
import { BrokenInvariant } from "./oracle.ts";
import { Rejections } from "./rejections.ts";
import { Scheduler } from "./scheduler.ts";
import { optionsOf } from "./seed_options.ts";
import { NoProgress, type Simulation } from "./simulation.ts";
import type { Operations } from "./system.ts";
import type { TlaWriter } from "./tla_trace.ts";
import { type TransactionFault, transactionScheduleOf } from "./transactions/faults.ts";
import {
  TRANSACTION_FAULT_KINDS,
  type TransactionFaultKind,
  transactionOptionsOf,
} from "./transactions/options.ts";
import { TransactionSimulation } from "./transactions/simulation.ts";

export interface SimResult {
  readonly seed: number;
  /** An invariant broke, nothing went on after healing, or a node's code failed. */
  readonly outcome: "ok" | "invariant" | "no_progress" | "crash";
  /** What failed, for people; empty when nothing did. */
  readonly detail: string;
  readonly traceHash: string;
  readonly steps: number;
  /** Virtual milliseconds. */
  readonly virtualMs: number;
  /** Kinds of faults that the seed, or the caller, allowed. */
  readonly kinds: readonly string[];
  /** How often each kind of fault really happened. */
  readonly faultsFired: Readonly<Record<string, number>>;
  readonly operations: Operations;
}

export type AnyFault = Fault | DeploymentFault | TransactionFault;
export type AnyFaultKind = FaultKind | DeploymentFaultKind | TransactionFaultKind;

export interface SimOverrides {
  readonly options?: Partial<Omit<SimOptions, "system" | "kinds">> & {
    readonly system?: SystemName;
    readonly kinds?: readonly AnyFaultKind[];
  };
  /** Replaces the schedule that the seed would give. */
  readonly faults?: readonly AnyFault[];
  /** Called with every event: its virtual time and what it is. */
  readonly onEvent?: (atMs: number, label: string) => void;
  /** Takes the run of the first group as a trace of the Raft specification; not of a deployment. */
  readonly onTla?: TlaWriter;
}

/** What a seed decides before anything runs, as far as all systems have it. */
export interface Plan {
  readonly faults: readonly AnyFault[];
  /** Virtual time under faults. */
  readonly faultsMs: number;
  /** Kinds of faults that are switched on. */
  readonly kinds: readonly AnyFaultKind[];
  readonly start: () => Simulation<unknown, unknown>;
}

/** The plan of a seed. */
export function planOf(seed: number, { options: given = {}, faults }: SimOverrides = {}): Plan {
  const { system = "atm", kinds, ...rest } = given;
  const among = <Kind extends AnyFaultKind>(known: readonly Kind[]) =>
    kinds && { kinds: known.filter((kind) => kinds.includes(kind)) };
  const { faultsMs, faultEveryMs } = rest;
  const timing = {
    ...(faultsMs === undefined ? {} : { faultsMs }),
    ...(faultEveryMs === undefined ? {} : { faultEveryMs }),
  };
  if (system === "transactions") {
    const options = transactionOptionsOf(seed, { ...timing, ...among(TRANSACTION_FAULT_KINDS) });
    const own = faults as TransactionFault[] ?? transactionScheduleOf(seed, options);
    const start = () =>
      new TransactionSimulation(seed, options, own, new Scheduler(MICROTASK_TURNS));
    return { ...options, faults: own, start };
  }
  if (isDeployment(system)) {
    const options = (system === "cluster" ? deploymentOptionsOf : serverOptionsOf)(seed, {
      ...timing,
      ...among(DEPLOYMENT_FAULT_KINDS),
    });
    const own = faults as DeploymentFault[] ?? deploymentScheduleOf(seed, options);
    const start = () =>
      new DeploymentSimulation(seed, options, own, new Scheduler(MICROTASK_TURNS));
    return { ...options, faults: own, start };
  }
  const options = optionsOf(seed, { ...rest, system, ...among(FAULT_KINDS) });
  const own = faults as Fault[] ?? scheduleOf(seed, options);
  const start = () => new GroupSimulation(seed, options, own, new Scheduler());
  return { ...options, faults: own, start };
}

/** Runs the simulation of a seed. Never rejects: every failure is an outcome. */
export async function simulate(seed: number, overrides: SimOverrides = {}): Promise<SimResult> {
  const plan = planOf(seed, overrides);
  const simulation = plan.start();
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
    kinds: plan.kinds,
    faultsFired: simulation.injector.report(),
    operations: simulation.operations,
  });
  const rejections = new Rejections();
  // A thrown `undefined` must not pass for a run that ended well.
  const thrown = await simulation.run().catch((error: unknown) => error ?? String(error));
  const rejection = await rejections.end();
  const error = thrown ?? rejection;
  if (error === undefined) return result("ok", "");
  if (error instanceof BrokenInvariant) return result("invariant", error.message);
  if (error instanceof NoProgress) return result("no_progress", error.message);
  return result("crash", error instanceof Error ? error.stack ?? "" : String(error));
}
