/** A system that is measured: three nodes on loopback. */

import { eventually, type Harness } from "../../e2e/harness.ts";

/** What one measurement gives, by name; times in milliseconds. */
export type Figures = Readonly<Record<string, number>>;

/** A load on queues whose messages are replicated three times and confirmed. */
export interface QueueLoad {
  readonly queues: number;
  /** Bytes of a message. */
  readonly size: number;
  readonly inFlight: number;
}

/** What Kafka's clients need of a system that speaks their protocol. */
export interface KafkaSide {
  readonly bootstrap: string;
  /** The name of a topic with so many partitions, which lasts until another one is asked for. */
  topic(partitions: number): Promise<string>;
}

/** Three running nodes. What a system does not offer is missing. */
export interface Nodes {
  pids(): readonly number[];
  /** Of the first node, for loads beside these. */
  readonly address?: string;
  readonly kafka?: KafkaSide;
  /** Through the system's own client: `perSecond`, `p50Ms`, `p99Ms`, `serverMicros`. */
  publish?(load: QueueLoad): Promise<Figures> | null;
  /** `setPerSecond`, `setP50Ms`, and `getPerSecond` of linearizable reads. */
  store?(inFlight: number): Promise<Figures>;
  /** `transferPerSecond`. */
  bank?(inFlight: number): Promise<Figures>;
  /** Kills leaders (-9), up to so many; for each the milliseconds without a confirmation. */
  failover?(kills: number): Promise<readonly number[]>;
}

export interface Peer {
  readonly name: string;
  /** When it confirms a write. */
  readonly confirms: string;
  /** Its version; null, after a line that says what is missing, where it cannot run here. */
  version(): string | null;
  /** The harness stops the nodes and removes their files. */
  start(harness: Harness): Promise<Nodes>;
}

/** The first version number that a program prints; null where there is no program. */
export function versionOf(program: string | null, ...args: string[]): string | null {
  if (program === null) return null;
  const { stdout } = new Deno.Command(program, { args, stderr: "null" }).outputSync();
  return /\d+\.\d+\.\d+/.exec(new TextDecoder().decode(stdout))?.[0] ?? "unknown";
}

/** Waits until something listens at each of these ports. */
export async function listening(ports: readonly number[]): Promise<void> {
  for (const port of ports) {
    await eventually(`port ${port}`, async () => {
      (await Deno.connect({ hostname: "127.0.0.1", port })).close();
      return true;
    }, 120_000);
  }
}

/**
 * Keeps one set of queues at a time, so that those of an earlier row cost a later one nothing. The
 * function that it gives resolves when there are so many.
 */
export function oneWidth(
  create: (count: number) => Promise<unknown>,
  remove: (count: number) => Promise<unknown>,
): (count: number) => Promise<void> {
  let present: number | null = null;
  return async (count) => {
    if (count === present) return;
    if (present !== null) await remove(present);
    present = count;
    await create(count);
  };
}
