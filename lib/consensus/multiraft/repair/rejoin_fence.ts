/**
 * This module keeps a re-created replica from violating Raft's safety. A replica that was removed
 * from its group, deleted, and created again under the same identity has forgotten its term, its
 * vote and the entries that it acknowledged. If a member that missed the removal contacts it, both
 * the old and the new membership could reach a majority.
 *
 * The "rejoin fence" is a committed log position at or after the removal. Only a replica whose log
 * contains that position can legitimately win an election. The re-created replica therefore ignores
 * leaders of a lower term, and votes for no candidate whose log ends before the fence. It also wins
 * no election until its own log reaches the fence, because the old membership, which it receives
 * first, may list it as a voter.
 */

import type { Input, LogId, Message } from "../../raft/types.ts";

/**
 * Whether a re-created replica whose log ends at `localLast` must ignore `message`. To the sender,
 * the message appears lost. The replica accepts vote responses as soon as its log reaches the
 * fence. It does so regardless of the voter's term, because a voter that has received nothing yet
 * responds in term 0.
 */
export function isBelowFence(rejoinFence: LogId, message: Message, localLast: LogId): boolean {
  switch (message.kind) {
    case "vote_request":
      return message.term < rejoinFence.term || isBefore(message.last, rejoinFence);
    case "vote_response":
      return isBefore(localLast, rejoinFence);
    default:
      return message.term < rejoinFence.term;
  }
}

/** Whether an input is a message that a replica with this rejoin fence must ignore. */
export function isFencedInput(
  rejoinFence: LogId | undefined,
  input: Input,
  localLast: LogId,
): boolean {
  return rejoinFence !== undefined && input.kind === "message" &&
    isBelowFence(rejoinFence, input.message, localLast);
}

function isBefore(left: LogId, right: LogId): boolean {
  return left.term < right.term || (left.term === right.term && left.index < right.index);
}
