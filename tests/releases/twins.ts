/**
 * This module compares this build's state machines with those of a release. Each state machine gets
 * a twin from the release's sources, which receives the same entries and snapshots.
 */

import { assert, assertEquals } from "@std/assert";
import { toFileUrl } from "@std/path";
import { equalBytes } from "../../lib/base/encoding/bytes.ts";
import { pack } from "../../lib/base/encoding/msgpack.ts";
import type { ApplyContext, StateMachine } from "../../lib/consensus/multiraft/state_machine.ts";
import { restoreState } from "../../lib/consensus/multiraft/snapshots/state_stream.ts";
import { hasSources, sourcesOf } from "./builds.ts";
import { type LogGenerator, uncoveredFeatures } from "./generated_logs.ts";
import { findInCheckout } from "./layouts.ts";
import { MACHINES } from "./machine_sources.ts";
import { readRecordings, replay } from "./recorded_logs.ts";

/** A class of this build, and its file below `lib`. */
type MachineSource = readonly [{ readonly name: string; readonly prototype: StateMachine }, string];

/** The release of level 2 calls `applyEmptied` by another name. */
type ReleasedMachine = StateMachine & { passOver(context: ApplyContext): void };

const SNAPSHOT_EVERY = 20;

/** Pairs every state machine with a twin from the release, until this object is disposed. */
export class Twins {
  /** Differences are collected because a replica would catch an error of its state machine. */
  readonly differences: string[] = [];
  readonly compared = new Map<string, number>();
  private readonly originals: (() => void)[] = [];

  static async start(release: string, machines: readonly MachineSource[]): Promise<Twins> {
    const twins = new Twins();
    const checkout = await sourcesOf(release);
    for (const [{ name, prototype }, file] of machines) {
      const { [name]: Released } = await import(toFileUrl(findInCheckout(checkout, file)!).href);
      twins.attachTwin(name, prototype, () => new Released());
    }
    return twins;
  }

  private attachTwin(name: string, prototype: StateMachine, newTwin: () => StateMachine): void {
    const twins = new WeakMap<StateMachine, StateMachine>();
    const twinOf = (machine: StateMachine) => twins.getOrInsertComputed(machine, newTwin);
    const { apply, applyEmptied, restore, restoreParts, preload } = prototype;
    const compare = this.compare.bind(this, name);
    this.originals.push(() =>
      Object.assign(prototype, { apply, applyEmptied, restore, restoreParts, preload })
    );
    prototype.apply = function (command, context) {
      const answer = apply.call(this, command, context);
      const twin = twinOf(this);
      compare(context, "answer", pack(answer), pack(twin.apply(command, context)));
      compare(context, "checksum", this.checksum!(context.level), twin.checksum!(context.level));
      if (context.index % SNAPSHOT_EVERY === 0) {
        compare(context, "snapshot", this.snapshot(context.level), twin.snapshot(context.level));
      }
      return answer;
    };
    prototype.restore = function (snapshot) {
      restore.call(this, snapshot);
      twinOf(this).restore(snapshot);
    };
    if (restoreParts !== undefined) {
      prototype.restoreParts = function (parts) {
        const copies = Array.from(parts, (part) => part.slice());
        restoreParts.call(this, copies);
        restoreState(twinOf(this), copies);
      };
    }
    if (preload !== undefined) {
      prototype.preload = function* (parts) {
        const copies = Array.from(parts, (part) => part.slice());
        const install = yield* preload.call(this, copies) as Generator<void, () => void>;
        return () => {
          install();
          restoreState(twinOf(this), copies);
        };
      };
    }
    if (applyEmptied === undefined) return;
    prototype.applyEmptied = function (context) {
      applyEmptied.call(this, context);
      const twin = twinOf(this) as ReleasedMachine;
      (twin.applyEmptied ?? twin.passOver).call(twin, context);
    };
  }

  private compare(
    name: string,
    at: ApplyContext,
    what: string,
    current: Uint8Array | number,
    old: Uint8Array | number,
  ): void {
    this.compared.set(name, (this.compared.get(name) ?? 0) + 1);
    const isSame = typeof current === "number"
      ? current === old
      : equalBytes(current, old as Uint8Array);
    if (!isSame) this.differences.push(`${name}: ${what} at ${at.index}`);
  }

  [Symbol.dispose](): void {
    for (const putBack of this.originals) putBack();
  }
}

/** A load, with the state machine that it must exercise. */
export type Load = readonly [title: string, { readonly name: string }, run: () => Promise<unknown>];

export function generatedLoads(
  generators: readonly LogGenerator[],
  seeds: readonly number[],
): Load[] {
  return generators.map((generator) => [
    `generated commands for ${generator.machine.name}, which use all that the level adds`,
    generator.machine,
    () => Promise.resolve(assertEquals(uncoveredFeatures(generator, seeds), [])),
  ]);
}

/** Returns the replays of one file of `logs`, with one load for each state machine. */
export function recordedLoads(file: string): Load[] {
  const byMachine = Map.groupBy(readRecordings(file), ([, machine]) => machine);
  return Array.from(byMachine, ([name, recordings]) => [
    `recorded logs (${recordings.map(([title]) => title).join("; ")})`,
    { name },
    () => Promise.resolve(recordings.flatMap(([, , logs]) => logs).forEach(replay)),
  ]);
}

export function declareComparisons(
  level: number,
  release: string,
  loads: readonly Load[],
  machines: readonly MachineSource[] = MACHINES,
): void {
  for (const [load, { name }, run] of loads) {
    Deno.test(
      `at feature level ${level} the state machines behave as those of ${release}: ${load}`,
      { ignore: !hasSources(release) },
      async () => {
        using twins = await Twins.start(release, machines);
        await run();
        assertEquals(twins.differences.slice(0, 5), []);
        const count = twins.compared.get(name)!;
        assert(count > 100, `${count} comparisons of ${name}`);
      },
    );
  }
}
