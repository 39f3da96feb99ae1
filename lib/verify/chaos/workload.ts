/**
 * This module defines the interface between a chaos run and the clients of the system under test.
 */

import type { Prng } from "../../base/prng.ts";
import type { HistoryRecorder } from "../../apps/history/recorder.ts";
import type { WaitMeter } from "../waits/wait_meter.ts";
import type { Fleet, Server } from "./fleet.ts";
import type { Client } from "../../client/client.ts";
import type { ClusterStatus } from "../../protocol/mod.ts";

/** The summary of a run in which all guarantees held. */
export interface RunSummary {
  /** The guarantee, such as "the money is conserved". */
  readonly claim: string;
  /** The amount of work that was done under the faults, such as "12,034 transfers". */
  readonly work: string;
  /** One line for each check other than the linearizability check. */
  readonly lines: readonly string[];
}

/** What faults can do with a cluster of managers and brokers. */
export interface ClusterControl {
  /** The number of replicas that the cluster has between faults. */
  readonly replicas: number;
  /** Returns a client that the caller must close. */
  newClient(): Client;
  status(): Promise<ClusterStatus>;
  /** Resolves when the managers have stored the number. */
  setReplicas(count: number): Promise<void>;
  /** Creates a topic, and resolves when it has acknowledged a message. */
  writeToNewTopic(): Promise<void>;
}

export interface ClusterFaultContext {
  readonly fleet: Fleet;
  readonly cluster: ClusterControl;
  readonly random: Prng;
  readonly victim: Server;
  readonly waits: WaitMeter;
}

export interface Workload {
  /** It is absent if the servers are one Raft group. */
  readonly cluster?: ClusterControl;
  /** Returns the name of the leader of each Raft group. Groups without a leader are omitted. */
  leaders(): Promise<ReadonlyMap<string, string>>;
  /** Waits until every server has complete replicas and is a voter again. */
  waitUntilHealthy(): Promise<void>;
  /** Throws the first error that a client has encountered, if any. */
  check(): void;
  /**
   * Runs after the last fault. It stops the clients, waits for all servers to catch up, and reads
   * all data once more. Throws if the state is wrong.
   */
  finish(): Promise<RunSummary>;
  /** Closes all connections. */
  close(): void;
}

export interface RunContext {
  readonly fleet: Fleet;
  readonly random: Prng;
  readonly nodes: number;
  readonly replicas: number;
  readonly history: HistoryRecorder;
}

/** A set of clients that run until they are stopped. The first error of any client is kept. */
export class Workers {
  private readonly running: Promise<void>[] = [];
  private failure: unknown = null;
  private stopping = false;

  /** Starts a client that repeats `step` until the clients are stopped. */
  start(step: () => Promise<void>): void {
    this.running.push(this.work(step));
  }

  check(): void {
    if (this.failure !== null) throw this.failure;
  }

  async stop(): Promise<void> {
    this.stopping = true;
    await Promise.all(this.running);
    this.check();
  }

  private async work(step: () => Promise<void>): Promise<void> {
    try {
      while (!this.stopping) await step();
    } catch (thrown) {
      this.failure ??= thrown;
    }
  }
}
