/**
 * This module connects the host of a server process to the oracles, which check the invariants of
 * the Raft groups. The oracle of each Raft group observes the input and output of every replica's
 * Raft core, the commands that its state machine applies, and the votes and acknowledgements that
 * leave the process.
 */

import { TrilogError } from "../../../base/errors.ts";
import type { Packable } from "../../../base/encoding/msgpack.ts";
import type { ReplicaId } from "../../../consensus/raft/types.ts";
import { Host, type HostOptions } from "../../../consensus/multiraft/host.ts";
import type { Replica } from "../../../consensus/multiraft/replica.ts";
import type { ReplicaOptions } from "../../../consensus/multiraft/replica_types.ts";
import type { SimClock } from "../clock.ts";
import { GroupOracle } from "../groups/oracle.ts";
import { watchedTransport } from "../network/watched_transport.ts";

/** The oracles of all groups that were ever opened. */
export class Oracles {
  private readonly groups = new Map<string, GroupOracle>();
  private readonly changedReplicas = new WeakSet<Replica>();

  of(group: string): GroupOracle {
    const known = this.groups.get(group);
    if (known !== undefined) return known;
    const oracle = new GroupOracle(group, this.changedReplicas);
    this.groups.set(group, oracle);
    return oracle;
  }

  /** Returns whether a replica has changed since its oracle last checked it. */
  hasChanged(replica: Replica): boolean {
    return this.changedReplicas.has(replica);
  }

  /** The names of the groups, sorted. */
  get names(): string[] {
    return [...this.groups.keys()].sort();
  }

  /** Forgets all groups, because a new cluster uses their names again. */
  clear(): void {
    this.throwIfBroken();
    this.groups.clear();
  }

  throwIfBroken(): void {
    for (const oracle of this.groups.values()) oracle.throwIfBroken();
  }
}

/** The parts of its machine that a watched host uses. */
export interface HostWatch {
  readonly oracles: Oracles;
  readonly clock: SimClock;
  /** Called when a vote or an acknowledgement leaves the process. */
  onPromiseSent(): void;
  /** Called when a frame leaves the process. */
  onSend(to: ReplicaId, group: string, body: Packable): void;
  /** Returns whether a fault may have corrupted the files of a group on the machine's disk. */
  mayBeCorrupt(group: string): boolean;
  /** For each opened group, the number of times that its replica started empty. */
  readonly incarnations: Map<string, number>;
}

export class WatchedHost extends Host {
  constructor(options: HostOptions, private readonly watch: HostWatch) {
    const onPromiseSent = (group: string) => {
      watch.onPromiseSent();
      return watch.oracles.of(group);
    };
    const transport = watchedTransport(options.transport, onPromiseSent, watch.onSend);
    super({ ...options, transport });
  }

  override open(options: ReplicaOptions): Replica {
    const { group, store, rejoinFence } = options;
    const oracle = this.watch.oracles.of(group);
    const { hardState, last } = store.recovered;
    const isEmpty = hardState.term === 0 && last.index === 0;
    const { incarnations } = this.watch;
    incarnations.set(group, (incarnations.get(group) ?? 0) + (isEmpty ? 1 : 0));
    if (isEmpty && rejoinFence !== undefined) oracle.recordRecreated(this.self);
    const lostState = oracle.lostStateOf(this.self, hardState, last);
    if (lostState !== null) {
      // Corruption of the last record before a shutdown is indistinguishable from a write that was
      // never synced. The loss of the whole log, however, can be recognised.
      if (!isEmpty && this.watch.mayBeCorrupt(group)) {
        throw new TrilogError("corrupt", lostState.message);
      }
      oracle.recordViolation(lostState.message, lostState);
    }
    // A refused log is not recorded, because a sole voter opens it again at its next start.
    oracle.recordReopened(this.self, hardState, last);
    const machine = oracle.instrumentStateMachine(this.self, options.machine);
    const replica = super.open({ ...options, machine });
    oracle.instrumentReplica(replica, this.watch.clock);
    return replica;
  }
}
