/**
 * This module writes the run of one group as a trace in the terms of the published Raft
 * specification (Ongaro's raft.tla). The trace contains each server's variables after each step,
 * and the messages that it receives and sends. Each line is one JSON object.
 *
 * The events are:
 * - `Init` gives `servers`, which is the constant `Server`.
 * - `Restart` means that a process starts, and gives `currentTerm`, `votedFor`, `commitIndex` and
 *   `log` as they are on its disk.
 * - `Step` gives one input, and `currentTerm`, `votedFor`, `state`, `commitIndex` and the last
 *   entry after that input.
 * - `Ready` gives the data that is written (term and vote, entries, snapshot) and the messages that
 *   are sent. A `Step` with the input `Synced` completes it.
 *
 * The implementation maps to the specification's actions as follows:
 * - A campaign is Timeout, followed by RequestVote(i, i) and both of its handlers.
 * - Winning an election is BecomeLeader, followed by a ClientRequest for the no-op. If the leader
 *   raises the feature level, a ClientRequest for a membership with the same members comes first.
 * - A message with several entries is one AppendEntries and its handler per entry.
 * - Acknowledgements are HandleAppendEntriesResponse, followed by AdvanceCommitIndex.
 * - Pre-votes, read index requests, leadership transfers and their responses have no action, but
 *   their terms may cause UpdateTerm.
 * - `timeout_now` and a hint that the leader is gone are Timeout, which is always enabled.
 * - A vote request that is refused because the leader is alive is DropMessage, because the term
 *   does not change.
 * - A heartbeat is an empty AppendEntries that follows the entry at its commit index.
 * - Installing a snapshot is the series of AppendEntries that extends the committed log to the
 *   snapshot's end.
 * - Compaction has no action, because the specification keeps the whole log.
 */

import { crc32c } from "../../../base/encoding/crc32c.ts";
import {
  type Entry,
  EntryKind,
  type Input,
  type Message,
  type RaftStatus,
  type Ready,
  type ReplicaId,
} from "../../../consensus/raft/types.ts";
import type { Replica } from "../../../consensus/multiraft/replica.ts";
import type { LogStore } from "../../../consensus/storage/store.ts";

/** Writes one line, which has no line terminator. */
export type TlaWriter = (line: string) => void;

type Fields = Readonly<Record<string, unknown>>;

export class TlaTrace {
  /** `servers` is the specification's constant `Server`. Membership changes are not supported. */
  constructor(
    private readonly write: TlaWriter,
    private readonly nowMs: () => number,
    servers: readonly ReplicaId[],
  ) {
    this.line({ event: "Init", servers });
  }

  /** Instruments a newly opened replica, so that each of its steps is written. */
  instrumentReplica(replica: Replica): void {
    const { raft, store } = replica;
    const server = raft.status().id;
    this.line({ event: "Restart", server, ...variables(raft.status()), ...logOf(store) });
    let lastWrittenState = textOfState(raft.status());
    const step = raft.step.bind(raft);
    raft.step = (input, nowMs) => {
      step(input, nowMs);
      const status = raft.status();
      const state = textOfState(status);
      const received = input.kind === "message" ? messageFields(input.message) : null;
      if (state === lastWrittenState && !isRelevant(input, received)) return;
      lastWrittenState = state;
      this.line({
        event: "Step",
        server,
        input: inputFields(input, received),
        ...variables(status),
      });
    };
    const takeReady = raft.takeReady.bind(raft);
    raft.takeReady = () => {
      const ready = takeReady();
      if (ready !== null) this.ready(server, ready);
      return ready;
    };
  }

  private ready(server: ReplicaId, ready: Ready): void {
    const { sequence, mustSync, hardState, snapshot } = ready;
    const entries = ready.entries.map((entry) => [entry.index, ...entryFields(entry)]);
    const sent = [...ready.messages, ...ready.messagesAfterSync].map(messageFields)
      .filter(({ mtype }) => mtype !== "Other");
    if (!mustSync && sent.length === 0) return;
    const hardStateFields = hardState && { stored: [hardState.term, hardState.vote] };
    const snapshotFields = snapshot && { snapshot: [snapshot.last.index, snapshot.last.term] };
    this.line({
      event: "Ready",
      server,
      sequence,
      mustSync,
      ...hardStateFields,
      ...snapshotFields,
      entries,
      sent,
    });
  }

  private line({ event, ...fields }: Fields): void {
    this.write(JSON.stringify({ event, atMs: this.nowMs(), ...fields }));
  }
}

/**
 * Returns the specification's variables for one server. The log is represented by the index and
 * term of its last entry.
 */
function variables({ term, vote, role, commit, last }: RaftStatus): Fields {
  const state = role === "leader" ? "Leader" : role === "candidate" ? "Candidate" : "Follower";
  return {
    currentTerm: term,
    votedFor: vote,
    state,
    commitIndex: commit,
    last: [last.index, last.term],
  };
}

function textOfState(status: RaftStatus): string {
  return JSON.stringify(variables(status));
}

/**
 * Returns the log as found at startup, which consists of its entries and the position before them.
 * The term of that position is null if the log does not record it.
 */
function logOf(store: LogStore): Fields {
  const first = store.firstIndex();
  const log: unknown[] = [];
  for (let from = first; from <= store.lastIndex(); from = first + log.length) {
    for (const entry of store.read(from, Infinity)) log.push(entryFields(entry));
  }
  return { base: [first - 1, store.termAt(first - 1)], log };
}

/** Returns the term and the value of an entry. The value of a command is its checksum. */
function entryFields({ term, kind, data }: Entry): [term: number, value: string] {
  if (kind === EntryKind.noop) return [term, "noop"];
  if (kind === EntryKind.membership) return [term, "membership"];
  return [term, crc32c(data).toString(16)];
}

/**
 * Returns whether an input must be written although it changed no variable, because it may affect a
 * later step.
 */
function isRelevant(input: Input, received: Fields | null): boolean {
  return input.kind === "synced" ||
    (received !== null && received.mtype !== "Other" && received.mtype !== "PreVoteRequest");
}

function inputFields(input: Input, message: Fields | null): Fields {
  if (message !== null) return { kind: "Receive", message };
  if (input.kind === "propose") {
    return { kind: "ClientRequest", value: crc32c(input.data).toString(16) };
  }
  if (input.kind === "synced") return { kind: "Synced", sequence: input.sequence };
  return { kind: input.kind };
}

/**
 * Converts a message to the specification's format. A message without an equivalent becomes
 * `Other`, and keeps its term.
 */
function messageFields(message: Message): Fields {
  const envelope = { msource: message.from, mdest: message.to, mterm: message.term };
  switch (message.kind) {
    case "vote_request": {
      const { index, term } = message.last;
      if (message.preVote) return { mtype: "PreVoteRequest", ...envelope };
      const mlast = { mlastLogIndex: index, mlastLogTerm: term };
      return { mtype: "RequestVoteRequest", ...envelope, ...mlast };
    }
    case "vote_response":
      if (message.preVote) return { mtype: "PreVoteResponse", ...envelope };
      return { mtype: "RequestVoteResponse", ...envelope, mvoteGranted: message.granted };
    case "append_request":
      return {
        mtype: "AppendEntriesRequest",
        ...envelope,
        mprevLogIndex: message.prev.index,
        mprevLogTerm: message.prev.term,
        mentries: message.entries.map(entryFields),
        mcommitIndex: message.commit,
      };
    case "append_response":
      return {
        mtype: "AppendEntriesResponse",
        ...envelope,
        msuccess: message.match !== null,
        mmatchIndex: message.match ?? 0,
      };
    case "heartbeat_request":
      return { mtype: "Heartbeat", ...envelope, mcommitIndex: message.commit };
    case "snapshot_installed": {
      const { index, term } = message.meta.last;
      return { mtype: "InstallSnapshot", ...envelope, mlastIndex: index, mlastTerm: term };
    }
    default:
      return { mtype: "Other", ...envelope };
  }
}
