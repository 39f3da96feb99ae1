/**
 * This module defines workloads and actions, of which the mix consists. A workload uses one feature
 * as an application would, and judges what it sees. An action is one thing that can happen in a
 * run: a call of a client, a command of the operator, or a fault.
 */

import type { ExcuseName } from "./excuses.ts";
import type { Prng } from "../../../base/prng.ts";
import type { Draft } from "./draft.ts";
import type { DrawingSetting, Setting, WorkloadPlan } from "./plan.ts";
import type { ProgramRole } from "./programs.ts";
import type { Call } from "./history.ts";
import type { MixWorld } from "./world.ts";

/**
 * The result of an action. It is false if the action found nothing to act on. A text or a call
 * says what it did, and is printed beside the event if the run fails.
 */
export type Effect = boolean | string | Call | void;

export interface Action<Fields = never, Target = MixWorld, Settings = undefined> {
  /**
   * Every seed with a workload has most of its `client` actions. Each `operator` action and each
   * `fault` is left out of most seeds.
   */
  readonly role: "client" | "operator" | "fault";
  /** One line for `trilog sim --help`. */
  readonly summary: string;
  /** How often it occurs beside the others of its role in a seed. The default is 1. */
  readonly weight?: number;
  /** The maximum number of its events in a plan. */
  readonly atMost?: number;
  /** The number of its events that a plan has even if the seed has not enabled it. */
  atLeast?(setting: DrawingSetting, settings: Settings): number;
  /**
   * The share of the seeds that get this shared action from a separate generator, which leaves their
   * other events unchanged. It is then never drawn with the others.
   */
  readonly addedShare?: number;
  /** Whether it destroys data on a disk. Such seeds have the oracles of Raft, and no lasting fault. */
  readonly damages?: boolean;
  /** Whether it may also occur while the cluster is still being set up. */
  readonly mayBeEarly?: boolean;
  /** Whether it aims at the requests of another event, and is therefore planned just before one. */
  readonly precedesEvent?: boolean;
  /** Whether it hides changes from a process, and is therefore often planned just before a command. */
  readonly precedesCommand?: boolean;
  /** Whether it may last for the rest of the run, and therefore often precedes the first command. */
  readonly spansCommands?: boolean;
  /** Whether it ends even if all client processes are killed, so that the run always waits for it. */
  readonly outlivesSessions?: boolean;
  /** Whether it can occur in this plan. By default it always can. */
  appliesTo?(setting: DrawingSetting, settings: Settings): boolean;
  /** Returns the plain data of one event. No field may be called `kind`, `atMs` or `isEarly`. */
  draw(random: Prng, setting: DrawingSetting, settings: Settings): Fields;
  /** Returns a clause in plain words, such as "s2 is killed, and starts again after 300ms". */
  describe(fields: Fields, setting: Setting): string;
  /** Creates what an event needs, before the workloads are set up. */
  setUp?(fields: Fields, world: MixWorld): Promise<void> | void;
  /** Performs an event. The run waits for the result after healing, and fails if it rejects. */
  run(fields: Fields, target: Target): Effect | Promise<Effect>;
}

/** An action whose fields are not known. */
// deno-lint-ignore no-explicit-any
export type AnyAction<Target = any, Settings = any> = Action<any, Target, Settings>;

/** Declares an action that belongs to no workload, and infers its fields from `draw`. */
export function sharedAction<Fields>(action: Action<Fields>): Action<Fields> {
  return action;
}

/** Returns the function that declares the actions of a workload. */
export function actionsOf<Settings, Running>() {
  return <Fields>(action: Action<Fields, Running, Settings>) => action;
}

/** A workload in a run. Its methods are called in the order in which they are declared here. */
export interface RunningWorkload {
  /** Creates what it needs and starts its programs. The users and the plan's topics exist by then. */
  setUp?(): Promise<void> | void;
  /**
   * Completes one new unit of work with each feature that it uses, retrying as necessary. It is
   * called after healing, and first undoes what would rightly block work, such as a pause. If a fault
   * lasts, it is called both before and after that fault ends.
   */
  probe(): Promise<void>;
  /** Returns why its probe may take longer than others, or null if it may not. */
  probeAllowance?(): ProbeAllowance | null;
  /** Describes the work that must still end. It is polled until it is empty. */
  pending?(): readonly string[];
  /** Reads the final state through the front ends, and compares it with the history. */
  audit?(): Promise<void> | void;
}

export interface Workload<Settings = unknown, Running extends RunningWorkload = RunningWorkload> {
  readonly name: string;
  /** One line for `trilog sim --help`. */
  readonly summary: string;
  /** How often seeds draw it beside the others. The default is 1. With 0, it must be selected. */
  readonly weight?: number;
  /** The roles of its programs, which decide the faults that can hit them. */
  readonly programs?: readonly ProgramRole[];
  /** The names of the requests at which holds may aim (`faults/requests.ts`). */
  readonly requests?: readonly string[];
  /** Further such names, which depend on its settings. */
  requestsOf?(settings: Settings): readonly string[];
  /** The shared faults and commands to which it is most exposed. Its seeds have more of them. */
  readonly favours?: readonly string[];
  /** Draws its settings as plain data, and declares its topics. */
  plan(random: Prng, draft: Draft): Settings;
  /** Returns a clause in plain words about the settings. */
  describe(settings: Settings): string;
  /** Returns the names of the optional features that the settings use, such as `ordered`. */
  traits?(settings: Settings): readonly string[];
  start(world: MixWorld, plan: WorkloadPlan<Settings>): Running;
  /** Its actions, by kind. Kinds are unique among all workloads. */
  readonly actions: Readonly<Record<string, AnyAction<Running, Settings>>>;
}

// deno-lint-ignore no-explicit-any
export type AnyWorkload = Workload<any, any>;

/** The additional time that a probe may take, and the excuse that allows it. */
export interface ProbeAllowance {
  readonly excuse: ExcuseName;
  readonly ms: number;
}
