/**
 * This module generates the faults of the system `locks` as plain data. They last up to twice the
 * time to live of a lock. Machine 0 is the manager, and machines 1 to 3 are the brokers. In link
 * faults, the programs follow them.
 */

import { Prng } from "../../../base/prng.ts";
import { addRandomFaults, type FaultOf, linksOf, type SharedFields } from "../faults.ts";
import type { LockFaultKind, LockSimOptions } from "./options.ts";

/** A program is killed or closes its client and is replaced, or is paused for a while. */
export type HolderFault = "kill" | "close" | "pause";

interface Fields extends Pick<SharedFields, "crash" | "power" | "pause" | "partition" | "clock"> {
  /**
   * A server's wall clock is set to the true time plus `offsetMs`. The offsets differ by at most a
   * third of the time to live, which holders' signals must tolerate.
   */
  clock_step: { node: number; offsetMs: number };
  holder: { program: number; how: HolderFault; forMs: number };
  /**
   * One replica of the store is isolated for `isolatedMs`. Then the other two are lost, and the store
   * is recovered from the one that lacks the latest changes.
   */
  recover: { survivor: number; isolatedMs: number; forMs: number };
  /**
   * The whole cluster is lost `lostAfterMs` after a backup, and a new one replaces it after `forMs`.
   * Without `hasKeys`, the backup is restored as with `--without-keys`.
   */
  restore: { how: typeof RESTORES[number]; hasKeys: boolean; lostAfterMs: number; forMs: number };
}

/**
 * The programs normally start after the restore. With `slow_clocks`, the clocks of the new cluster
 * show a time before the start of the lost one.
 */
const RESTORES = ["with_data", "without_data", "programs_first", "slow_clocks"] as const;

export type LockFault<Kind extends keyof Fields = keyof Fields> = FaultOf<Fields, Kind>;

/** By this time, the cluster has started and the first locks are held. */
const FIRST_FAULT_MS = 2_000;
const SERVERS = 4;
const SHAPES = ["isolate", "split", "deaf", "mute"] as const;

/** Returns the faults of a seed, sorted by time. */
export function lockScheduleOf(seed: number, options: LockSimOptions): LockFault[] {
  const random = new Prng(seed ^ 0x10cfa);
  const drawAt = (atMs: number) => draw(random, random.pick(options.kinds), atMs, options);
  return addRandomFaults([], random, FIRST_FAULT_MS, { ...options.cluster, ...options }, drawAt);
}

function draw(
  random: Prng,
  kind: LockFaultKind,
  atMs: number,
  { programs, ttlMs }: LockSimOptions,
): LockFault {
  const node = random.below(SERVERS);
  const leaderOf = random.chance(0.6) ? 0 : null;
  const forMs = random.between(50, 2 * ttlMs);
  switch (kind) {
    case "crash":
    case "power":
      return {
        kind,
        atMs,
        node,
        leaderOf,
        promised: random.chance(0.3),
        forMs: Math.ceil(forMs / 2),
      };
    case "pause":
      return { kind, atMs, node, leaderOf, forMs };
    case "partition": {
      const shape = random.pick(SHAPES);
      return { kind, atMs, forMs, shape, links: linksOf(random, shape, SERVERS + programs) };
    }
    case "clock_step":
      return { kind, atMs, node, offsetMs: random.pick([-1, 1]) * ttlMs / 6 };
    case "clock":
      return {
        kind,
        atMs,
        node,
        byMs: random.pick([-1, 1]) * random.pick([5_000, 9_000, 100_000]),
      };
    case "holder": {
      const how = random.pick(["kill", "close", "pause", "pause"] as const);
      return { kind, atMs, program: random.below(programs), how, forMs };
    }
    case "recover":
      return {
        kind,
        atMs,
        survivor: random.below(3),
        isolatedMs: forMs,
        forMs: random.between(10, 800),
      };
    case "restore":
      return {
        kind,
        atMs,
        how: random.pick(RESTORES),
        hasKeys: random.chance(0.7),
        lostAfterMs: forMs,
        // The downtime exceeds the differences that `clock_step` causes between clocks.
        forMs: ttlMs / 2,
      };
  }
}
