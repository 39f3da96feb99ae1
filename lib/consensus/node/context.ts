/** What the services of a node have of it, and how they find the leader. */

import type { Clock } from "../../base/clock.ts";
import type { TrilogError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import type { Replica } from "../multiraft/replica.ts";
import type { Caller } from "../net/rpc_client.ts";
import type { ReplicaId } from "../raft/types.ts";

export interface NodeContext {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly caller: Caller;
  /** The group's replica here; null while the node has not joined a cluster yet. */
  readonly replica: () => Replica | null;
  /** Address to dial for a member of the group. */
  readonly addressOf: (id: ReplicaId) => string | undefined;
}

/** The replica here if it leads, else the address of the one that does. */
export function findLeader(
  context: NodeContext,
  unavailable: (state: string) => TrilogError,
): Replica | string {
  const replica = context.replica();
  if (replica === null) throw unavailable("this node has not joined a cluster yet");
  if (replica.isLeader) return replica;
  const { leader } = replica.raft;
  const address = leader === null ? undefined : context.addressOf(leader);
  if (address === undefined) throw unavailable("no leader is known");
  return address;
}
