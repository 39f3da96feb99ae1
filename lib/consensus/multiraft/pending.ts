/**
 * Requests that wait: a proposal for its entry to be applied, a read for its index. Every one is
 * settled exactly once.
 */

import { type ErrorCode, TrilogError } from "../../base/errors.ts";
import type { Packable } from "../../base/msgpack.ts";
import type { Entry, Index, LogId, Outcome, RejectReason, ReplicaId } from "../raft/types.ts";
import type { Applied } from "./replica_types.ts";

interface Proposal {
  resolve(applied: Applied): void;
  reject(error: TrilogError): void;
  /** Settles the proposal as soon as it is in the leader's log. */
  readonly logged?: (id: LogId) => void;
}

interface AcceptedProposal extends Proposal {
  readonly id: LogId;
}

interface Read {
  resolve(index: Index): void;
  reject(error: TrilogError): void;
}

/** An answer that is held back, and its refusal. */
interface Held {
  settle(): void;
  reject(error: TrilogError): void;
}

type Accepted = Extract<Outcome, { kind: "accepted" }>;
type Readable = Extract<Outcome, { kind: "readable" }>;
type Rejected = Extract<Outcome, { kind: "rejected" }>;

export class PendingRequests {
  private lastRequest = 0;
  /** Stepped into the core, not yet answered by it. */
  private readonly asked = new Map<number, Proposal>();
  /** In the log, not yet applied, by index. */
  private readonly inLog = new Map<Index, AcceptedProposal>();
  private readonly reads = new Map<number, Read>();
  /** Confirmed reads that wait for the state machine, in order of arrival. */
  private waitingReads: { readonly index: Index; readonly read: Read }[] = [];
  /** Answers from a state that may be wrong (`divergence.ts`); null: they leave at once. */
  private held: Held[] | null = null;

  constructor(private readonly addressOf: (replica: ReplicaId | null) => string | undefined) {}

  /** Until {@link release} no answer leaves that depends on the state. */
  hold(): void {
    this.held ??= [];
  }

  release(): void {
    const held = this.held ?? [];
    this.held = null;
    for (const answer of held) answer.settle();
  }

  /** Opens a proposal; `step` gives it to the core under the request id. */
  open(step: (requestId: number) => void): Promise<Applied> {
    return new Promise((resolve, reject) => {
      const requestId = ++this.lastRequest;
      this.asked.set(requestId, { resolve, reject });
      step(requestId);
    });
  }

  /** Opens a proposal that is settled when the leader has it in its log, committed or not. */
  openLogged(step: (requestId: number) => void): Promise<LogId> {
    return new Promise((resolve, reject) => {
      const requestId = ++this.lastRequest;
      this.asked.set(requestId, { resolve: () => {}, reject, logged: resolve });
      step(requestId);
    });
  }

  openRead(step: (requestId: number) => void): Promise<Index> {
    return new Promise((resolve, reject) => {
      const requestId = ++this.lastRequest;
      this.reads.set(requestId, { resolve, reject });
      step(requestId);
    });
  }

  /** Whether proposals are in the log that are not applied yet. */
  get hasAccepted(): boolean {
    return this.inLog.size > 0;
  }

  accepted(outcome: Accepted): void {
    const proposal = this.asked.get(outcome.requestId);
    if (proposal === undefined) return;
    this.asked.delete(outcome.requestId);
    if (proposal.logged !== undefined) return proposal.logged(outcome.id);
    const { resolve, reject } = proposal;
    this.inLog.set(outcome.id.index, { resolve, reject, id: outcome.id });
  }

  readable(outcome: Readable, applied: Index): void {
    const read = this.reads.get(outcome.requestId);
    if (read === undefined) return;
    this.reads.delete(outcome.requestId);
    if (outcome.index <= applied) this.answerRead(read, outcome.index);
    else this.waitingReads.push({ index: outcome.index, read });
  }

  rejected(outcome: Rejected, group: string): void {
    const request = this.asked.get(outcome.requestId) ?? this.reads.get(outcome.requestId);
    this.asked.delete(outcome.requestId);
    this.reads.delete(outcome.requestId);
    const [code, act, state] = REJECTIONS[outcome.reason];
    const leader = code === "not_leader" ? this.addressOf(outcome.leader) : undefined;
    request?.reject(new TrilogError(code, `Cannot ${act} ${group}: ${state}`, { leader }));
  }

  /** An entry is applied: its proposal is done, or another term's entry took its place. */
  applied(entry: Entry, answer: Packable): void {
    const proposal = this.inLog.get(entry.index);
    if (proposal === undefined) return;
    this.inLog.delete(entry.index);
    if (proposal.id.term === entry.term) {
      const applied = { id: proposal.id, timeMs: entry.timeMs, answer };
      if (this.held === null) proposal.resolve(applied);
      else this.held.push({ settle: () => proposal.resolve(applied), reject: proposal.reject });
    } else {
      const message = "Cannot commit command: another leader's took its place";
      proposal.reject(new TrilogError("not_leader", message));
    }
  }

  readsUpTo(applied: Index): void {
    if (this.waitingReads.length === 0) return;
    const waiting = this.waitingReads;
    this.waitingReads = [];
    for (const entry of waiting) {
      if (entry.index <= applied) this.answerRead(entry.read, entry.index);
      else this.waitingReads.push(entry);
    }
  }

  private answerRead(read: Read, index: Index): void {
    if (this.held === null) read.resolve(index);
    else this.held.push({ settle: () => read.resolve(index), reject: read.reject });
  }

  /** A snapshot has replaced these entries: whether they were in it is unknown. */
  supersededBySnapshot(index: Index): void {
    for (const [at, proposal] of this.inLog) {
      if (at > index) continue;
      this.inLog.delete(at);
      proposal.reject(unknownOutcome("a snapshot replaced the log"));
    }
    this.readsUpTo(index);
  }

  leadershipLost(group: string, leader: string | undefined): void {
    const error = unknownOutcome(`leadership of ${group} was lost`, leader);
    const proposals = [...this.inLog.values(), ...this.held ?? []];
    this.inLog.clear();
    this.held = null;
    for (const proposal of proposals) proposal.reject(error);
  }

  rejectAll(error: TrilogError): void {
    const unknown = unknownOutcome("the replica is closing");
    for (const proposal of this.inLog.values()) proposal.reject(unknown);
    for (const answer of this.held?.splice(0) ?? []) answer.reject(unknown);
    for (const request of this.asked.values()) request.reject(error);
    for (const read of this.reads.values()) read.reject(error);
    for (const { read } of this.waitingReads) read.reject(error);
    this.inLog.clear();
    this.asked.clear();
    this.reads.clear();
    this.waitingReads = [];
  }
}

function unknownOutcome(state: string, leader?: string): TrilogError {
  return new TrilogError("outcome_unknown", `Cannot determine the outcome of command: ${state}`, {
    leader,
  });
}

const REJECTIONS: Record<RejectReason, readonly [code: ErrorCode, act: string, state: string]> = {
  not_leader: ["not_leader", "serve", "not its leader"],
  leadership_lost: ["not_leader", "serve", "not its leader"],
  transferring: ["not_leader", "serve", "leadership is being handed over"],
  overloaded: ["overloaded", "write to", "too much is under way"],
  not_ready: ["unavailable", "change members of", "its leader was just elected"],
  membership_change_in_progress: [
    "membership_change_in_progress",
    "change members of",
    "another change is under way",
  ],
  invalid_membership: ["invalid_membership", "change members of", "no such membership is possible"],
};
