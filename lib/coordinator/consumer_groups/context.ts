/** The group coordinators need the following from the leader of their coordinator partition. */

import type { Clock } from "../../base/time/clock.ts";
import type { Logger } from "../../base/logging/logger.ts";
import type { LogMs } from "../../base/time/time_kinds.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import type { GroupCommand, GroupsView } from "../../manager/metadata/groups/group_state.ts";
import type { AllowedCallers } from "../../protocol/calls.ts";
import { deleteGroupMethod, reserveGenerationMethod } from "../../protocol/groups/groups.ts";
import type { Consistency } from "../../protocol/metadata.ts";
import type { Method } from "../../protocol/method.ts";

/**
 * The leadership under which a coordinator changes groups. It ends when another server becomes the
 * leader.
 */
export interface GroupLeadership {
  /** The Raft term of the leadership, or null while this server is not the leader. */
  readonly term: number | null;
  /** Calls `listener` when the leadership begins or ends. */
  onChange(listener: () => void): void;
  /** Throws a retryable error if this server is not the leader. */
  require(action: string): void;
  /**
   * Replicates a command and returns its result. Rejects if the state machine refuses the command.
   */
  run<Fields, Reply>(
    command: GroupCommand<Fields, Reply>,
    fields: Fields,
    requestId?: string,
    call?: Call,
  ): Promise<Reply>;
  /** Resolves when the local state includes every change that was acknowledged before the call. */
  barrier(call?: Call, consistency?: Consistency): Promise<void>;
  /** Resolves when the local list of users is current enough to check the caller's permissions. */
  awaitCurrentUsers(call: Call): Promise<void>;
  /** Returns the timestamp that a log entry would get now. */
  logTimeMs(): LogMs;
  /** Returns the time at which the entry with this timestamp was really written. */
  corrected(timestampMs: LogMs): LogMs;
}

/**
 * The methods that are recorded in the managers' audit log. Clients must send them to the managers,
 * which forward them to the coordinator.
 */
export const AUDITED_METHODS: ReadonlySet<string> = new Set([
  deleteGroupMethod.name,
  reserveGenerationMethod.name,
]);

/** Registers the handler of a method; see `serve` in `../../protocol/calls.ts`. */
export type ServeGroups = <Request, Reply>(
  method: Method<Request, Reply>,
  run: (request: Request, call: Call) => Promise<Reply>,
  reach?: AllowedCallers,
) => void;

export interface GroupContext {
  readonly machine: {
    /**
     * The current state. Do not keep a reference to this object, because restoring a snapshot
     * replaces the object.
     */
    readonly state: GroupsView;
    /** Calls `listener` whenever a consumer group has changed. */
    onGroups(listener: () => void): void;
  };
  /** The size of the members of all groups of one protocol. The default is the real limit. */
  readonly groupsBytes?: number;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly leadership: GroupLeadership;
  readonly serve: ServeGroups;
  /** Returns whether a work group has this name, so that no consumer group can be given it. */
  readonly isWorkGroup: (group: string) => boolean;
  /** Returns whether heartbeats can reach this server. No session expires while they cannot. */
  readonly canReceiveHeartbeats: () => boolean;
  /**
   * Resolves when the state has an up-to-date list of partitions for each of the given topics.
   * Topics that do not exist are ignored.
   */
  readonly refreshTopics: (topics: readonly string[]) => Promise<void>;
}

/**
 * Returns how long a long poll may wait, leaving time for the response to arrive before the
 * deadline.
 */
export function maxLongPollMs({ deadlineMs }: Pick<Call, "deadlineMs">): number {
  return Math.max(deadlineMs / 2, deadlineMs - 2_000);
}
