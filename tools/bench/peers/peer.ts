/**
 * This module defines a peer, which is a system under measurement that runs as three nodes on the
 * loopback interface.
 */

import { eventually, type Harness } from "../../harness/harness.ts";

/** Another system is killed at most this often, because a kill and a restart take up to half a minute. */
export const MAX_PEER_KILLS = 3;

/** The results of one measurement, by name. Times are in milliseconds. */
export type Figures = Readonly<Record<string, number>>;

/** A load on queues whose messages have three replicas and are acknowledged. */
export interface QueueLoad {
  readonly queues: number;
  /** The message size in bytes. */
  readonly size: number;
  readonly inFlight: number;
  /** The number of messages that trilog is sent. By default they take about 1.5 seconds. */
  readonly messages?: number;
  /** Lets the producer choose the partitions, which otherwise get one message each in turn. */
  readonly isKeyless?: boolean;
}

/** The interface of a system that speaks Kafka's protocol. */
export interface KafkaEndpoint {
  readonly bootstrap: string;
  /**
   * Returns the name of a topic with this many partitions. The topic exists until another is
   * requested.
   */
  topic(partitions: number): Promise<string>;
}

/** Three running nodes. Methods for features that the system lacks are absent. */
export interface Nodes {
  pids(): readonly number[];
  /** The address of the first node, for loads that this interface does not cover. */
  readonly address?: string;
  readonly kafka?: KafkaEndpoint;
  /** The addresses of the minimal replicators, separated by commas. */
  readonly replicators?: string;
  /**
   * The length of the warm-up before the steady loads, if the system needs a long one. Such a system
   * keeps running from one part to the next.
   */
  readonly warmUpMs?: number;
  /** Publishes with the native client. Returns `perSecond`, `p50Ms`, `p99Ms` and `serverMicros`. */
  publish?(load: QueueLoad): Promise<Figures> | null;
  /** Returns `setPerSecond`, `setP50Ms` and, for linearizable reads, `getPerSecond`. */
  store?(inFlight: number): Promise<Figures>;
  /** Returns `transferPerSecond`. */
  bank?(inFlight: number): Promise<Figures>;
  /**
   * Kills up to `kills` leaders with SIGKILL. Returns the milliseconds without an acknowledgement
   * after each kill.
   */
  failover?(kills: number): Promise<readonly number[]>;
}

export interface Peer {
  readonly name: string;
  /** A description of when the system acknowledges a write. */
  readonly confirms: string;
  /** Whether this is another form of trilog, against which no ratio is computed. */
  readonly isOurs?: true;
  /** The build of trilog that the system's harness runs. */
  readonly binary?: string;
  /**
   * Returns the installed version. If the system cannot run here, prints the reason and returns
   * null.
   */
  version(): string | null;
  /** Starts the nodes. The harness stops them and removes their files. */
  start(harness: Harness): Promise<Nodes>;
}

/** Returns the first version number that a program prints, or null if the program is missing. */
export function versionOf(program: string | null, ...args: string[]): string | null {
  if (program === null) return null;
  const { stdout } = new Deno.Command(program, { args, stderr: "null" }).outputSync();
  return /\d+\.\d+\.\d+/.exec(new TextDecoder().decode(stdout))?.[0] ?? "unknown";
}

/** Waits until each of these ports accepts connections. */
export async function waitForPorts(ports: readonly number[]): Promise<void> {
  for (const port of ports) {
    await eventually(`port ${port}`, async () => {
      (await Deno.connect({ hostname: "127.0.0.1", port })).close();
      return true;
    }, 120_000);
  }
}

/**
 * Returns a function that creates a given number of queues after it has removed the previous set.
 * This prevents the queues of one measurement from slowing down the next.
 */
export function queueSetResizer(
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
