/**
 * This module implements linearizable reads that write nothing to the log (ReadIndex, thesis 6.4).
 * A leader records its commit index when a read arrives, and waits for a quorum to respond to a
 * round that was sent afterwards. A follower requests such an index from its leader. A leader with
 * a valid lease responds at once.
 */

import type { Core, Leadership } from "./core.ts";
import { leaseValid } from "./lease.ts";
import { quorumValue } from "./quorum.ts";
import type { ForwardedBatch } from "./read_queue.ts";
import type { Index, Message, ReplicaId } from "./types.ts";

/** Handles a local read. */
export function read(core: Core, requestId: number): void {
  if (core.leadership !== null) register(core, core.leadership, null, requestId);
  else if (core.leader === null) core.reject(requestId, "not_leader");
  else core.reads.unforwarded.push(requestId);
}

/** Handles a follower's request for a read index. */
export function onReadIndexRequest(core: Core, from: ReplicaId, context: number): void {
  if (core.leadership !== null) register(core, core.leadership, from, context);
  else core.respondToRead(from, context, null);
}

function register(
  core: Core,
  leadership: Leadership,
  from: ReplicaId | null,
  requestId: number,
): void {
  const { reads, log } = core;
  if (log.commit < leadership.noop) {
    reads.early.push({ from, number: requestId });
  } else if (leaseValid(core, core.nowMs)) {
    core.respondToRead(from, requestId, log.commit);
  } else {
    reads.waiting.push({
      from,
      number: requestId,
      index: log.commit,
      round: leadership.rounds.latest + 1,
    });
  }
}

/** Registers the reads that arrived before the leader's no-op was committed. */
export function releaseEarlyReads(core: Core, leadership: Leadership): void {
  for (const { from, number: requestId } of core.reads.early.splice(0)) {
    register(core, leadership, from, requestId);
  }
}

/** Whether a read is waiting for a round that has not been sent yet. */
export function needsRound(core: Core, { rounds }: Leadership): boolean {
  const { waiting } = core.reads;
  return waiting.length > 0 && waiting[waiting.length - 1].round > rounds.latest;
}

/** Answers the reads whose rounds a quorum has confirmed. */
export function confirmReads(core: Core): void {
  const { waiting } = core.reads;
  if (waiting.length === 0) return;
  const round = quorumValue(core.membership, core.roundOf);
  let count = 0;
  while (count < waiting.length && waiting[count].round <= round) count += 1;
  if (count === 0) return;
  for (const { from, number: requestId, index } of waiting.splice(0, count)) {
    core.respondToRead(from, requestId, index);
  }
}

/** On a follower, requests one read index for all reads since the last Ready. */
export function forwardReads(core: Core): void {
  const { reads } = core;
  if (reads.unforwarded.length === 0) return;
  const batch: ForwardedBatch = {
    context: reads.takeContext(),
    requestIds: reads.unforwarded.splice(0),
    deadlineMs: core.nowMs + core.options.electionTimeoutMs,
    retryAtMs: core.nowMs + core.options.heartbeatMs,
  };
  reads.forwarded.push(batch);
  core.send(readIndexRequest(core, batch));
}

function readIndexRequest(core: Core, batch: ForwardedBatch): Message {
  return {
    kind: "read_index_request",
    from: core.id,
    to: core.leader!,
    term: core.term,
    context: batch.context,
  };
}

/**
 * On a follower, handles the leader's response. A response with an unknown context is a duplicate
 * or too late.
 */
export function onReadIndexResponse(core: Core, context: number, index: Index | null): void {
  const at = core.reads.forwarded.findIndex((batch) => batch.context === context);
  if (at < 0) return;
  const [batch] = core.reads.forwarded.splice(at, 1);
  for (const requestId of batch.requestIds) core.respondToRead(null, requestId, index);
}

/** On a follower, retries unanswered requests and fails those that have timed out. */
export function tickReads(core: Core): void {
  const { forwarded } = core.reads;
  if (forwarded.length === 0) return;
  while (forwarded.length > 0 && forwarded[0].deadlineMs <= core.nowMs) {
    for (const requestId of forwarded.shift()!.requestIds) {
      core.reject(requestId, "leadership_lost");
    }
  }
  for (const batch of forwarded) {
    if (batch.retryAtMs > core.nowMs) continue;
    batch.retryAtMs = core.nowMs + core.options.heartbeatMs;
    core.send(readIndexRequest(core, batch));
  }
}
