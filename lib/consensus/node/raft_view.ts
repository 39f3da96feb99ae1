/** The state of one Raft group as one of its servers sees it, and what happened there lately. */

import {
  type Decoded,
  flag,
  list,
  nullable,
  record,
  text,
  token,
  whole,
} from "../../base/codec.ts";
import type { ServerProcess } from "../multiraft/process.ts";
import type { Principal } from "../net/credentials.ts";
import type { Replica } from "../multiraft/replica.ts";

const node = record({ id: token, name: text, address: text });
const progress = record({
  id: token,
  /** Entries that it lacks of the leader's log. */
  behind: whole,
  state: text,
  /** Milliseconds since it last answered the leader; null where it never did in this term. */
  silentMs: nullable(whole),
});
const entry = record({ index: whole, term: whole, text });
const event = record({ sequence: whole, atMs: whole, kind: text, to: nullable(token), text });

const view = record({
  /** Replica that answers. */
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
  /** The group is quiescent: nothing is sent until something happens. */
  quiescent: flag,
  /** Milliseconds until the election timer runs out, or the next heartbeat of a leader is due. */
  timerMs: whole,
  /** Milliseconds for which a leader may still answer reads by itself; null where it has no lease. */
  leaseMs: nullable(whole),
  voters: list(token),
  learners: list(token),
  nodes: list(node),
  /** Of the leader only. */
  progress: list(progress),
  /** The newest entries of the log, ascending. */
  entries: list(entry),
  /** Those after the sequence number that was asked for, ascending. */
  events: list(event),
});

export type RaftView = Decoded<typeof view>;

const request = record({ group: token, after: whole });

/** The answer is null where the server has no replica of the group. */
export const raftViewMethod = { name: "process.raft_view", request, answer: nullable(view) };

/** What an entry says, by its group, kind, data and index; "" where there is nothing to say. */
export type DescribeEntry = (
  group: string,
  kind: number,
  data: Uint8Array,
  index: number,
) => string;

const SHOWN_ENTRIES = 16;
/** Of the entries that are read for it. */
const MOST_BYTES = 64 * 1024;

/**
 * Answers {@link raftViewMethod} for all groups of a process. Every client sees the state of a group.
 * The words of its entries are for those that `mayRead` the commands of the group.
 */
export function serveRaftView(
  { rpc, host, options }: ServerProcess,
  describe: DescribeEntry,
  mayRead: (principal: Principal, group: string) => boolean,
) {
  rpc.handle(raftViewMethod.name, (params, { principal }) => {
    const { group, after } = request.decode(params, raftViewMethod.name);
    const replica = host.replica(group);
    if (replica === undefined) return null;
    const nowMs = options.clock.monotonicMs();
    const events = host.events.look(group, after);
    const words = mayRead(principal, group) ? describe : () => "";
    const state = viewOf(replica, host, nowMs);
    return view.encode({ ...state, entries: newest(replica, words), events });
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
      const { id, match, state } = other;
      // The beats of a process say nothing of those of its replicas that are awake.
      const heardMs = replica.restsWith(id) ? host.memberHeardMs(other) : other.lastHeardMs;
      const silentMs = heardMs === null ? null : Math.max(0, Math.round(nowMs - heardMs));
      return { id, state, behind: Math.max(0, last - match), silentMs };
    }),
  };
}

/** The newest entries; none where they cannot be read now. */
function newest(replica: Replica, describe: DescribeEntry): RaftView["entries"] {
  const { store, group } = replica;
  const from = Math.max(store.firstIndex(), store.lastIndex() - SHOWN_ENTRIES + 1);
  try {
    return store.read(from, MOST_BYTES).map(({ index, term, kind, data }) => ({
      index,
      term,
      text: describe(group, kind, data, index) || (kind === 0 ? "no-op of a new leader" : ""),
    }));
  } catch {
    return [];
  }
}
