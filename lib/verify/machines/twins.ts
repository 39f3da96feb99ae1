/**
 * This module applies each command to a machine and to its twins, and compares them. One twin has the
 * same history, one was just restored from a snapshot, and others come from the previous release. A
 * cluster alone would find less, and could not name the command.
 */

import type { CommandContext, Machine } from "../../apps/library/machine.ts";
import {
  type ItemFrame,
  ItemFrames,
  itemsIn,
  restoreItems,
} from "../../apps/library/snapshot_items.ts";
import { createMachine, reasonOf, refusePromise } from "../../apps/library/user_machine.ts";
import { commandToText, fromText, toText } from "../../apps/library/values.ts";
import { Prng } from "../../base/prng.ts";
import { SimulationError, type SimulationFailure } from "./failure.ts";
import { withNoise } from "./noise.ts";
import { canonicalText, differenceOf, type Observation, unorderedText } from "./observation.ts";
import type { SimulateOptions } from "./options.ts";

type TwinOptions<M extends Machine> = SimulateOptions<M> & {
  readonly seed: number;
  readonly commands: number;
};

const START_MS = 1.8e12;
/** The times between commands range from none to days, so that rules about time come into play. */
const LONGEST_GAPS_MS = [1, 10, 1_000, 1_000, 60_000, 3_600_000, 200_000_000];

/** Returns the machine's version. */
export function compareTwins<M extends Machine>(factory: () => M, options: TwinOptions<M>): number {
  return withNoise(new Prng(options.seed ^ 0x5eed), () => {
    const twins = new Twins(factory, options);
    try {
      return twins.run();
    } finally {
      twins.disposeFrom(0);
    }
  });
}

class Twins<M extends Machine> {
  private readonly machines: Machine[] = [];
  private context: CommandContext = { sequence: 0, timeMs: START_MS, version: 1 };
  private text = "";

  constructor(private readonly factory: () => M, private readonly options: TwinOptions<M>) {}

  run(): number {
    const { seed, commands, command, previous } = this.options;
    const [first, second] = [this.create(this.factory), this.create(this.factory)];
    const old = previous && this.create(previous);
    const [newVersion, oldVersion] = [first.version ?? 1, old?.version ?? 1];
    if (oldVersion > newVersion) {
      throw this.error(
        "differs_from_previous",
        `Its version has fallen from ${oldVersion} to ${newVersion}`,
      );
    }
    const [random, lasting] = [new Prng(seed), this.machines.length];
    // The second half runs after an upgrade, on the state that the old rules have left.
    const count = old !== undefined && oldVersion < newVersion ? 2 * commands : commands;
    for (let sequence = 1; sequence <= count; sequence += 1) {
      const isBesideOld = old !== undefined && sequence <= commands;
      const version = isBesideOld ? oldVersion : newVersion;
      const timeMs = this.context.timeMs + random.below(random.pick(LONGEST_GAPS_MS));
      this.context = { sequence, timeMs, version };
      this.text = commandToText(command(random, { version }));
      this.step(first, second, isBesideOld ? old : null);
      this.disposeFrom(lasting);
    }
    return newVersion;
  }

  private step(first: M, second: M, old: Machine | null): void {
    const frames = this.blaming("incomplete_snapshot", () => this.framesOf(first));
    const finishFreeze = this.blaming("changing_freeze", () => this.beginFreeze(first));
    const expected = this.blaming("throws", () => this.observeNew(first));
    this.compare("not_deterministic", expected, "a second machine", () => this.observeNew(second));
    this.compare(
      "incomplete_snapshot",
      expected,
      "the copy",
      () => this.observeNew(this.restored(this.factory, frames)),
    );
    if (finishFreeze !== null) {
      this.compare(
        "changing_freeze",
        { snapshot: stateIn(frames) },
        "the frozen view",
        finishFreeze,
      );
    }
    if (old === null) return;
    const code = "differs_from_previous";
    const oldFrames = this.blaming(code, () => this.framesOf(old));
    const before = this.blaming(code, () => this.observe(old));
    this.compare(
      code,
      expected,
      "the previous release",
      () => ({ result: before.result, checksum: before.checksum }),
    );
    this.compare(
      code,
      expected,
      "a copy from the previous release's snapshot",
      () => this.observeNew(this.restored(this.factory, oldFrames)),
    );
    this.compare(
      code,
      before,
      "the previous release after a rollback",
      () => this.observe(this.restored(this.options.previous!, frames)),
    );
  }

  /** Reads the first item at once, as a node does, and returns a function that reads the others. */
  private beginFreeze(machine: Machine): (() => Observation) | null {
    if (machine.freeze === undefined) return null;
    const items = machine.freeze({ version: this.context.version })[Symbol.iterator]();
    let next = items.next();
    const texts = next.done ? [] : [canonicalText(next.value)];
    return () => {
      while (!next.done && !(next = items.next()).done) texts.push(canonicalText(next.value));
      return { snapshot: `[${texts.sort().join()}]` };
    };
  }

  private observeNew(machine: M): Observation {
    return { ...this.observe(machine), view: canonicalText(this.options.view?.(machine)) };
  }

  /** Applies the current command. */
  private observe(machine: Machine): Observation {
    const result = machine.apply(fromText(this.text) as never, { ...this.context });
    refusePromise("apply", result);
    return {
      result: toText(result, "the result"),
      snapshot: stateIn(this.blaming("incomplete_snapshot", () => this.framesOf(machine))),
      checksum: `${machine.checksum?.({ version: this.context.version }) ?? 0}`,
    };
  }

  private framesOf(machine: Machine): ItemFrame[] {
    const name = machine.freeze === undefined ? "snapshot" : "freeze";
    return [...new ItemFrames(name, () => machine[name]!({ version: this.context.version }))];
  }

  private restored<Copy extends Machine>(factory: () => Copy, frames: readonly ItemFrame[]): Copy {
    const copy = this.create(factory);
    restoreItems(copy, frames.values(), this.context.version);
    return copy;
  }

  private create<Created extends Machine>(factory: () => Created): Created {
    const machine = createMachine(factory);
    this.machines.push(machine);
    return machine;
  }

  disposeFrom(first: number): void {
    for (const machine of this.machines.splice(first)) machine.dispose?.();
  }

  private compare(
    code: SimulationFailure,
    expected: Observation,
    name: string,
    observe: () => Observation,
  ): void {
    const difference = differenceOf(expected, this.blaming(code, observe), name);
    if (difference !== null) throw this.error(code, difference);
  }

  private blaming<T>(code: SimulationFailure, run: () => T): T {
    try {
      return run();
    } catch (thrown) {
      throw thrown instanceof SimulationError
        ? thrown
        : this.error(code, `It has thrown: ${reasonOf(thrown)}`, thrown);
    }
  }

  private error(code: SimulationFailure, detail: string, cause?: unknown): SimulationError {
    const { text, context: { sequence } } = this;
    return new SimulationError(
      code,
      this.options.seed,
      sequence === 0 ? null : { sequence, text },
      detail,
      cause,
    );
  }
}

/** A restored machine may list its items in another order. If that matters, a result shows it. */
function stateIn(frames: readonly ItemFrame[]): string {
  return unorderedText(frames.flatMap(itemsIn));
}
