/**
 * This module checks Raft's safety properties across all nodes of a group (paper figure 3):
 * election safety, log matching, leader completeness, state machine safety, and one vote per term
 * and node. It recounts elections and commits from the messages that the voters sent, and requires
 * a majority of both the old and the new voters of a joint configuration. The checker keeps the
 * full history, so every action of every node must be reported to it, including crashes.
 */

import { assert } from "../../base/assert.ts";
import { equalBytes } from "../../base/encoding/bytes.ts";
import {
  type Entry,
  EntryKind,
  type Index,
  type InitialState,
  type LogId,
  type Membership,
  type Message,
  type RaftStatus,
  type Ready,
  type ReplicaId,
  type Term,
} from "./types.ts";

/** The terms of one node's log, including entries that it could still lose in a crash. */
interface ObservedLog {
  base: LogId;
  /** The terms of the entries base.index + 1, base.index + 2, and so on. */
  terms: Term[];
  applied: Index;
}

export class ClusterInvariants {
  private readonly leaders: Map<Term, ReplicaId> = new Map();
  private readonly votes: Map<string, ReplicaId> = new Map();
  /** The highest index that a node acknowledged to the leader of a term, keyed by `node@term`. */
  private readonly acknowledged: Map<string, Index> = new Map();
  /**
   * The last observed status of each leader. Its membership determines what the next step may
   * commit.
   */
  private readonly lastLeaderStatus: Map<ReplicaId, RaftStatus> = new Map();
  /**
   * Every entry that any log ever held, keyed by `index/term`, with the term of the preceding
   * entry.
   */
  private readonly entries: Map<string, { readonly entry: Entry; readonly before: Term }> =
    new Map();
  /** Every entry that any node ever applied. */
  private readonly applied: Map<Index, Entry> = new Map();
  private readonly logs: Map<ReplicaId, ObservedLog> = new Map();
  /** The last entry known to be committed. */
  private lastCommitted: LogId = { index: 0, term: 0 };

  /** Records that a node started or restarted with the state that its storage recovered. */
  started(id: ReplicaId, initial: InitialState): void {
    const { snapshot, last, termRuns, applied } = initial;
    const base = snapshot?.last ?? { index: 0, term: 0 };
    const terms: Term[] = [];
    for (const [at, [term, first]] of termRuns.entries()) {
      const end = at + 1 < termRuns.length ? termRuns[at + 1][1] - 1 : last.index;
      for (let index = Math.max(first, base.index + 1); index <= end; index += 1) terms.push(term);
    }
    this.logs.set(id, { base, terms, applied: Math.max(applied, base.index) });
  }

  /** Checks a node's status. Call it after every step and every Ready. */
  observe(status: RaftStatus): void {
    if (status.role !== "leader") {
      this.lastLeaderStatus.delete(status.id);
      return;
    }
    const before = this.lastLeaderStatus.get(status.id);
    this.lastLeaderStatus.set(status.id, status);
    if (before?.term === status.term) this.checkCommit(before, status);
    const existing = this.leaders.get(status.term);
    assert(
      existing === undefined || existing === status.id,
      "election safety: one leader in a term",
      "oneLeader",
    );
    if (existing !== undefined) return;
    this.leaders.set(status.term, status.id);
    const granted = (id: ReplicaId) => this.votes.get(`${id}@${status.term}`) === status.id;
    const won = isQuorum(status.membership, granted);
    assert(won, "a leader has durable votes of a majority of both halves", "oneLeader");
    const { index, term } = this.lastCommitted;
    if (term > status.term) return;
    const termInLeaderLog = termIn(this.logs.get(status.id)!, index);
    const compacted = index <= this.logs.get(status.id)!.base.index;
    assert(
      compacted || termInLeaderLog === term,
      "leader completeness: a leader's log contains every committed entry",
      "leaderCompleteness",
    );
  }

  private checkCommit(before: RaftStatus, { id: leader, term, synced, commit }: RaftStatus): void {
    if (commit === before.commit) return;
    const hasEntry = (id: ReplicaId) =>
      commit <= (id === leader ? synced : this.acknowledged.get(`${id}@${term}`) ?? 0);
    const counted = isQuorum(before.membership, hasEntry);
    assert(
      counted,
      "a committed entry was acknowledged by a majority of both voter lists",
      "durable",
    );
  }

  /** Records that a node's Ready was taken. */
  onReady(id: ReplicaId, ready: Ready): void {
    const log = this.logs.get(id)!;
    if (ready.snapshot !== null) {
      const { last } = ready.snapshot;
      const keepsSuffix = termIn(log, last.index) === last.term;
      log.terms = keepsSuffix ? log.terms.slice(last.index - log.base.index) : [];
      log.base = last;
      log.applied = Math.max(log.applied, last.index);
      this.committed(last);
    }
    for (const entry of ready.entries) this.appended(log, entry);
    for (const entry of ready.committed) this.checkApplied(log, entry);
  }

  /**
   * Records that a node's Ready is durable. A vote counts only from now on, because a crash could
   * have erased it before.
   */
  synced(id: ReplicaId, ready: Ready): void {
    if (ready.hardState?.vote) this.voted(id, ready.hardState.term, ready.hardState.vote);
    for (const message of ready.messagesAfterSync) this.recordResponse(message);
  }

  /** Records that a node's log now starts after `base`. */
  compacted(id: ReplicaId, base: LogId): void {
    const log = this.logs.get(id)!;
    if (base.index <= log.base.index) return;
    assert(
      termIn(log, base.index) === base.term,
      "a log is compacted at an entry that it contains",
    );
    log.terms = log.terms.slice(base.index - log.base.index);
    log.base = base;
  }

  /**
   * Records that a node restarted empty after the group removed its former identity. Its old votes
   * and acknowledgements no longer count.
   */
  onRecreated(id: ReplicaId): void {
    for (const votesOrAcks of [this.votes, this.acknowledged]) {
      for (const key of [...votesOrAcks.keys()]) {
        if (key.startsWith(`${id}@`)) votesOrAcks.delete(key);
      }
    }
  }

  private voted(id: ReplicaId, term: Term, vote: ReplicaId): void {
    const key = `${id}@${term}`;
    const existing = this.votes.get(key) ?? vote;
    assert(existing === vote, "one vote per term and node", "oneVote");
    this.votes.set(key, vote);
  }

  /** Records a vote or acknowledgement that was sent, or that a test fabricated. */
  recordResponse(message: Message): void {
    if (message.kind === "append_response") {
      // A response with round 0 is not an acknowledgement. It only sets the position of the next
      // probe.
      if (message.match === null || message.round === 0) return;
      const key = `${message.from}@${message.term}`;
      this.acknowledged.set(key, Math.max(this.acknowledged.get(key) ?? 0, message.match));
    } else if (message.kind === "vote_response" && !message.preVote && message.granted) {
      this.voted(message.from, message.requestTerm, message.to);
    }
  }

  private appended(log: ObservedLog, entry: Entry): void {
    const before = termIn(log, entry.index - 1);
    assert(before !== null, "a new entry must follow an entry that the log contains");
    log.terms.length = entry.index - log.base.index - 1;
    log.terms.push(entry.term);
    const key = `${entry.index}/${entry.term}`;
    const existing = this.entries.get(key);
    if (existing === undefined) this.entries.set(key, { entry, before });
    else {
      const same = existing.before === before && sameEntry(existing.entry, entry);
      assert(same, "log matching: a log id names one entry and one prefix", "logMatching");
    }
  }

  private checkApplied(log: ObservedLog, entry: Entry): void {
    assert(entry.index === log.applied + 1, "entries are applied once each, in order", "inOrder");
    log.applied = entry.index;
    const existing = this.applied.get(entry.index);
    if (existing === undefined) this.applied.set(entry.index, entry);
    else {
      const same = existing.term === entry.term && sameEntry(existing, entry);
      assert(
        same,
        "state-machine safety: an index is applied with one entry everywhere",
        "sameCommands",
      );
    }
    this.committed(entry);
  }

  private committed({ index, term }: LogId): void {
    if (index > this.lastCommitted.index) this.lastCommitted = { index, term };
  }
}

/**
 * Whether the counted nodes form a quorum, which is more than half of each non-empty voter list.
 */
function isQuorum(
  { voters, outgoing }: Membership,
  isCounted: (id: ReplicaId) => boolean,
): boolean {
  return [voters, outgoing].every((list) =>
    list.length === 0 || 2 * list.filter(isCounted).length > list.length
  );
}

function termIn(log: ObservedLog, index: Index): Term | null {
  if (index === log.base.index) return log.base.term;
  return log.terms[index - log.base.index - 1] ?? null;
}

/**
 * Whether two entries are the same. One replica may have discarded a command's data that others
 * still have.
 */
function sameEntry(left: Entry, right: Entry): boolean {
  return left === right || left.kind === EntryKind.emptied || right.kind === EntryKind.emptied ||
    (left.kind === right.kind && left.timeMs === right.timeMs && equalBytes(left.data, right.data));
}
