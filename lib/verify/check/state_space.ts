/**
 * PURE. This module numbers the states that the linearizability search visits, and caches the
 * effect of each operation on each state.
 */

import type { Operation } from "./history.ts";
import { KeyTable } from "./key_table.ts";
import type { MemoryMeter } from "./memory_meter.ts";
import type { Action, Model } from "./models/model.ts";
import { canonicalText } from "../../apps/history/values.ts";

/** The state number which means that the operation cannot have happened. */
export const IMPOSSIBLE = -1;

/**
 * The memory that a state needs in addition to its text, for its object, its map entry and its
 * number.
 */
const STATE_BYTES = 200;
const BYTES_PER_CHARACTER = 2;
const TRANSITION_BYTES = 4;

/** An operation that constrains the order. */
export interface Step<State = unknown> {
  readonly operation: Operation;
  readonly action: Action<State>;
  /** Steps of the same kind have the same effect on every state. */
  readonly kind: number;
}

/** The steps of one object. Operations that neither change nor reveal the state are omitted. */
export interface Steps<State = unknown> {
  /** The steps with their unrestricted actions. */
  readonly plain: readonly Step<State>[];
  /** The same steps, restricted to the effects that the responses of all operations allow. */
  readonly narrowed: readonly Step<State>[];
}

export function stepsOf<State>(
  model: Model<State>,
  operations: readonly Operation[],
): Steps<State> {
  const kinds = new Map<string, number>();
  const stepOf = (operation: Operation, action: Action<State>, origin: string): Step<State> => {
    const { f, key, input, outcome, output, error } = operation;
    const text = origin + (action.kind ?? canonicalText([f, key, input, outcome, output, error]));
    const kind = kinds.get(text) ?? kinds.size;
    kinds.set(text, kind);
    return { operation, action, kind };
  };
  const plain: Step<State>[] = [];
  for (const operation of operations) {
    const action = model.actionOf(operation);
    if (action !== null) plain.push(stepOf(operation, action, "plain "));
  }
  if (model.narrow === undefined) return { plain, narrowed: plain };
  const narrow = model.narrow(operations);
  const narrowed = plain.map(({ operation, action }) =>
    stepOf(operation, narrow(operation, action), "narrowed ")
  );
  return { plain, narrowed };
}

export class StateSpace<State = unknown> {
  private readonly states: State[] = [];
  private readonly numbers = new Map<string, number>();
  private readonly transitions: KeyTable;
  /** For each transition number, the resulting state or {@link IMPOSSIBLE}. */
  private targets = new Int32Array(64);
  private readonly lookupKey = new Int32Array(2);
  private reservedBytes = 0;

  /** State 0 is the model's initial state. */
  constructor(private readonly model: Model<State>, private readonly meter: MemoryMeter) {
    this.transitions = new KeyTable(2, meter);
    this.reserve(this.targets.byteLength);
    this.intern(model.initial);
  }

  /** The number of states that were visited. */
  get size(): number {
    return this.states.length;
  }

  describe(state: number): string {
    return this.model.describe(this.states[state]);
  }

  /** Returns the state after a step, or {@link IMPOSSIBLE}. */
  after(state: number, step: Step<State>): number {
    this.lookupKey[0] = state;
    this.lookupKey[1] = step.kind;
    const existing = this.transitions.size;
    const transition = this.transitions.numberOf(this.lookupKey);
    if (transition < existing) return this.targets[transition];
    const next = step.action.step(this.states[state]);
    const target = next === null ? IMPOSSIBLE : this.intern(next);
    if (transition === this.targets.length) this.growTargets();
    this.targets[transition] = target;
    return target;
  }

  /** Releases the memory. The state space must not be used afterwards. */
  release(): void {
    this.transitions.release();
    this.meter.release(this.reservedBytes);
    this.reservedBytes = 0;
  }

  private intern(state: State): number {
    const text = this.model.textOf(state);
    const existing = this.numbers.get(text);
    if (existing !== undefined) return existing;
    this.reserve(STATE_BYTES + text.length * BYTES_PER_CHARACTER);
    this.numbers.set(text, this.states.length);
    this.states.push(state);
    return this.states.length - 1;
  }

  private growTargets(): void {
    this.reserve(this.targets.length * TRANSITION_BYTES);
    const targets = new Int32Array(this.targets.length * 2);
    targets.set(this.targets);
    this.targets = targets;
  }

  private reserve(bytes: number): void {
    this.meter.reserve(bytes);
    this.reservedBytes += bytes;
  }
}
