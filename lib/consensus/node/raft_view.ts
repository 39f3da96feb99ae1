/**
 * This module serves one server's view of a Raft group, with its state and recent events, for the
 * dashboard and the command line.
 */

import {
  type Decoded,
  flag,
  list,
  nullable,
  record,
  text,
  token,
  whole,
} from "../../base/encoding/codec.ts";
import { followerLag } from "../multiraft/health/follower_lag.ts";
import type { ServerProcess } from "../multiraft/process.ts";
import type { Principal } from "../net/handshake/credentials.ts";
import type { Replica } from "../multiraft/replica.ts";
import { READ } from "../../base/requests/effects.ts";

const node = record({ id: token, name: text, address: text });
const progress = record({
  id: token,
  /** The number of entries by which the follower lags. It is a lower bound if `silentMs` is null. */
  behind: whole,
  state: text,
  /**
   * The milliseconds since the follower last responded, or null if it has not responded in this
   * term.
   */
  silentMs: nullable(whole),
});
const entry = record({ index: whole, term: whole, text });
const event = record({ sequence: whole, atMs: whole, kind: text, to: nullable(token), text });

const view = record({
  /** The id of the responding replica. */
  id: token,
  role: text,
  term: whole,
  vote: nullable(token),
  leader: nullable(token),
  first: whole,
  last: whole,
  synced: whole,
  commit: whole,
  applied: whole,
  /** Whether the group is "quiescent", which means that it is idle and sends no messages. */
  quiescent: flag,
  /**
   * The milliseconds until the election timer expires or, on a leader, until the next heartbeat.
   */
  timerMs: whole,
  /** The remaining time of the leader's lease in milliseconds, or null if it has none. */
  leaseMs: nullable(whole),
  voters: list(token),
  learners: list(token),
  nodes: list(node),
  /** The followers' replication progress. Only the leader reports it. */
  progress: list(progress),
  /** The newest log entries, in ascending order. */
  entries: list(entry),
  /** The events after the requested sequence number, in ascending order. */
  events: list(event),
});

export type RaftView = Decoded<typeof view>;

const request = record({ group: token, after: whole });

/** The response is null if the server has no replica of the group. */
export const raftViewMethod = {
  name: "process.raft_view",
  effect: READ,
  request,
  answer: nullable(view),
};

/** Describes a log entry for display. Returns "" if there is no description. */
export type DescribeEntry = (
  group: string,
  kind: number,
  data: Uint8Array,
  index: number,
) => string;

const MAX_VIEW_ENTRIES = 16;
/** The maximum size of the entries that are read for one view. */
const MAX_READ_BYTES = 64 * 1024;

/**
 * Serves {@link raftViewMethod} for all groups of a process. Every client may see a group's state.
 * Entries are described only to principals for which `mayRead` returns true.
 */
export function serveRaftView(
  { rpc, host, options }: ServerProcess,
  describe: DescribeEntry,
  mayRead: (principal: Principal, group: string) => boolean,
) {
  rpc.effects.set(raftViewMethod.name, raftViewMethod.effect);
  rpc.handle(raftViewMethod.name, (params, { principal }) => {
    const { group, after } = request.decode(params, raftViewMethod.name);
    const replica = host.replica(group);
    if (replica === undefined) return null;
    const nowMs = options.clock.monotonicMs();
    const events = host.events.poll(group, after);
    const describeEntry = mayRead(principal, group) ? describe : () => "";
    const state = viewOf(replica, host, nowMs);
    return view.encode({ ...state, entries: newestEntries(replica, describeEntry), events });
  });
}

function viewOf(
  replica: Replica,
  host: ServerProcess["host"],
  nowMs: number,
): Omit<RaftView, "entries" | "events"> {
  const status = replica.status();
  const { membership } = status;
  const last = status.last.index;
  return {
    ...status,
    last,
    first: status.firstIndex,
    quiescent: replica.quiescent,
    leaseMs: status.leaseUntilMs === null
      ? null
      : Math.max(0, Math.round(status.leaseUntilMs - nowMs)),
    timerMs: Math.max(0, Math.min(Math.round(status.nextDeadlineMs - nowMs), 1e9)),
    voters: membership.voters,
    learners: membership.learners,
    nodes: Object.entries(membership.nodes).map(([id, node]) => ({ id, ...node })),
    progress: status.progress.map((other) => {
      const { id, state } = other;
      // Coalesced heartbeats count as contact only for quiescent replicas.
      const lastContactMs = replica.isQuiescentWith(id)
        ? host.memberLastContactMs(other)
        : other.lastHeardMs;
      const silentMs = lastContactMs === null
        ? null
        : Math.max(0, Math.round(nowMs - lastContactMs));
      return { id, state, behind: followerLag(other, last), silentMs };
    }),
  };
}

/** Returns the newest entries, or none if they cannot be read at the moment. */
function newestEntries(replica: Replica, describe: DescribeEntry): RaftView["entries"] {
  const { store, group } = replica;
  const from = Math.max(store.firstIndex(), store.lastIndex() - MAX_VIEW_ENTRIES + 1);
  try {
    return store.read(from, MAX_READ_BYTES).map(({ index, term, kind, data }) => ({
      index,
      term,
      text: describe(group, kind, data, index) || (kind === 0 ? "no-op of a new leader" : ""),
    }));
  } catch {
    return [];
  }
}
