/** What a replica needs of the host it lives in. */

import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import type { Packable } from "../../base/msgpack.ts";
import type { Random } from "../../base/prng.ts";
import type { Raft } from "../raft/raft.ts";
import type { Input, Membership, Message, NodeInfo, ReplicaId } from "../raft/types.ts";
import type { Lateness } from "./lateness.ts";
import type { SteadyTime } from "./stamps.ts";
import type { StateMachine } from "./state_machine.ts";

/** The part of a replica that its helpers see. */
export interface GroupMember {
  readonly group: string;
  readonly raft: Raft;
  readonly machine: StateMachine;
}

/** `Hosted`: the replicas of the host. */
export interface ReplicaContext<Hosted> {
  readonly self: ReplicaId;
  readonly clock: Clock;
  /** What stamps are made from. */
  readonly time: SteadyTime;
  readonly random: Random;
  readonly logger: Logger;
  /** Sends a message of this group's core. */
  sendMessage(group: string, message: Message): void;
  /** Sends a frame of this group that is none of its core's. */
  sendFrame(to: ReplicaId, group: string, body: Packable): void;
  /** Asks for a turn. */
  markDirty(replica: Hosted): void;
  /** The replica has something to make durable. */
  markUnsynced(replica: Hosted): void;
  /** How much this process was kept from running. */
  readonly lateness: Pick<Lateness, "lostMs" | "patienceMs" | "crowdMs">;
  /** A replica must not go on being quiescent, because of an input or for another reason. */
  wake(replica: Hosted, input?: Input): void;
  /** Whether a member is quiescent under the leader here, as far as is known. */
  restsWith(replica: Hosted, member: ReplicaId): boolean;
  startSnapshotTransfer(replica: Hosted, to: ReplicaId): void;
  /** A membership is in force, committed or not: its members must be reachable. */
  membershipChanged(membership: Membership): void;
  membershipCommitted(replica: Hosted, membership: Membership, previous: Membership): void;
  /**
   * Call it before anything of that level is stored: from then on older builds refuse the directory.
   * Throws `disk_full`.
   */
  reachLevel(level: number): void;
  /** What a group is to have when its leader here is written to. */
  wantedLevel(group: string): number;
  /** Where a member is dialled from here. */
  addressOf(id: ReplicaId, node: NodeInfo): string;
  /** Milliseconds since a member's process was last heard, or since this one started. */
  silentMs(id: ReplicaId): number;
  /** This replica's files have rotted beyond repair, or something worse happened. */
  failed(replica: Hosted, error: unknown): void;
  /** Something happened after which this process must not go on. */
  fatal(error: unknown): void;
}
