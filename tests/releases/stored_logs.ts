/**
 * This module stores generated logs with the snapshots that the state machines of a release made of
 * them. They keep the formats of the commands that a real server writes only after rare events.
 */

import { assert } from "@std/assert";
import { toFileUrl } from "@std/path";
import { equalBytes } from "../../lib/base/encoding/bytes.ts";
import { pack, unpack } from "../../lib/base/encoding/msgpack.ts";
import { contextOf, generateLog, type LogEntry, type LogGenerator } from "./generated_logs.ts";
import { findInCheckout } from "./layouts.ts";
import { MACHINES } from "./machine_sources.ts";

type StoredLog = readonly [machine: string, level: number, LogEntry[], snapshot: Uint8Array];

const sourceOf = (machine: string) => MACHINES.find(([{ name }]) => name === machine)!;

/** `source` is a checkout of the release. Each log must use all features of its generator. */
export async function recordLogs(
  source: string,
  generators: readonly LogGenerator[],
): Promise<Uint8Array> {
  const logs: StoredLog[] = [];
  for (const generator of generators) {
    const { level, machine: { name }, features } = generator;
    const { [name]: machine } = await import(
      toFileUrl(findInCheckout(source, sourceOf(name)[1])!).href
    );
    const covered = new Set<string>();
    for (let seed = 1; features.some((feature) => !covered.has(feature)); seed += 1) {
      assert(seed <= 10, `the logs of ${name} lack a feature`);
      const { log, snapshot } = generateLog({ ...generator, machine }, seed, covered);
      logs.push([name, level, log, snapshot]);
    }
  }
  return pack(logs);
}

/** Asserts that this build reaches the stored state both from each log and from its snapshot. */
export function assertLogsReplay(stored: Uint8Array): void {
  for (const [name, level, log, snapshot] of unpack(stored) as unknown as StoredLog[]) {
    const [Machine] = sourceOf(name);
    const [replayed, restored] = [new Machine(), new Machine()];
    log.forEach(([command, timeMs], at) =>
      replayed.apply(command, contextOf(at + 1, timeMs, level))
    );
    restored.restore(snapshot);
    assert(equalBytes(replayed.snapshot(level), snapshot), `the log of ${name}`);
    assert(equalBytes(restored.snapshot(level), snapshot), `the snapshot of ${name}`);
  }
}
