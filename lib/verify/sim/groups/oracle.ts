/**
 * This module implements the oracle, which checks the invariants of a Raft group after every step
 * of a simulation. The invariants are the safety properties of the Raft paper (figure 3) and
 * trilog's additional guarantees. Unlike any node, the oracle observes all replicas at once, across
 * restarts.
 *
 * A promise, in this module, is a vote or an acknowledgement of entries that a replica has sent.
 * The replica must still honour it after a restart.
 */

import { AssertionError } from "../../../base/assert.ts";
import { copyTemporary, equalBytes } from "../../../base/encoding/bytes.ts";
import type { Replica } from "../../../consensus/multiraft/replica.ts";
import { MAX_STEP_MS, SLEW } from "../../../consensus/multiraft/time/log_clock.ts";
import type { ApplyContext, StateMachine } from "../../../consensus/multiraft/state_machine.ts";
import type { SimClock } from "../clock.ts";
import { ClusterInvariants } from "../../../consensus/raft/cluster_invariants.ts";
import { checkState } from "../../../consensus/raft/invariants.ts";
import type {
  HardState,
  Index,
  LogId,
  Message,
  Ready,
  ReplicaId,
  Term,
} from "../../../consensus/raft/types.ts";
import { type Violation, violationOf } from "../../failure/violation.ts";

/** The error for a violated invariant. */
export class BrokenInvariant extends Error {
  override readonly name = "BrokenInvariant";
  readonly violation: Violation | undefined;

  constructor(message: string, options: ErrorOptions & { violation?: Violation | undefined } = {}) {
    super(message, options);
    this.violation = options.violation;
  }
}

interface LostState extends Violation {
  readonly message: string;
}

/** A command and its context, as recorded from the first replica that applied the command. */
export interface AppliedCommand {
  readonly context: ApplyContext;
  readonly command: Uint8Array;
}

/**
 * The last observed state of a replica. The oracle compares it with the replica's state after the
 * next step or restart.
 */
interface ObservedState {
  commit: Index;
  applied: Index;
  term: Term;
  /** The last entry that the replica reported as durable. */
  synced: LogId;
}

/** The oracle of one Raft group. */
export class GroupOracle {
  readonly group: string;
  /** The committed commands by index. */
  readonly commands = new Map<Index, AppliedCommand>();
  private readonly invariants = new ClusterInvariants();
  /** The candidate of each vote that was cast, keyed by `voter/term`. */
  private readonly votes = new Map<string, ReplicaId>();
  private readonly observedStates = new Map<ReplicaId, ObservedState>();
  /**
   * The indexes that each replica acknowledged in the current step. Each index is paired with the
   * term of the leader to which the acknowledgement was sent.
   */
  private readonly acknowledgements = new Map<ReplicaId, LogId[]>();
  private firstViolation: BrokenInvariant | null = null;

  /** `changedReplicas` holds those that have changed since their last check. Groups may share it. */
  constructor(group: string, private readonly changedReplicas = new WeakSet<Replica>()) {
    this.group = group;
  }

  /** The highest index that any replica has applied. */
  highestApplied: Index = 0;
  /** Called for every replica that is opened, after the oracle has instrumented that replica. */
  onReplicaInstrumented: ((replica: Replica) => void) | null = null;

  /**
   * Throws the first recorded violation, if there is one. Violations are recorded first and thrown
   * later, because the simulator would mistake an exception inside a simulated process for a crash
   * of that process.
   */
  throwIfBroken(): void {
    if (this.firstViolation !== null) throw this.firstViolation;
  }

  /** Records a violation. The next call of `throwIfBroken` throws it. */
  recordViolation(message: string, violation?: Violation): void {
    this.firstViolation ??= new BrokenInvariant(`group ${this.group}: ${message}`, { violation });
  }

  /**
   * Instruments a state machine, so that every command that it applies is compared with those of
   * the other replicas.
   */
  instrumentStateMachine(replica: ReplicaId, machine: StateMachine): StateMachine {
    const apply = machine.apply.bind(machine);
    machine.apply = (command, context) => {
      this.checkAppliedCommand(replica, command, context);
      return apply(command, context);
    };
    return machine;
  }

  /**
   * Instruments a replica, so that all input and output of its Raft core is checked against the
   * group's invariants. `clock` is the clock of its process.
   */
  instrumentReplica(replica: Replica, clock: Pick<SimClock, "wallClockJumps">): void {
    const { raft, store, appliedIndex } = replica;
    const { id } = replica.status();
    this.runCoreCheck(() =>
      this.invariants.started(id, { ...store.recovered, applied: appliedIndex })
    );
    let unsyncedSelfVotes: Ready[] = [];
    const takeReady = raft.takeReady.bind(raft);
    raft.takeReady = () => {
      const ready = takeReady();
      if (ready === null) return null;
      if (ready.hardState?.vote === id) unsyncedSelfVotes.push(ready);
      this.changedReplicas.add(replica);
      this.runCoreCheck(() => this.invariants.onReady(id, ready));
      return ready;
    };
    const step = raft.step.bind(raft);
    const timestampRate = new TimestampRateCheck(clock);
    raft.step = (input, nowMs) => {
      const { role, commitIndex, membership, lastIndex } = raft;
      if (input.kind === "synced" && unsyncedSelfVotes.length > 0) {
        const durable = unsyncedSelfVotes.filter(({ sequence }) => sequence <= input.sequence);
        unsyncedSelfVotes = unsyncedSelfVotes.slice(durable.length);
        this.runCoreCheck(() => durable.forEach((ready) => this.invariants.synced(id, ready)));
        for (const { hardState } of durable) this.recordVote(id, hardState!.term, id);
      }
      step(input, nowMs);
      // The invariants check each new commit index against the membership that was in effect before
      // the step. They must therefore observe every step in which a leader is elected, or changes
      // its commit index or its membership.
      const hasCommitOrMembershipChanged = raft.commitIndex !== commitIndex ||
        raft.membership !== membership;
      if (raft.role === "leader" && (hasCommitOrMembershipChanged || role !== "leader")) {
        this.runCoreCheck(() => this.invariants.observe(raft.status()));
      }
      // A proposal that the leader refuses, for example during a leadership transfer, gets no
      // timestamp.
      const hasNewTimestamp = input.kind === "propose" && raft.lastIndex > lastIndex;
      // The clocks of peers may advance the timestamps by any amount. `clocks/` checks that case.
      const isTooFast = hasNewTimestamp && !timestampRate.recordAndCheck(raft, replica.time, nowMs);
      if (isTooFast && !replica.time.isConfirmed) {
        this.recordViolation(
          `${id}: the timestamps of term ${raft.term} ran ahead of the monotonic clock`,
        );
      }
      // Ticks are frequent and usually change nothing, so they do not trigger a check.
      if (input.kind !== "tick" || raft.role !== role) this.changedReplicas.add(replica);
      if (input.kind !== "compacted") return;
      this.runCoreCheck(() => this.invariants.compacted(id, input.snapshot.last));
    };
    this.onReplicaInstrumented?.(replica);
  }

  /**
   * Records that a replica has sent a vote or an acknowledgement. From then on, the replica must
   * not forget it.
   */
  recordPromise(message: Message): void {
    this.runCoreCheck(() => this.invariants.recordResponse(message));
    if (message.kind === "append_response" && message.match !== null) {
      this.recordAcknowledgement(message.from, message.match, message.term);
    } else if (message.kind === "vote_response" && !message.preVote && message.granted) {
      this.recordVote(message.from, message.requestTerm, message.to);
    }
  }

  /**
   * Checks that a replica votes at most once per term, even across restarts (Raft paper, section
   * 5.2).
   */
  private recordVote(voter: ReplicaId, term: Term, candidate: ReplicaId): void {
    const key = `${voter}/${term}`;
    const previous = this.votes.get(key) ?? candidate;
    this.votes.set(key, previous);
    this.assertInvariant(
      previous === candidate,
      `one vote: ${voter} voted for ${previous} and for ${candidate} in term ${term}`,
      { rule: "oneVote" },
    );
  }

  /**
   * Records an acknowledgement that a replica sent to the leader of `term`. The acknowledgement
   * states that all entries up to `match` are durable.
   */
  private recordAcknowledgement(id: ReplicaId, match: Index, term: Term): void {
    const acknowledgements = this.acknowledgements.get(id) ?? [];
    acknowledgements.push({ index: match, term });
    this.acknowledgements.set(id, acknowledgements);
  }

  /** Checks one replica after a step of its process, unless the replica has not changed. */
  check(replica: Replica): void {
    if (!this.changedReplicas.delete(replica)) return;
    const { store } = replica;
    const status = replica.status();
    const { id, term, commit, last, firstIndex } = status;
    const previous = this.observedStates.get(id);
    this.assertInvariant(
      commit <= last.index,
      `${id}: the commit index ${commit} is beyond the end of its log`,
    );
    this.assertInvariant(
      replica.appliedIndex <= commit,
      `${id}: the replica applied an entry that is not committed`,
    );
    if (previous !== undefined) {
      this.assertInvariant(
        commit >= previous.commit,
        `${id}: the commit index went back from ${previous.commit}`,
        { rule: "committedStays" },
      );
      this.assertInvariant(
        replica.appliedIndex >= previous.applied,
        `${id}: the applied index went back`,
        { rule: "inOrder" },
      );
      this.assertInvariant(
        term >= previous.term,
        `${id}: the term went back from ${previous.term} to ${term}`,
        { rule: "monotonicTerms" },
      );
    }
    // The entries that a stored snapshot covers count as durable, even if they were never synced to
    // the log.
    this.checkAcknowledgements(id, term, Math.max(status.synced, firstIndex - 1));
    this.highestApplied = Math.max(this.highestApplied, replica.appliedIndex);
    const synced = { index: status.synced, term: store.termAt(status.synced) ?? 0 };
    this.observedStates.set(id, { commit, applied: replica.appliedIndex, term, synced });
    this.runCoreCheck(() => {
      checkState(status);
      this.invariants.observe(status);
    });
    this.throwIfBroken();
  }

  /**
   * Records that a replica was reopened, which resets its commit index and its applied index.
   * Returns the result of {@link lostStateOf}.
   */
  recordReopened(id: ReplicaId, hardState: HardState, last: LogId): LostState | null {
    const lostState = this.lostStateOf(id, hardState, last);
    this.acknowledgements.delete(id);
    // All entries of a newly opened log are durable. The oracle records this now, because `check`
    // skips a replica until that replica changes.
    this.observedStates.set(id, { commit: 0, applied: 0, term: hardState.term, synced: last });
    return lostState;
  }

  /**
   * Returns a description of the loss if a replica's log lacks a vote or entries that the replica
   * had reported as durable. Returns null otherwise.
   */
  lostStateOf(id: ReplicaId, hardState: HardState, last: LogId): LostState | null {
    const previous = this.observedStates.get(id);
    if (previous === undefined) return null;
    const { synced } = previous;
    if (last.term < synced.term || (last.term === synced.term && last.index < synced.index)) {
      return {
        message: `durability: ${id} had synced entry ${synced.index} and now ends at ${last.index}`,
        rule: "durable",
        incident: { kind: "lost_entries", server: id, entry: synced.index, end: last.index },
      };
    }
    for (const [key, candidate] of this.votes) {
      const [voter, termText] = key.split("/");
      const term = Number(termText);
      if (voter !== id || term < hardState.term) continue;
      if (term > hardState.term || hardState.vote !== candidate) {
        return {
          message: `durability: ${id} forgot its vote for ${candidate} in term ${term}`,
          rule: "durable",
          incident: { kind: "lost_vote", server: id, candidate, term },
        };
      }
    }
    return null;
  }

  /**
   * Records that a replica restarts empty under the same identity, after its group has removed it.
   * The replica's earlier votes and acknowledgements no longer bind it, so it may vote a second
   * time in the same term. The second vote is harmless. A majority of the other replicas committed
   * the removal, and that majority votes for no candidate whose log lacks the removal.
   */
  recordRecreated(id: ReplicaId): void {
    this.observedStates.delete(id);
    this.acknowledgements.delete(id);
    this.invariants.onRecreated(id);
    for (const key of [...this.votes.keys()]) if (key.startsWith(`${id}/`)) this.votes.delete(key);
  }

  /**
   * Checks the Log Matching property (Raft paper, section 5.3). If two logs contain the same index
   * and term, all earlier entries are also equal.
   */
  checkLogMatching(left: Replica, right: Replica): void {
    const firstCommonIndex = Math.max(left.store.firstIndex(), right.store.firstIndex());
    let lastMatchingIndex = Math.min(left.store.lastIndex(), right.store.lastIndex());
    while (
      lastMatchingIndex >= firstCommonIndex &&
      left.store.termAt(lastMatchingIndex) !== right.store.termAt(lastMatchingIndex)
    ) lastMatchingIndex -= 1;
    for (let index = firstCommonIndex; index < lastMatchingIndex; index += 1) {
      this.assertInvariant(
        left.store.termAt(index) === right.store.termAt(index),
        `log matching: two logs are equal at index ${lastMatchingIndex}, but differ at index ${index}`,
        { rule: "logMatching" },
      );
    }
    this.throwIfBroken();
  }

  private checkAppliedCommand(
    replica: ReplicaId,
    command: Uint8Array,
    context: ApplyContext,
  ): void {
    const first = this.commands.get(context.index);
    if (first === undefined) {
      this.commands.set(context.index, {
        context: { ...context },
        command: copyTemporary(command),
      });
      return;
    }
    this.assertInvariant(
      first.context.term === context.term && first.context.timeMs === context.timeMs &&
        first.context.level === context.level &&
        equalBytes(first.command, command),
      `state machine safety: ${replica} applied another command at index ${context.index}`,
      {
        rule: "sameCommands",
        incident: { kind: "other_command", server: replica, index: context.index },
      },
    );
  }

  /**
   * Checks that all entries that a replica has acknowledged are durable. Acknowledgements to the
   * leader of an earlier term are exempt, because a newer leader may have replaced those entries
   * since. Such an acknowledgement was correct when it was sent, and the deposed leader can no
   * longer use it to commit an entry.
   */
  private checkAcknowledgements(id: ReplicaId, term: Term, durable: Index): void {
    for (const acknowledged of this.acknowledgements.get(id) ?? []) {
      this.assertInvariant(
        acknowledged.term < term || acknowledged.index <= durable,
        `durability: ${id} acknowledged entry ${acknowledged.index}, ` +
          `but synced only up to entry ${durable}`,
        {
          rule: "durable",
          incident: {
            kind: "early_acknowledgement",
            server: id,
            entry: acknowledged.index,
            durable,
          },
        },
      );
    }
    this.acknowledgements.delete(id);
  }

  /**
   * Runs one of the Raft core's invariant checks. A failed assertion is recorded as a violation
   * instead of being thrown, so that it does not crash the simulated process.
   */
  private runCoreCheck(check: () => void): void {
    try {
      check();
    } catch (error) {
      if (!(error instanceof AssertionError)) throw error;
      this.recordViolation(error.message, violationOf(error));
    }
  }

  private assertInvariant(holds: boolean, message: string, violation?: Violation): void {
    if (!holds) this.recordViolation(message, violation);
  }
}

/** Checks how fast the log timestamps of one leader advance, compared with its monotonic clock. */
class TimestampRateCheck {
  private last: {
    readonly term: Term;
    readonly timestampMs: number;
    readonly nowMs: number;
    readonly jumps: number;
  } | null = null;

  constructor(private readonly clock: Pick<SimClock, "wallClockJumps">) {}

  /** Records the current timestamp, and returns false if it has advanced faster than allowed. */
  recordAndCheck(
    { term, lastTimeMs }: Pick<Replica["raft"], "term" | "lastTimeMs">,
    { clusterSteps, settledSteps }: Replica["time"],
    nowMs: number,
  ) {
    const { last, clock: { wallClockJumps } } = this;
    this.last = { term, timestampMs: lastTimeMs, nowMs, jumps: wallClockJumps };
    if (last === null || last.term !== term || last.timestampMs === 0) return true;
    const slewedMs = (nowMs - last.nowMs) * (1 + SLEW);
    // A leader may advance its timestamps by up to `MAX_STEP_MS` at once to follow a jump of its
    // wall clock. The check allows one such step for each jump since the last timestamp. It allows
    // one more step for an earlier, larger jump, which the leader follows gradually until the
    // remaining difference fits into one step.
    const steppedMs = (1 + wallClockJumps - last.jumps) * MAX_STEP_MS;
    // A jump that has outlasted its distrust is followed in one time step.
    const followedMs = [clusterSteps, settledSteps].map((steps) =>
      steps.between(last.timestampMs, lastTimeMs).reduce((sum, { stepMs }) => sum + stepMs, 0)
    );
    return lastTimeMs - last.timestampMs <= slewedMs + steppedMs + Math.max(...followedMs) + 1;
  }
}
