/** This module converts the current state of a run into the view model that the page renders. */

import type { Raft } from "../../../consensus/raft/raft.ts";
import { EntryKind, type RaftStatus } from "../../../consensus/raft/types.ts";
import type { SimNode } from "../../../verify/sim/groups/node.ts";
import { entryText } from "./entry_text.ts";
import type { Session } from "./session.ts";

export interface CellView {
  readonly index: number;
  readonly term: number;
  readonly kind: "noop" | "command" | "membership";
  readonly text: string;
  /** The stage that the entry has reached on this node, such as written or committed. */
  readonly state: "written" | "synced" | "committed" | "applied";
}

export interface TimerView {
  readonly leftMs: number;
  /**
   * The remaining time as a fraction, from 0 to 1, of the longest election timeout or of the
   * heartbeat interval.
   */
  readonly left: number;
}

/** The votes that a candidate has received so far in its term. */
export interface TallyView {
  readonly votes: number;
  readonly voters: number;
}

export interface NodeView {
  readonly name: string;
  readonly state: "running" | "paused" | "down";
  readonly role: RaftStatus["role"];
  readonly term: number;
  /** The name of the candidate that this node voted for in this term, or null. */
  readonly vote: string | null;
  readonly leader: string | null;
  /** The vote count of a candidate, or of a leader until its first entry is committed. */
  readonly tally: TallyView | null;
  readonly commit: number;
  readonly applied: number;
  readonly synced: number;
  /** The index of the first entry that the log still has. */
  readonly first: number;
  readonly last: number;
  /** The time until the node starts an election or, for a leader, until its next heartbeat. */
  readonly timer: TimerView | null;
  /**
   * The milliseconds for which a leader may still answer reads locally, or null if it has no lease.
   */
  readonly leaseMs: number | null;
  readonly isMember: boolean;
  readonly isLearner: boolean;
  readonly cells: readonly CellView[];
  /** The faults that affect the machine, such as `slow disk`. */
  readonly faults: readonly string[];
}

const KINDS = {
  [EntryKind.noop]: "noop",
  [EntryKind.command]: "command",
  [EntryKind.membership]: "membership",
  [EntryKind.emptied]: "command",
} as const;

/** The fault that is shown for a node with a wiped disk until it has restarted. */
export const EMPTY_DISK = "empty disk";

/**
 * Returns the state of all nodes in a Raft group. A node that is down shows its last state. `maxEntries`
 * is the number of most recent entries to show of each log.
 */
export function nodeViews(session: Session, group: number, maxEntries: number): NodeView[] {
  const { nodes } = session.target.cluster;
  const newest = Math.max(0, ...nodes.map((node) => node.replica(group)?.raft.lastIndex ?? 0));
  return nodes.map((node) => nodeView(session, node, group, Math.max(1, newest - maxEntries + 1)));
}

function nodeView(
  session: Session,
  node: SimNode,
  group: number,
  firstShownIndex: number,
): NodeView {
  const { observer, target } = session;
  const { name: groupName } = target.cluster.groups[group];
  const replica = node.replica(group) ?? observer.replica(groupName, node.name);
  // A wiped node has a new identity and none of its former state.
  if (replica === undefined) return emptyView(node.name, []);
  if (replica.status().id !== node.id) return emptyView(node.name, [EMPTY_DISK]);
  const { raft } = replica;
  const status = raft.status();
  const name = (id: string | null) => id === null ? null : observer.nameOf(id);
  const nowMs = node.clock.monotonicMs();
  const { voters, outgoing, learners } = status.membership;
  return {
    name: node.name,
    state: !node.running ? "down" : node.process.paused ? "paused" : "running",
    role: status.role,
    term: status.term,
    vote: name(status.vote),
    leader: name(status.leader),
    tally: tallyOf(raft, status),
    commit: status.commit,
    applied: status.applied,
    synced: status.synced,
    first: status.firstIndex,
    last: status.last.index,
    timer: node.running ? timerOf(raft, nowMs) : null,
    leaseMs: status.leaseUntilMs === null ? null : Math.max(0, status.leaseUntilMs - nowMs),
    isMember: voters.includes(status.id) || outgoing.includes(status.id),
    isLearner: learners.includes(status.id),
    cells: cellsOf(session, groupName, raft, firstShownIndex),
    faults: faultsOf(node),
  };
}

function cellsOf(
  { observer, plan }: Session,
  group: string,
  raft: Raft,
  firstShownIndex: number,
): CellView[] {
  const { firstIndex, last, applied, commit, synced } = raft.status();
  const cells: CellView[] = [];
  for (let index = Math.max(firstShownIndex, firstIndex); index <= last.index; index += 1) {
    const term = raft["core"].log.termAt(index) ?? 0;
    const entry = observer.entry(group, index, term);
    const kind = entry === undefined ? "command" : KINDS[entry.kind];
    const text = entry === undefined ? "" : entryText(plan.system, entry, observer.nameOf);
    const state = index <= applied
      ? "applied"
      : index <= commit
      ? "committed"
      : index <= synced
      ? "synced"
      : "written";
    cells.push({ index, term, kind, text, state });
  }
  return cells;
}

export function emptyView(name: string, faults: readonly string[]): NodeView {
  return {
    name,
    state: "down",
    role: "follower",
    term: 0,
    vote: null,
    leader: null,
    tally: null,
    commit: 0,
    applied: 0,
    synced: 0,
    first: 1,
    last: 0,
    timer: null,
    leaseMs: null,
    isMember: true,
    isLearner: false,
    cells: [],
    faults,
  };
}

function tallyOf(raft: Raft, { role, readReady, membership }: RaftStatus): TallyView | null {
  if (role !== "candidate" && (role !== "leader" || readReady)) return null;
  const voters = membership.voters.length;
  // A leader no longer tracks its votes, so show the smallest majority.
  if (role === "leader") return { votes: Math.floor(voters / 2) + 1, voters };
  const granted = [...raft["core"].votes.values()].filter((vote) => vote);
  return { votes: granted.length, voters };
}

function timerOf(raft: Raft, nowMs: number): TimerView | null {
  const core = raft["core"];
  const { electionTimeoutMs, heartbeatMs } = core.options;
  const { leadership } = core;
  const dueMs = leadership === null ? core.electionDeadlineMs : leadership.heartbeatDueMs;
  const longestMs = leadership === null ? 2 * electionTimeoutMs : heartbeatMs;
  const leftMs = Math.max(0, dueMs - nowMs);
  return { leftMs, left: Math.min(1, leftMs / longestMs) };
}

function faultsOf({ disk, clock }: SimNode): string[] {
  return [
    ...(disk.isSlow ? ["slow disk"] : []),
    ...(disk.freeBytes() === 0 ? ["full disk"] : []),
    ...(clock.isStopped ? ["stopped clock"] : []),
  ];
}
