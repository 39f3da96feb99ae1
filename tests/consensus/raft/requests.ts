/** This helper builds Raft messages for tests and collects the messages that nodes send. */

import type {
  AppendRequest,
  AppendResponse,
  Message,
  ReplicaId,
  VoteRequest,
  VoteResponse,
} from "../../../lib/consensus/raft/types.ts";
import type { Cluster } from "./harness.ts";
import { ELECTION_MS } from "./disks.ts";

const NO_ENTRY = { index: 0, term: 0 };

/** Returns an AppendEntries of term 1, which is empty by default. */
export function append(
  from: ReplicaId,
  to: ReplicaId,
  changes: Partial<AppendRequest>,
): AppendRequest {
  const defaults = { term: 1, prev: NO_ENTRY, entries: [], commit: 0, round: 1, leaseMs: 0 };
  return { kind: "append_request", from, to, ...defaults, ...changes };
}

/** Returns a RequestVote of term 1 with a log that is up to date. */
export function voteRequest(
  from: ReplicaId,
  to: ReplicaId,
  changes: Partial<VoteRequest>,
): VoteRequest {
  const defaults = { term: 1, preVote: false, last: { index: 9, term: 9 }, transfer: false };
  return { kind: "vote_request", from, to, ...defaults, ...changes };
}

/** Returns a response to AppendEntries, without a hint by default. */
export function appendResponse(
  from: ReplicaId,
  to: ReplicaId,
  changes: Pick<AppendResponse, "term" | "match"> & Partial<AppendResponse>,
): AppendResponse {
  return { kind: "append_response", from, to, round: 1, prevIndex: 0, hint: null, ...changes };
}

/** Returns a granted vote. */
export function granted(
  from: ReplicaId,
  to: ReplicaId,
  asked: Pick<VoteResponse, "term" | "preVote" | "requestTerm">,
): VoteResponse {
  return { kind: "vote_response", from, to, granted: true, remainingLeaseMs: 0, ...asked };
}

export function heartbeatResponse(
  from: ReplicaId,
  to: ReplicaId,
  term: number,
  round: number,
): Message {
  return { kind: "heartbeat_response", from, to, term, round, lastSynced: 0 };
}

/** Returns the messages of one kind from a node that are waiting in the network. */
export function sent<K extends Message["kind"]>(cluster: Cluster, kind: K, from: ReplicaId) {
  return cluster.network.filter((message): message is Extract<Message, { kind: K }> =>
    message.kind === kind && message.from === from
  );
}

/** Takes and syncs all of a node's Readys. */
export function flushNode(cluster: Cluster, id: ReplicaId): void {
  while (cluster.take(id) !== null) cluster.sync(id);
}

/** Returns a RequestVote of term 9 with an empty log. */
export function emptyLogVoteRequest(
  from: ReplicaId,
  to: ReplicaId,
  changes: Partial<VoteRequest> = {},
): VoteRequest {
  return voteRequest(from, to, { term: 9, last: NO_ENTRY, ...changes });
}

/** Syncs a node and returns its responses of one kind, which are removed from the network. */
export function takeResponses<K extends Message["kind"]>(
  cluster: Cluster,
  kind: K,
  from: ReplicaId,
) {
  flushNode(cluster, from);
  const found = sent(cluster, kind, from);
  cluster.drop((message) => message.from === from);
  return found;
}

/** Whether the receiver grants its vote to this request. */
export function grantsVote(cluster: Cluster, request: VoteRequest): boolean {
  cluster.receive(request);
  return takeResponses(cluster, "vote_response", request.to)[0].granted;
}

/** Lets the election timer of a newly started node expire. */
export function timeOut(cluster: Cluster, id: ReplicaId): void {
  cluster.step(id, { kind: "tick" });
  cluster.tickAfter(2 * ELECTION_MS, id);
}
