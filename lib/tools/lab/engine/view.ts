/** The present state of a run as the page shows it. */

import type { Raft } from "../../../consensus/raft/raft.ts";
import { EntryKind, type RaftStatus } from "../../../consensus/raft/types.ts";
import type { SimNode } from "../../sim/node.ts";
import { entryText } from "./entry_text.ts";
import type { Session } from "./session.ts";

export interface CellView {
  readonly index: number;
  readonly term: number;
  readonly kind: "noop" | "command" | "membership";
  readonly text: string;
  /** How far the node itself has come with it. */
  readonly state: "written" | "synced" | "committed" | "applied";
}

export interface TimerView {
  readonly leftMs: number;
  /** From 0 to 1, of the longest election timeout or of the heartbeat interval. */
  readonly left: number;
}

/** Votes of a term that a candidate has counted so far. */
export interface TallyView {
  readonly votes: number;
  readonly voters: number;
}

export interface NodeView {
  readonly name: string;
  readonly state: "running" | "paused" | "down";
  readonly role: RaftStatus["role"];
  readonly term: number;
  /** Name of the candidate that has its vote in this term, or null. */
  readonly vote: string | null;
  readonly leader: string | null;
  /** Of a candidate, and of a leader until its first entry is committed. */
  readonly tally: TallyView | null;
  readonly commit: number;
  readonly applied: number;
  readonly synced: number;
  /** Index of the first entry that the log still has. */
  readonly first: number;
  readonly last: number;
  /** Until it campaigns; of a leader until its next heartbeat. */
  readonly timer: TimerView | null;
  /** Milliseconds that a leader may still answer reads alone; null: no lease. */
  readonly leaseMs: number | null;
  readonly isMember: boolean;
  readonly isLearner: boolean;
  readonly cells: readonly CellView[];
  /** What is wrong with the machine, such as `slow disk`. */
  readonly troubles: readonly string[];
}

const KINDS = {
  [EntryKind.noop]: "noop",
  [EntryKind.command]: "command",
  [EntryKind.membership]: "membership",
  [EntryKind.emptied]: "command",
} as const;

/** Trouble of a node whose disk was wiped, until it has started again. */
export const EMPTY_DISK = "empty disk";

/**
 * The state of all nodes in a group; a node that is down shows its last state. `most`: entries that
 * are shown of each log, the newest ones.
 */
export function nodeViews(session: Session, group: number, most: number): NodeView[] {
  const { nodes } = session.stage.cluster;
  const newest = Math.max(0, ...nodes.map((node) => node.replica(group)?.raft.lastIndex ?? 0));
  return nodes.map((node) => nodeView(session, node, group, Math.max(1, newest - most + 1)));
}

function nodeView(session: Session, node: SimNode, group: number, from: number): NodeView {
  const { observer, stage } = session;
  const { name: groupName } = stage.cluster.groups[group];
  const replica = node.replica(group) ?? observer.replica(groupName, node.name);
  // A wiped node has another identity, and nothing of the former one.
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
    cells: cellsOf(session, groupName, raft, from),
    troubles: troublesOf(node),
  };
}

function cellsOf({ observer, plan }: Session, group: string, raft: Raft, from: number): CellView[] {
  const { firstIndex, last, applied, commit, synced } = raft.status();
  const cells: CellView[] = [];
  for (let index = Math.max(from, firstIndex); index <= last.index; index += 1) {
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

export function emptyView(name: string, troubles: readonly string[]): NodeView {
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
    troubles,
  };
}

function tallyOf(raft: Raft, { role, readReady, membership }: RaftStatus): TallyView | null {
  if (role !== "candidate" && (role !== "leader" || readReady)) return null;
  const voters = membership.voters.length;
  // A leader no longer counts.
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

function troublesOf({ disk, clock }: SimNode): string[] {
  return [
    ...(disk.isSlow ? ["slow disk"] : []),
    ...(disk.freeBytes() === 0 ? ["full disk"] : []),
    ...(clock.isStopped ? ["stopped clock"] : []),
  ];
}
