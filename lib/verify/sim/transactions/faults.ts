/**
 * This module generates the faults of the system `transactions` as plain data. The faults last
 * longer than the timeouts of clients and brokers, so that a retry overtakes the original request.
 * Machine 0 is the manager, and machines 1 to 3 are the brokers.
 */

import { Prng } from "../../../base/prng.ts";
import { addRandomFaults, type FaultOf, type Link, type SharedFields } from "../faults.ts";
import type { TransactionFaultKind, TransactionOptions } from "./options.ts";

/**
 * The steps of a transaction. They add participants (the partitions and groups that the transaction
 * writes to), write messages, commit offsets, and end the transaction. After an abort, librdkafka 2
 * also obtains a new epoch.
 */
export type Step = "add" | "produce" | "offsets" | "end" | "init";

/**
 * A hold, which delays all data in one direction of one connection, beginning with a chosen
 * request.
 */
export interface Hold {
  /** The index of the client program whose transactions are disturbed. */
  readonly program: number;
  /** The hold ends `delayMs` after the program has opened this many further transactions. */
  readonly transactions: number;
  readonly delayMs: number;
}

interface Fields extends Pick<SharedFields, "pause" | "partition" | "crash"> {
  /** A request is held between the program and a broker. */
  hold_request: Hold & { step: Step };
  /** A Kafka client's request is held between the broker that forwards it and the coordinator. */
  hold_forwarded: Hold & { step: Step };
  /** A commit or an abort is held between the coordinator and a participant. */
  hold_decision: Hold;
  /**
   * A request takes effect, but its response is held. If `hasSuccessor` is true, a second process
   * of the same program starts meanwhile.
   */
  hold_answer: { program: number; step: Step; forMs: number; hasSuccessor: boolean };
  /**
   * A program that uses the client library is paused, and a second process of that program starts.
   */
  successor: { program: number; forMs: number };
}

export type TransactionFault<Kind extends keyof Fields = keyof Fields> = FaultOf<Fields, Kind>;

/**
 * The time of the earliest fault. By then, the cluster has started and the first transactions are
 * running.
 */
const FIRST_FAULT_MS = 2_000;
const STEPS: readonly Step[] = ["add", "produce", "produce", "offsets", "end", "end"];
const LIBRDKAFKA_2_STEPS: readonly Step[] = [...STEPS, "init", "init"];
const BROKERS = [1, 2, 3];

/** Returns the faults of a seed, sorted by time. */
export function transactionScheduleOf(
  seed: number,
  options: TransactionOptions,
): TransactionFault[] {
  const random = new Prng(seed ^ 0x7fa017);
  const drawAt = (atMs: number) => draw(random, random.pick(options.kinds), atMs, options);
  return addRandomFaults([], random, FIRST_FAULT_MS, { ...options.cluster, ...options }, drawAt);
}

function draw(
  random: Prng,
  kind: TransactionFaultKind,
  atMs: number,
  { programs, isLibrdkafka2 }: TransactionOptions,
): TransactionFault {
  const program = random.below(programs);
  const forMs = random.between(500, 6_000);
  const step = random.pick(isLibrdkafka2 ? LIBRDKAFKA_2_STEPS : STEPS);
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
