/** This module defines the options of `startNode`, and the node that it returns. */

import type { CommandOf, Machine, ResultOf } from "./machine.ts";

/** The options of `startNode`. */
export interface NodeOptions<M extends Machine> {
  /** This member's name, which is one of `peers`. */
  readonly name: string;
  /** The `host:port` of every member by its name. A new cluster needs the same list on all. */
  readonly peers: Readonly<Record<string, string>>;
  /** The folder for this member's log and snapshots. It is created if it is missing. */
  readonly directory: string;
  /** The secret that all members share. A missing one is refused. */
  readonly token: string | undefined;
  /** Returns a new, empty machine at every call. */
  readonly machine: () => M;
  /**
   * Whether a member with an empty directory may start a new cluster. With `false`, it only joins an
   * existing one. By default, it starts one together with all its `peers`, if none of them belongs to a
   * cluster. A member whose `peers` name only itself then first waits 1.5 seconds for a recall by other
   * members, which `true` skips, and its cluster cannot grow.
   */
  readonly bootstrap?: boolean | undefined;
  /** The `host:port` to bind. The default is this member's address in `peers`. */
  readonly listen?: string | undefined;
  /** Encrypts the connections. All members need it, or none. */
  readonly tls?: TlsOptions | undefined;
  /** How long the leader may be silent before an election. The default is 1,000. */
  readonly electionTimeoutMs?: number | undefined;
  /**
   * Receives one line for each event, such as an election. By default, only warnings and errors are
   * logged, to stderr.
   */
  readonly log?: ((line: string) => void) | undefined;
  /**
   * Is called shortly after this node has learnt of another leader, but not before `startNode` has
   * resolved. When the node stops or fails, its last call has a `leader` of null. It is a hint, and not
   * a lock.
   */
  readonly onLeader?: ((change: LeaderChange) => void) | undefined;
}

/** The options of `restoreBackup`. */
export interface RestoreOptions {
  /** The name of the new cluster's first member. It need not be that of an old member. */
  readonly name: string;
  /** That member's `host:port`. */
  readonly address: string;
  /** That member's folder, which must be empty or missing. */
  readonly directory: string;
  /** The backup is first loaded into such a machine, and is refused if that fails. */
  readonly machine: () => Machine;
}

/** The contents of PEM files. */
export interface TlsOptions {
  /** The authority that has signed the certificates of all members. */
  readonly ca: string | Uint8Array;
  /** This member's certificate, which names its host in `peers`. */
  readonly cert: string | Uint8Array;
  /** The certificate's private key. */
  readonly key: string | Uint8Array;
}

/** The argument of `onLeader`. */
export interface LeaderChange {
  /** The leader's name, or null while none is known. */
  readonly leader: string | null;
  /** Raft's current term. */
  readonly term: number;
}

/** The options of every call that needs other members. */
export interface CallOptions {
  /** How long the call may take, including its retries. The default is 10,000. */
  readonly timeoutMs?: number | undefined;
}

/** The options of `propose`. */
export interface ProposeOptions extends CallOptions {
  /**
   * Makes a repetition, on any member, return the first result without a second effect. The last 65,536
   * ids are remembered.
   */
  readonly id?: string | undefined;
}

/** The options of `read`. */
export interface ReadOptions extends CallOptions {
  /** Reads this member's state without asking the leader, so that it may lack recent commands. */
  readonly stale?: boolean | undefined;
}

/** A member, as one node sees it. */
export interface MemberStatus {
  /** Its name in `peers`. */
  readonly name: string;
  /** Its `host:port`. */
  readonly address: string;
  /** A learner receives the log, and becomes a voter when it has caught up. */
  readonly role: "voter" | "learner";
  /** The number of log entries that it lacks. Only the leader knows that. */
  readonly lag: number | null;
  /**
   * Whether this node and the member are connected in both directions. A member that has gone silent
   * is noticed within about four seconds. `status` always sets it.
   */
  readonly isReachable?: boolean;
}

/** What a node knows without asking the others. */
export interface NodeStatus extends LeaderChange {
  /** This member's name. */
  readonly name: string;
  /** It is `joining` until the node belongs to a cluster. */
  readonly role: "joining" | "learner" | "follower" | "candidate" | "leader";
  /**
   * It is false once the node has begun to stop or has failed. The node then has no leader, and
   * reaches no member. `status` always sets it.
   */
  readonly isRunning?: boolean;
  /** The number of commands that this member has applied. */
  readonly sequence: number;
  /** The cluster's version as of those commands. */
  readonly version: number;
  /**
   * The feature level of trilog itself as of those commands, or null while the node is joining.
   * `upgrade` raises it. `status` always sets it.
   */
  readonly featureLevel?: number | null;
  /** All members, sorted by name. */
  readonly members: readonly MemberStatus[];
}

/**
 * A running member. Its calls reject with a `TrilogError`, except that `read` passes on what its function
 * throws. Once the node has stopped, they reject with a `shutting_down` that is not `retryable`.
 */
export interface RaftNode<M extends Machine> {
  /**
   * Resolves after `stop`, and rejects when a fatal error has stopped the node. Like any rejection, that
   * ends the process unless you handle it.
   */
  readonly closed: Promise<void>;
  /**
   * Replicates a command of up to 1 MiB, and resolves with its result once a majority has synced it. One
   * call takes effect at most once. After `outcome_unknown`, repeat it with the same `id`.
   */
  propose(command: CommandOf<M>, options?: ProposeOptions): Promise<ResultOf<M>>;
  /**
   * Calls `look` when the machine has every command that was acknowledged before this call, and resolves
   * with a copy of its value. `look` must be synchronous, and must change nothing. If it throws, the
   * call rejects with that exception.
   */
  read<Value>(look: (machine: M) => Value, options?: ReadOptions): Promise<Value>;
  /**
   * Raises the cluster to the machine's `version`, and resolves with that. Every member must be running
   * code that knows it. It also raises trilog's feature level if all members support a higher one, and
   * otherwise logs a warning. Older releases, of the machine or of trilog, may not start afterwards.
   */
  upgrade(options?: CallOptions): Promise<number>;
  /**
   * Admits a node, and waits until it is a `voter`. At the timeout, it resolves with `invited` if the
   * node has not joined, or with `learner`. The node's own log then has the reason. It rejects with
   * `unsupported_version` if the node's machine does not know the cluster's version, and with
   * `invalid_argument` if this member has no option `bootstrap` and its `peers` list only itself.
   */
  addMember(
    name: string,
    address: string,
    options?: CallOptions,
  ): Promise<"invited" | "learner" | "voter">;
  /** Removes a member. If that is running, it stops with the error `superseded`. */
  removeMember(name: string, options?: CallOptions): Promise<void>;
  /**
   * Makes a voter the leader, and resolves when it leads. It rejects with `invalid_argument` for a
   * learner or an unknown name, and with `unavailable` if the leader cannot reach the member. A later
   * election may choose another leader.
   */
  transferLeadership(name: string, options?: CallOptions): Promise<void>;
  /**
   * Resolves when this member has stored a snapshot with every command that was acknowledged before this
   * call. By default it waits ten seconds for a leader, and ten minutes in all.
   */
  snapshot(options?: CallOptions): Promise<void>;
  /**
   * Takes such a snapshot, and copies it to a file for `restoreBackup`. An existing file is replaced only
   * by a complete and synced one. `timeoutMs` does not limit the copying.
   */
  backup(file: string, options?: CallOptions): Promise<void>;
  /** Returns this node's view of the cluster. */
  status(): NodeStatus;
  /** Returns this node's metrics in the text format of Prometheus. */
  metrics(): string;
  /** Transfers the leadership, takes a snapshot, and releases the port and the directory. */
  stop(): Promise<void>;
}
