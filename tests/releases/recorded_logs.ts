/**
 * No server runs below `SERVED_LEVEL`, so the simulator cannot produce the logs of lower levels.
 * The files in `logs` hold what the state machines applied in simulations, recorded while those
 * levels were still served. `logs/README.md` describes the method.
 */

import { brotliCompressSync, brotliDecompressSync, constants } from "node:zlib";
import { join } from "@std/path";
import { pack, unpack } from "../../lib/base/encoding/msgpack.ts";
import type { StateMachine } from "../../lib/consensus/multiraft/state_machine.ts";
import { restoreState } from "../../lib/consensus/multiraft/snapshots/state_stream.ts";
import { MACHINES } from "./machine_sources.ts";

/** `command` is null if the entry was emptied. */
export type RecordedEntry = readonly [
  index: number,
  term: number,
  timeMs: number,
  level: number,
  command: Uint8Array | null,
];

/** What one state machine applied after it had started empty or from a snapshot. */
export type RecordedLog = readonly [
  machine: string,
  snapshot: Uint8Array | null,
  entries: RecordedEntry[],
];

/** The logs of one simulation, with the name of the state machine that it must exercise. */
export type Recording = readonly [title: string, machine: string, logs: readonly RecordedLog[]];

const pathOf = (name: string) => join(import.meta.dirname!, "logs", `${name}.br`);

export function writeRecordings(name: string, recordings: readonly Recording[]): void {
  const params = { [constants.BROTLI_PARAM_QUALITY]: 9, [constants.BROTLI_PARAM_LGWIN]: 24 };
  Deno.writeFileSync(pathOf(name), brotliCompressSync(pack(recordings), { params }));
}

export function readRecordings(name: string): Recording[] {
  const bytes = new Uint8Array(brotliDecompressSync(Deno.readFileSync(pathOf(name))));
  return unpack(bytes) as unknown as Recording[];
}

/**
 * Applies a log to a new state machine of this build. Halfway through, a second one starts from a
 * checkpoint of the first, as after a restart. Its twin must therefore read this build's checkpoint.
 */
export function replay([name, snapshot, entries]: RecordedLog): void {
  const [Machine] = MACHINES.find(([one]) => one.name === name)!;
  const first: StateMachine = new Machine();
  if (snapshot !== null) first.restore(snapshot);
  const machines = [first];
  for (const [at, [index, term, timeMs, level, command]] of entries.entries()) {
    const context = { index, term, timeMs, level };
    for (const machine of machines) {
      if (command === null) machine.applyEmptied!(context);
      else machine.apply(command, context);
    }
    if (at !== entries.length >> 1) continue;
    const restarted = new Machine();
    restoreState(restarted, first.freeze?.(level) ?? [first.snapshot(level)]);
    machines.push(restarted);
  }
}
