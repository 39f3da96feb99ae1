/**
 * This module generates the faults of the system `producers` as plain data. Machine 0 is the manager,
 * and machines 1 to 3 are the brokers.
 */

import { Prng } from "../../../base/prng.ts";
import { addRandomFaults, type FaultOf, type Link, type SharedFields } from "../faults.ts";
import type { ProducerFaultKind, ProducerSimOptions } from "./options.ts";

/**
 * The stages at which a batch can fail. At `commit` it is refused when later batches have been
 * proposed. At `response` it is stored, but reported with an unknown outcome.
 */
const STAGES = ["validation", "capacity", "proposal", "commit", "response"] as const;
export type Stage = typeof STAGES[number];

interface Fields extends Pick<SharedFields, "crash" | "pause" | "partition"> {
  /** Of the next `batches` batches, each fails at this stage with the given probability. */
  refuse: { stage: Stage; probability: number; batches: number };
  /** The programs finish their batches, and all processes then stop for so long that producers expire. */
  idle: { forMs: number };
}

export type ProducerFault<Kind extends keyof Fields = keyof Fields> = FaultOf<Fields, Kind>;

/** By this time, the cluster has started and the first batches are stored. */
const FIRST_FAULT_MS = 1_500;
/** The longest duration of a fault other than `idle`. */
export const MAX_FAULT_MS = 1_500;
const IDLE_MS = 25 * 3_600_000;
const BROKERS = [1, 2, 3];

/** Returns the faults of a seed, sorted by time. */
export function producerScheduleOf(seed: number, options: ProducerSimOptions): ProducerFault[] {
  const random = new Prng(seed ^ 0x9dfa1);
  const drawAt = (atMs: number) => draw(random, random.pick(options.kinds), atMs);
  return addRandomFaults([], random, FIRST_FAULT_MS, { ...options.cluster, ...options }, drawAt);
}

function draw(random: Prng, kind: ProducerFaultKind, atMs: number): ProducerFault {
  const [node, ...others] = random.shuffled(BROKERS);
  const leaderOf = random.chance(0.8) ? 0 : null;
  const forMs = random.between(50, MAX_FAULT_MS);
  switch (kind) {
    case "refuse": {
      const probability = random.pick([0.1, 0.3, 0.6]);
      return {
        kind,
        atMs,
        stage: random.pick(STAGES),
        probability,
        batches: random.between(5, 200),
      };
    }
    case "idle":
      return { kind, atMs, forMs: IDLE_MS };
    case "crash":
      return { kind, atMs, node, leaderOf, promised: random.chance(0.3), forMs };
    case "pause":
      return { kind, atMs, node, leaderOf, forMs };
    case "partition": {
      const links = others.flatMap((other): Link[] => [[node, other], [other, node]]);
      return { kind, atMs, forMs, shape: "isolate", links };
    }
  }
}
