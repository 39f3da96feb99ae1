/**
 * This module defines the interface between a simulated cluster and the system that runs on it. A
 * system provides a state machine for each replica, a request handler on each node, clients, and
 * reference models that check the responses that the clients receive.
 */

import type { Clock } from "../../../base/time/clock.ts";
import type { Packable } from "../../../base/encoding/msgpack.ts";
import type { Prng } from "../../../base/prng.ts";
import type { Caller } from "../../../consensus/net/rpc_client.ts";
import type { Index } from "../../../consensus/raft/types.ts";
import type { Replica } from "../../../consensus/multiraft/replica.ts";
import type { StateMachine } from "../../../consensus/multiraft/state_machine.ts";
import type { SimProcess } from "../process.ts";

/** The resources that a process provides to one replica of a system. */
export interface ReplicaEnvironment {
  readonly replica: Replica;
  /** Whether this process serves reads under leases. */
  readonly leases: boolean;
  readonly clock: Clock;
  /** A random generator for this replica only. */
  readonly random: Prng;
  /** Sends calls to the same group on other nodes. */
  readonly caller: Caller;
  /** Ends the process because its replica cannot continue. */
  readonly fail: (error: unknown) => void;
}

/** Handles a request from a client or another node. Rejects with a `TrilogError`. */
export type RequestHandler = (method: string, params: Packable) => Promise<Packable>;

/** One replica of a system, which lives as long as its process. */
export interface SystemReplica {
  readonly machine: StateMachine;
  /**
   * Called when a fault has made the state machine diverge, so that its responses no longer
   * represent the group.
   */
  markDiverged?(): void;
  /** Called when the replica is open, and returns its request handler. */
  serve(environment: ReplicaEnvironment): RequestHandler;
  /**
   * Checks that the data which this replica serves agrees with the log. Throws `BrokenInvariant` if
   * it does not, or `corrupt` if the disk is corrupt.
   */
  audit(): void;
}

/** The clients' view of the cluster, together with facts that only the simulation has. */
export interface ClusterAccess {
  /** The addresses of all nodes. */
  readonly addresses: readonly string[];
  /** The names of all groups. */
  readonly groupNames: readonly string[];
  /** The maximum time that a client waits for one response. */
  readonly callMs: number;
  /**
   * Calls a method, which is named `GROUP/METHOD`. Rejects with a `TrilogError` whose code
   * indicates whether the call may have taken effect.
   */
  call(client: SimProcess, address: string, method: string, params: Packable): Promise<Packable>;
  /** Returns the highest index of a group that any replica has applied. */
  highestApplied(group: number): Index;
}

export interface SimClient {
  /** Whether an operation is in flight. */
  readonly busy: boolean;
  start(): void;
  /** Stops starting new operations. */
  stop(): void;
  /** Resolves when a group has accepted one more write and a read has returned it. */
  verifyProgress(group: number): Promise<void>;
}

/**
 * The counts of the clients' operations, and of other events that must occur for a run to be
 * meaningful.
 */
export interface Operations {
  readonly acknowledged: number;
  readonly reads: number;
  readonly [other: string]: number;
}

/** The part of a system that runs on the nodes of a cluster. */
export interface HostedSystem {
  readonly compaction: "previous" | "manual";
  /** Creates a replica of a group. */
  open(group: number): SystemReplica;
  /** Creates an empty state machine that belongs to no replica. */
  newEmptyMachine(): StateMachine;
  /** Returns bytes that are equal for equal states, if snapshots need not be. */
  canonicalStateOf?(machine: StateMachine): Uint8Array;
}

/** A system together with its clients and reference models. */
export interface System extends HostedSystem {
  newClient(process: SimProcess, random: Prng, cluster: ClusterAccess): SimClient;
  /**
   * Checks every response that the clients of one group received. Throws `BrokenInvariant` for a
   * violation.
   */
  audit(group: number): void;
  readonly operations: Operations;
}
