/**
 * This module tracks a replica's pending requests. A proposal waits until its entry is applied, and
 * a read waits until its read index is applied. Every request is settled (resolved or rejected)
 * exactly once.
 */

import { type ErrorCode, TrilogError } from "../../base/errors.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import type { Entry, Index, LogId, Outcome, RejectReason, ReplicaId } from "../raft/types.ts";
import type { Applied } from "./replica_types.ts";

interface Proposal {
  resolve(applied: Applied): void;
  reject(error: TrilogError): void;
  /** Settles the proposal as soon as it is in the leader's log. */
  readonly onAppended?: (id: LogId) => void;
  /** Receive the results of the entries that were proposed together with this one, before it. */
  readonly preceding?: readonly ((applied: Applied) => void)[] | undefined;
}

interface AcceptedProposal extends Proposal {
  readonly id: LogId;
}

interface Read {
  resolve(index: Index): void;
  reject(error: TrilogError): void;
}

/** A response that is held back, with a function that rejects the request instead. */
interface HeldResponse {
  settle(): void;
  reject(error: TrilogError): void;
}

type Accepted = Extract<Outcome, { kind: "accepted" }>;
type Readable = Extract<Outcome, { kind: "readable" }>;
type Rejected = Extract<Outcome, { kind: "rejected" }>;

export class PendingRequests {
  private lastRequestId = 0;
  /** Proposals that the Raft core has neither accepted nor rejected yet. */
  private readonly submitted = new Map<number, Proposal>();
  /** Proposals that are in the log but not applied yet, by index. */
  private readonly inLog = new Map<Index, AcceptedProposal>();
  private readonly reads = new Map<number, Read>();
  /**
   * Reads whose read index is known and that wait for the state machine to reach it, in order of
   * arrival.
   */
  private waitingReads: { readonly index: Index; readonly read: Read }[] = [];
  /**
   * Responses that are held until a quorum confirms that it has the same state as this replica (see
   * `divergence.ts`). The field is null if responses are sent immediately.
   */
  private heldResponses: HeldResponse[] | null = null;

  constructor(private readonly addressOf: (replica: ReplicaId | null) => string | undefined) {}

  /** Holds all responses that depend on the state until {@link release} is called. */
  hold(): void {
    this.heldResponses ??= [];
  }

  release(): void {
    const heldResponses = this.heldResponses ?? [];
    this.heldResponses = null;
    for (const response of heldResponses) response.settle();
  }

  /** Registers a proposal. `step` must pass it to the Raft core under the given request id. */
  addProposal(
    step: (requestId: number) => void,
    preceding?: Proposal["preceding"],
  ): Promise<Applied> {
    return new Promise((resolve, reject) => {
      const requestId = ++this.lastRequestId;
      this.submitted.set(requestId, { resolve, reject, preceding });
      step(requestId);
    });
  }

  /**
   * Registers a proposal that is settled as soon as it is in the leader's log, even if it is not
   * committed.
   */
  addAppendOnlyProposal(step: (requestId: number) => void): Promise<LogId> {
    return new Promise((resolve, reject) => {
      const requestId = ++this.lastRequestId;
      this.submitted.set(requestId, { resolve: () => {}, reject, onAppended: resolve });
      step(requestId);
    });
  }

  addRead(step: (requestId: number) => void): Promise<Index> {
    return new Promise((resolve, reject) => {
      const requestId = ++this.lastRequestId;
      this.reads.set(requestId, { resolve, reject });
      step(requestId);
    });
  }

  /** Whether proposals are in the log that are not applied yet. */
  get hasAccepted(): boolean {
    return this.inLog.size > 0;
  }

  onAccepted(outcome: Accepted): void {
    const proposal = this.submitted.get(outcome.requestId);
    if (proposal === undefined) return;
    this.submitted.delete(outcome.requestId);
    if (proposal.onAppended !== undefined) return proposal.onAppended(outcome.id);
    const { resolve, reject, preceding } = proposal;
    preceding?.forEach((resolve, at) => {
      const id = { index: outcome.id.index - preceding.length + at, term: outcome.id.term };
      this.inLog.set(id.index, { resolve, reject, id });
    });
    this.inLog.set(outcome.id.index, { resolve, reject, id: outcome.id });
  }

  onReadable(outcome: Readable, applied: Index): void {
    const read = this.reads.get(outcome.requestId);
    if (read === undefined) return;
    this.reads.delete(outcome.requestId);
    if (outcome.index <= applied) this.resolveRead(read, outcome.index);
    else this.waitingReads.push({ index: outcome.index, read });
  }

  onRejected(outcome: Rejected, group: string): void {
    const request = this.submitted.get(outcome.requestId) ?? this.reads.get(outcome.requestId);
    this.submitted.delete(outcome.requestId);
    this.reads.delete(outcome.requestId);
    const [code, action, reason] = REJECTIONS[outcome.reason];
    const leader = code === "not_leader" ? this.addressOf(outcome.leader) : undefined;
    request?.reject(new TrilogError(code, `Cannot ${action} ${group}: ${reason}`, { leader }));
  }

  /**
   * Settles the proposal at an applied entry's index. The proposal fails if an entry of another
   * term replaced it.
   */
  applied(entry: Entry, response: Packable): void {
    const proposal = this.inLog.get(entry.index);
    if (proposal === undefined) return;
    this.inLog.delete(entry.index);
    if (proposal.id.term === entry.term) {
      const applied = { id: proposal.id, timeMs: entry.timeMs, response };
      if (this.heldResponses === null) proposal.resolve(applied);
      else {this.heldResponses.push({
          settle: () => proposal.resolve(applied),
          reject: proposal.reject,
        });}
    } else {
      const message = "Cannot commit command: another leader's entry replaced it";
      proposal.reject(new TrilogError("not_leader", message));
    }
  }

  resolveReadsUpTo(applied: Index): void {
    if (this.waitingReads.length === 0) return;
    const waiting = this.waitingReads;
    this.waitingReads = [];
    for (const entry of waiting) {
      if (entry.index <= applied) this.resolveRead(entry.read, entry.index);
      else this.waitingReads.push(entry);
    }
  }

  private resolveRead(read: Read, index: Index): void {
    if (this.heldResponses === null) read.resolve(index);
    else this.heldResponses.push({ settle: () => read.resolve(index), reject: read.reject });
  }

  /**
   * Rejects the proposals up to `index` with an unknown outcome, because a snapshot has replaced
   * their entries.
   */
  supersededBySnapshot(index: Index): void {
    for (const [at, proposal] of this.inLog) {
      if (at > index) continue;
      this.inLog.delete(at);
      proposal.reject(unknownOutcome("a snapshot replaced the log"));
    }
    this.resolveReadsUpTo(index);
  }

  leadershipLost(group: string, leader: string | undefined): void {
    const error = unknownOutcome(`leadership of ${group} was lost`, leader);
    const proposals = [...this.inLog.values(), ...this.heldResponses ?? []];
    this.inLog.clear();
    this.heldResponses = null;
    for (const proposal of proposals) proposal.reject(error);
  }

  rejectAll(error: TrilogError): void {
    const outcomeUnknownError = unknownOutcome("the replica is closing");
    for (const proposal of this.inLog.values()) proposal.reject(outcomeUnknownError);
    for (const response of this.heldResponses?.splice(0) ?? []) {
      response.reject(outcomeUnknownError);
    }
    for (const request of this.submitted.values()) request.reject(error);
    for (const read of this.reads.values()) read.reject(error);
    for (const { read } of this.waitingReads) read.reject(error);
    this.inLog.clear();
    this.submitted.clear();
    this.reads.clear();
    this.waitingReads = [];
  }
}

function unknownOutcome(reason: string, leader?: string): TrilogError {
  return new TrilogError("outcome_unknown", `Cannot determine the outcome of command: ${reason}`, {
    leader,
  });
}

const REJECTIONS: Record<RejectReason, readonly [code: ErrorCode, action: string, reason: string]> =
  {
    not_leader: ["not_leader", "serve", "this server is not its leader"],
    leadership_lost: ["not_leader", "serve", "this server is not its leader"],
    transferring: ["not_leader", "serve", "leadership is being transferred"],
    overloaded: ["overloaded", "write to", "too many writes are in flight"],
    not_ready: ["unavailable", "change members of", "its leader was just elected"],
    membership_change_in_progress: [
      "membership_change_in_progress",
      "change members of",
      "another membership change is in progress",
    ],
    invalid_membership: [
      "invalid_membership",
      "change members of",
      "the requested membership is invalid",
    ],
  };
