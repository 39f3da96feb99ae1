/**
 * This module defines the context that the group, work group and transaction coordinators of one
 * coordinator partition share while this broker leads that partition in one term.
 */

import type { Clock } from "../base/time/clock.ts";
import { toTrilogError, TrilogError } from "../base/errors.ts";
import type { Logger } from "../base/logging/logger.ts";
import type { Packable } from "../base/encoding/msgpack.ts";
import type { ClusterTime } from "../consensus/multiraft/time/cluster_time.ts";
import { type CoordinatorCommand, encodeCommand } from "./commands.ts";
import type { GroupMachine } from "./machine.ts";
import type { Marks } from "../base/marks.ts";
import type { LogMs, MonotonicMs } from "../base/time/time_kinds.ts";
import type { LeaderLimits } from "../base/server_limits.ts";
import { type Text } from "../base/text/sentence.ts";

/** No field is optional, so that the compiler notices if a collaborator does not receive one. */
export interface CoordinatorLeadership {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly marks: Marks | undefined;
  /** Lets a simulation check how long each request has waited for a backup. */
  readonly afterBackupDelay: ((delayMs: number) => void) | undefined;
  readonly machine: GroupMachine;
  /** The limits as the memory of the replicas has lowered them. The default is the machine's. */
  readonly leaderLimits: LeaderLimits | undefined;
  /** The number of the coordinator partition. */
  readonly coordinatorPartition: number;
  readonly term: number;
  /** Returns the feature level at which a command would be written now. */
  readonly level: () => number;
  /** Returns whether this leadership has ended. */
  readonly isOver: () => boolean;
  /** Returns the log append time that an entry would get now. */
  readonly logTimeMs: () => LogMs;
  /** The time with which dates are compared. */
  readonly time: ClusterTime;
  /** Replicates a command and returns the state machine's response. */
  readonly propose: (command: Uint8Array) => Promise<{ response: Packable }>;
}

/** Returns the time on this leader's clock at which an entry was written, and never a future one. */
export function monotonicTimeOf(
  { clock, logTimeMs }: Pick<CoordinatorLeadership, "clock" | "logTimeMs">,
  timeMs: LogMs,
): MonotonicMs {
  return clock.monotonicMs() - Math.max(0, logTimeMs() - timeMs);
}

export function leaderLimitsOf(
  { leaderLimits, machine }: Pick<CoordinatorLeadership, "leaderLimits" | "machine">,
): LeaderLimits {
  return leaderLimits ?? machine.limits;
}

/**
 * Replicates a command and returns the state machine's response. Throws `not_leader` with the
 * message `deposedMessage` if the term has changed.
 */
export async function replicate(
  { propose, term }: Pick<CoordinatorLeadership, "propose" | "term">,
  command: CoordinatorCommand,
  deposedMessage: Text,
): Promise<Packable> {
  const { response } = await propose(encodeCommand(command, term));
  if (response === false) throw new TrilogError("not_leader", deposedMessage);
  return response;
}

/** Returns whether a request failed because its topic was deleted. */
export function isTopicDeletedError(thrown: unknown): boolean {
  const { code } = toTrilogError(thrown);
  return code === "no_such_topic" || code === "no_such_partition" || code === "topic_replaced";
}
