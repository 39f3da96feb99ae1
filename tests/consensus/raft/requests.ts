/** Messages that tests make up, and what nodes have to say. */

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

/** AppendEntries of term 1, empty by default. */
export function append(
  from: ReplicaId,
  to: ReplicaId,
  changes: Partial<AppendRequest>,
): AppendRequest {
  const usual = { term: 1, prev: NO_ENTRY, entries: [], commit: 0, round: 1, leaseMs: 0 };
  return { kind: "append_request", from, to, ...usual, ...changes };
}

/** RequestVote of term 1 with a log as good as any. */
export function ask(from: ReplicaId, to: ReplicaId, changes: Partial<VoteRequest>): VoteRequest {
  const usual = { term: 1, preVote: false, last: { index: 9, term: 9 }, transfer: false };
  return { kind: "vote_request", from, to, ...usual, ...changes };
}

/** An answer to AppendEntries, without a hint by default. */
export function appended(
  from: ReplicaId,
  to: ReplicaId,
  changes: Pick<AppendResponse, "term" | "match"> & Partial<AppendResponse>,
): AppendResponse {
  return { kind: "append_response", from, to, round: 1, prevIndex: 0, hint: null, ...changes };
}

/** A vote that is granted. */
export function granted(
  from: ReplicaId,
  to: ReplicaId,
  asked: Pick<VoteResponse, "term" | "preVote" | "requestTerm">,
): VoteResponse {
  return { kind: "vote_response", from, to, granted: true, remainingLeaseMs: 0, ...asked };
}

export function heartbeatAnswer(
  from: ReplicaId,
  to: ReplicaId,
  term: number,
  round: number,
): Message {
  return { kind: "heartbeat_response", from, to, term, round, lastSynced: 0 };
}

/** Messages of a kind that wait in the network, from a node. */
export function sent<K extends Message["kind"]>(cluster: Cluster, kind: K, from: ReplicaId) {
  return cluster.network.filter((message): message is Extract<Message, { kind: K }> =>
    message.kind === kind && message.from === from
  );
}

/** Everything a node has to say now, durable at once. */
export function speak(cluster: Cluster, id: ReplicaId): void {
  while (cluster.take(id) !== null) cluster.sync(id);
}

/** RequestVote of term 9 with an empty log. */
export function askEmpty(
  from: ReplicaId,
  to: ReplicaId,
  changes: Partial<VoteRequest> = {},
): VoteRequest {
  return ask(from, to, { term: 9, last: NO_ENTRY, ...changes });
}

/** What a node answers, durable at once; its messages do not stay in the network. */
export function answers<K extends Message["kind"]>(cluster: Cluster, kind: K, from: ReplicaId) {
  speak(cluster, from);
  const found = sent(cluster, kind, from);
  cluster.drop((message) => message.from === from);
  return found;
}

/** Whether a node grants its vote to a candidate that asks so. */
export function votes(cluster: Cluster, request: VoteRequest): boolean {
  cluster.receive(request);
  return answers(cluster, "vote_response", request.to)[0].granted;
}

/** A node that has just started hears nothing until its timer runs out. */
export function timeOut(cluster: Cluster, id: ReplicaId): void {
  cluster.step(id, { kind: "tick" });
  cluster.tickAfter(2 * ELECTION_MS, id);
}
