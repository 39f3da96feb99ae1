/**
 * This helper changes one byte in the directory of one of three stopped nodes. `verify` must then
 * name the file, unless its content is irrelevant. After the nodes restart, all acknowledged
 * commands must be on all three, and `verify` must find no more faults.
 */

import { assert, assertEquals } from "@std/assert";
import type { DiskState } from "../../lib/verify/sim/disk/disk.ts";
import { verifyDirectory } from "../../lib/consensus/storage/recovery/inspect.ts";
import { withContext } from "./sweep.ts";
import { CrashWorld, harmful, NO_CRASH, VICTIM } from "./world.ts";

/**
 * The files whose content is never read, which are the lock and the space reserved for a full disk.
 */
const WITHOUT_CONTENT = ["lock", "reserve", "spare"];

const UNREAD_STEP = 1_009;

export const CORRUPTION_OUTCOMES = [
  "nothing reads it",
  "the file is created again",
  "repaired from the others, or replaced by a newer file",
  "rebuilt under a new identity",
  "refused at the start; rebuilt on an empty disk",
] as const;
export type CorruptionOutcome = typeof CORRUPTION_OUTCOMES[number];

/** Three small data directories whose processes were shut down cleanly. */
export interface Prepared {
  readonly states: ReadonlyMap<string, DiskState>;
  readonly acknowledged: readonly string[];
  readonly replicaId: string;
  /** The files of the node to be corrupted. */
  readonly files: readonly { readonly path: string; readonly sizeBytes: number }[];
}

export async function prepare(): Promise<Prepared> {
  const world = new CrashWorld(NO_CRASH);
  world.startAll();
  await world.until("a leader", () => world.leader !== undefined);
  await world.lead("k1");
  await world.send(9, "k1");
  await world.lead(VICTIM);
  await world.send(3, VICTIM);
  await world.waitUntilCaughtUp();
  const machine = world.machine(VICTIM);
  const replicaId = machine.replicaId!;
  for (const member of world.members) await world.settle("stopped", member.stopGracefully());
  for (const { disk } of world.members) disk.flush();
  const files = machine.disk.durableFiles().filter(({ sizeBytes }) => sizeBytes > 0);
  assertEquals(verifyDirectory(machine.disk), []);
  for (const part of [".segment", ".index", ".snapshot", "identity", "synced"]) {
    assert(files.some(({ path }) => path.endsWith(part)), `there is a ${part}`);
  }
  return { states: world.states(), acknowledged: world.acknowledged, replicaId, files };
}

/**
 * Returns the positions to flip in a file. These are all positions, unless its content is never
 * read.
 */
export function positionsOf({ path, sizeBytes }: Prepared["files"][number]): number[] {
  const step = WITHOUT_CONTENT.some((name) => path.endsWith(name)) ? UNREAD_STEP : 1;
  return Array.from({ length: Math.ceil(sizeBytes / step) }, (_, at) => at * step);
}

/**
 * Flips one bit and returns the outcome. Throws if the corruption was not detected or not repaired.
 */
export function corruptOne(
  prepared: Prepared,
  path: string,
  position: number,
): Promise<CorruptionOutcome> {
  return withContext(`byte ${position} of ${path} flipped`, () => flip(prepared, path, position));
}

async function flip(
  prepared: Prepared,
  path: string,
  position: number,
): Promise<CorruptionOutcome> {
  // Use a different seed, so that a new identity differs from the old one.
  const world = new CrashWorld(NO_CRASH, 8);
  world.restore(prepared.states, prepared.acknowledged);
  const machine = world.machine(VICTIM);
  machine.corrupted.add("*");
  machine.disk.corrupt(path, position, 1 << (position % 8));
  const faults = verifyDirectory(machine.disk);
  const read = !WITHOUT_CONTENT.some((name) => path.endsWith(name));
  assertEquals(faults.some(({ file }) => file === path), read, `verify: ${JSON.stringify(faults)}`);
  world.startAll();
  await world.waitUntilCaughtUp();
  // `verify` finds a corrupt checkpoint that no start needed, and newer checkpoints then replace
  // it.
  for (let more = 0; more < 20 && harmful(machine).length > 0; more += 1) {
    await world.send(1, "k1");
    await world.waitUntilCaughtUp();
  }
  const { replicaId } = machine;
  await world.checkNothingLost();
  assertEquals(harmful(machine), [], "nothing is left of the damage");
  if (world.replaced.has(VICTIM)) return "refused at the start; rebuilt on an empty disk";
  if (replicaId !== prepared.replicaId) return "rebuilt under a new identity";
  if (!read) return "nothing reads it";
  return faults.every(({ harmless }) => harmless)
    ? "the file is created again"
    : "repaired from the others, or replaced by a newer file";
}
