/**
 * This module defines the context that a node shares with its services, and how they find the
 * leader and forward requests to it.
 */

import type { Clock } from "../../base/time/clock.ts";
import { type ErrorCode, sentenceOf, toTrilogError, TrilogError } from "../../base/errors.ts";
import type { Logger } from "../../base/logging/logger.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import type { Replica } from "../multiraft/replica.ts";
import type { Caller } from "../net/rpc_client.ts";
import type { ReplicaId } from "../raft/types.ts";

export interface NodeContext {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly caller: Caller;
  /** Returns the local replica, or null if the node has not joined a cluster yet. */
  readonly replica: () => Replica | null;
  /** Returns the address at which to dial a member. */
  readonly addressOf: (id: ReplicaId) => string | undefined;
  /** Once this is true, the timers of `clock` expire at once, so no call may wait or retry. */
  readonly hasStopped?: () => boolean;
}

export function stoppedError(): TrilogError {
  return new TrilogError("shutting_down", "Cannot use the node: it has stopped", {
    retryable: false,
  });
}

/** Returns the local replica if it is the leader, and otherwise the leader's address. */
export function findLeader(
  context: NodeContext,
  unavailable: (state: string) => TrilogError,
): Replica | string {
  if (context.hasStopped?.()) throw stoppedError();
  const replica = context.replica();
  if (replica === null) throw unavailable("this node has not joined a cluster yet");
  if (replica.isLeader) return replica;
  const { leader } = replica.raft;
  const address = leader === null ? undefined : context.addressOf(leader);
  if (address === undefined) throw unavailable("no leader is known");
  return address;
}

/** The codes with which a leader refuses the connection of a node, whatever its request is. */
const NODE_REFUSALS: readonly ErrorCode[] = ["superseded", "rolled_back"];

/**
 * Forwards a request to the leader. If the leader refuses this node, for example because it has just
 * been removed, the error is retryable, because the client can still succeed through another node.
 */
export async function forwardToLeader(
  { caller }: Pick<NodeContext, "caller">,
  ...request: Parameters<Caller["call"]>
): Promise<Packable> {
  try {
    return await caller.call(...request);
  } catch (thrown) {
    const error = toTrilogError(thrown);
    if (!NODE_REFUSALS.includes(error.code)) throw thrown;
    throw new TrilogError("unavailable", sentenceOf(error), { cause: thrown });
  }
}
