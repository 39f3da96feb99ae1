/**
 * This module generates logs for state machines, and counts the features that had an effect in them.
 * A feature counts if a copy of the state machine reaches another state without it.
 */

import { displayText, equalBytes } from "../../lib/base/encoding/bytes.ts";
import { Prng } from "../../lib/base/prng.ts";
import type { ApplyContext, StateMachine } from "../../lib/consensus/multiraft/state_machine.ts";

export interface DrawnCommand {
  readonly bytes: Uint8Array;
  /** The feature that the command uses, if it is one whose coverage is asserted. */
  readonly feature?: string;
  /** The command without the feature. By default it is the same command at the previous level. */
  readonly baseline?: Uint8Array;
}

/** Returns a command for the current state, or null if it has none. */
export type Action<Machine> = (
  random: Prng,
  machine: Machine,
  context: ApplyContext,
) => DrawnCommand | null;

export interface LogGenerator<Machine extends StateMachine = StateMachine> {
  readonly level: number;
  readonly machine: new () => Machine;
  readonly entries: number;
  readonly actions: readonly (readonly [weight: number, Action<Machine>])[];
  /** The features that must have an effect. The actions of earlier levels name others too. */
  readonly features: readonly string[];
  /** The features that no single command has, each with a test of the state. */
  readonly states?: Readonly<Record<string, (machine: Machine) => boolean>>;
  /** The features that are refusals of the managers, each with a part of its message. */
  readonly refusals?: Readonly<Record<string, string>>;
}

export type LogEntry = readonly [command: Uint8Array, timeMs: number];

const START_MS = 1_700_000_000_000;
const RESTART_EVERY = 100;

export function contextOf(index: number, timeMs: number, level: number): ApplyContext {
  return { index, term: 1, timeMs, level };
}

/** Applies a generated log to a new `Machine`, and adds the features that it uses to `covered`. */
export function generateLog(
  { level, machine: Machine, entries, actions, features, states = {}, refusals = {} }: LogGenerator,
  seed: number,
  covered = new Set<string>(),
): { readonly log: LogEntry[]; readonly snapshot: Uint8Array } {
  const random = new Prng(seed);
  const weighted = actions.flatMap(([weight, action]) => Array(weight).fill(action));
  const copyOf = (original: StateMachine) => {
    const copy = new Machine();
    copy.restore(original.snapshot(level));
    return copy;
  };
  const log: LogEntry[] = [];
  let [machine, timeMs] = [new Machine(), START_MS];
  while (log.length < entries) {
    const context = contextOf(log.length + 1, timeMs, level);
    const drawn: DrawnCommand | null = random.pick(weighted)(random, machine, context);
    if (drawn === null) continue;
    const { bytes, feature, baseline } = drawn;
    const copy = features.includes(feature!) && !covered.has(feature!) ? copyOf(machine) : null;
    const answer = machine.apply(bytes, context);
    for (const [name, text] of Object.entries(refusals)) {
      if (displayText(answer as Uint8Array).includes(text)) covered.add(name);
    }
    copy?.apply(baseline ?? bytes, { ...context, level: baseline ? level : level - 1 });
    if (copy && !equalBytes(copy.snapshot(level), machine.snapshot(level))) covered.add(feature!);
    for (const [name, holds] of Object.entries(states)) if (holds(machine)) covered.add(name);
    log.push([bytes, timeMs]);
    // The longer pauses let requests, producers and results expire.
    timeMs += random.below(random.chance(0.01) ? 400_000 : 1_000);
    if (log.length % RESTART_EVERY === 0) machine = copyOf(machine);
  }
  return { log, snapshot: machine.snapshot(level) };
}

/** Generates a log for each seed, and returns the features that none of them has used. */
export function uncoveredFeatures(generator: LogGenerator, seeds: readonly number[]): string[] {
  const covered = new Set<string>();
  for (const seed of seeds) generateLog(generator, seed, covered);
  const { features, states = {} } = generator;
  return [...features, ...Object.keys(states)].filter((feature) => !covered.has(feature));
}
