/**
 * The faults of the system `transactions`, as plain data. They last longer than the timeouts of clients and
 * brokers, so that a retry overtakes its original. Machine 0 is the manager; 1 to 3 are the brokers.
 */

import { Prng } from "../../../base/prng.ts";
import { type FaultOf, type Link, type SharedFields, withDrawn } from "../faults.ts";
import type { TransactionFaultKind, TransactionOptions } from "./options.ts";

/** The requests of a transaction: add participants, write messages, commit offsets, end it. */
export type Step = "add" | "produce" | "offsets" | "end";

/** One direction of one connection delivers nothing, from a certain request on. */
export interface Hold {
  /** The number of the program whose transactions are disturbed. */
  readonly program: number;
  /** The hold ends `delayMs` after the program has opened this many further transactions. */
  readonly transactions: number;
  readonly delayMs: number;
}

interface Fields extends Pick<SharedFields, "pause" | "partition" | "crash"> {
  /** A request waits on its way from the program to a broker. */
  hold_request: Hold & { step: Step };
  /** A request of a Kafka client waits on its way from that broker to the coordinator. */
  hold_forwarded: Hold & { step: Step };
  /** A commit or an abort waits on its way from the coordinator to a participant. */
  hold_decision: Hold;
  /** A request takes effect, and its answer waits. A successor may start meanwhile. */
  hold_answer: { program: number; step: Step; forMs: number; hasSuccessor: boolean };
  /** A program of the library is paused, and a second process of it starts. */
  successor: { program: number; forMs: number };
}

export type TransactionFault<Kind extends keyof Fields = keyof Fields> = FaultOf<Fields, Kind>;

/** The cluster has started by then, and the first transactions run. */
const FIRST_FAULT_MS = 2_000;
const STEPS: readonly Step[] = ["add", "produce", "produce", "offsets", "end", "end"];
const BROKERS = [1, 2, 3];

/** The faults of a seed, in the order of their times. */
export function transactionScheduleOf(
  seed: number,
  options: TransactionOptions,
): TransactionFault[] {
  const random = new Prng(seed ^ 0x7fa017);
  const drawAt = (atMs: number) => draw(random, random.pick(options.kinds), atMs, options);
  return withDrawn([], random, FIRST_FAULT_MS, { ...options.cluster, ...options }, drawAt);
}

function draw(
  random: Prng,
  kind: TransactionFaultKind,
  atMs: number,
  { programs }: TransactionOptions,
): TransactionFault {
  const program = random.below(programs);
  const forMs = random.between(500, 6_000);
  const step = random.pick(STEPS);
  const [node, ...others] = random.shuffled(BROKERS);
  const delayMs = random.below(20);
  switch (kind) {
    case "hold_request":
    case "hold_forwarded":
      return { kind, atMs, program, step, transactions: random.pick([1, 1, 2]), delayMs };
    case "hold_decision":
      return { kind, atMs, program, transactions: random.between(1, 3), delayMs };
    case "hold_answer":
      return { kind, atMs, program, step, forMs, hasSuccessor: random.chance(0.5) };
    case "successor":
      return { kind, atMs, program, forMs };
    case "pause":
      return { kind, atMs, node, forMs };
    case "crash":
      return { kind, atMs, node, promised: random.chance(0.3), forMs: Math.ceil(forMs / 4) };
    case "partition": {
      // Clients still reach every broker, so a broker accepts requests that it cannot forward.
      const shape = random.pick(["isolate", "bridge"] as const);
      const links = others.slice(shape === "isolate" ? 0 : 1)
        .flatMap((other): Link[] => [[node, other], [other, node]]);
      return { kind, atMs, forMs, shape, links };
    }
  }
}
