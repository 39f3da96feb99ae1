/**
 * Commands and questions to a replicated machine from any of its nodes. A command goes to the
 * leader wherever that is, under this node's own session, so repeating it after a lost answer or a
 * change of leader is harmless; a question is answered as the {@link ReadMode} says.
 *
 * Every call ends within its deadline. `unavailable` promises that nothing happened and nothing
 * will; `outcome_unknown` says that the command was handed to a leader whose answer is missing.
 */

import { binary, record } from "../../base/codec.ts";
import { Backoff, type PauseRange } from "../../base/backoff.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { stateOf } from "../../base/failures.ts";
import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/msgpack.ts";
import type { Random } from "../../base/prng.ts";
import { Retry, within } from "../../base/retry.ts";
import type { Replica } from "../multiraft/replica.ts";
import { Answering, weightOf } from "./answers.ts";
import type { NodeContext } from "./context.ts";
import {
  openedSession,
  openSessionCommand,
  sessionAnswers,
  sessionCommand,
  type SessionId,
} from "./sessions.ts";
import { SessionWindow } from "./session_window.ts";
import { answerOf, type Outcome, TurnBatches } from "./turn_batches.ts";

/**
 * How questions are answered. `index`: by any node, after asking the leader for a read index.
 * `lease`: by the leader only, from its state and clock alone while it holds the lease, else as by
 * `index`; other nodes name the leader. `stale`: by any node from its present state.
 */
export type ReadMode = "index" | "lease" | "stale";

export interface GroupServiceOptions extends Omit<NodeContext, "logger"> {
  readonly random: Random;
  /** What the node waits for while there is no replica. */
  readonly waitingFor?: () => string;
  /** Default: `index`. */
  readonly reads?: ReadMode | undefined;
}

/** Method by which a node hands an enveloped command to the leader's node. */
export const PROPOSE_METHOD = "group.propose";
const proposeCodec = record({ command: binary });

/** Wait before a repeat: drawn from this range and doubled up to the longest. */
const PAUSES: PauseRange = { firstMs: 4, longestMs: 60 };
/** A leader that does not answer for this long is asked again, or another one is. */
const ATTEMPT_MS = 1_500;
/** Time for one command or question, all its repeats included: what was promised, less the way. */
const DEADLINE_MS = limits.answerMs - 500;
/** One that no frame to a follower can hold would end the leader's process. */
const LONGEST_COMMAND_BYTES = limits.peerFrameBytes - limits.appendBytes;
/** Commands that wait, and questions that do: what begins below this may go beyond it. */
const MOST_WAITING_BYTES = 2 * limits.uncommittedBytes;
/** About what a call takes while it waits, beside its content. */
const CALL_BYTES = 3 * 1024;

export class GroupService {
  private session: Promise<SessionId> | null = null;
  /** The session of the last opening that succeeded; null while none is usable. */
  private opened: SessionId | null = null;
  private readonly window: SessionWindow;

  private readonly commandBatches: TurnBatches;
  private readonly questionBatches: TurnBatches;
  private readonly staleBatches: TurnBatches;
  private readonly answering: Answering;
  /** What those take that have no outcome yet. Commands that wait for a quorum keep no question out. */
  private readonly waitingBytes = { commands: 0, questions: 0 };

  constructor(private readonly options: GroupServiceOptions) {
    const { clock, reads = "index" } = options;
    this.window = new SessionWindow(clock);
    this.answering = new Answering(clock);
    this.commandBatches = new TurnBatches(
      clock,
      { bytes: limits.batchedCommandsBytes, count: limits.batchedCommands },
      (commands, endMs) => this.runTogether(commands, endMs),
    );
    const unbounded = { bytes: Infinity, count: Infinity };
    const answerBy = (mode: ReadMode) =>
      new TurnBatches(clock, unbounded, (asked, endMs) => this.answerTogether(asked, mode, endMs));
    this.questionBatches = answerBy(reads);
    this.staleBatches = answerBy("stale");
  }

  /**
   * Runs a command exactly once; resolves with the machine's answer. `deadlineMs` is the time for
   * it where that is not the usual one.
   */
  async command(command: Uint8Array, deadlineMs: number = DEADLINE_MS): Promise<Packable> {
    return answerOf(await this.commands([command], deadlineMs));
  }

  /**
   * The same for several commands. Their outcomes are in their order, but they may take effect in
   * any: they are a client's concurrent calls, and may go into several entries. Rejects with
   * `overloaded` where those that wait take too much memory.
   */
  commands(
    commands: readonly Uint8Array[],
    deadlineMs: number = DEADLINE_MS,
  ): Promise<readonly Outcome[]> {
    return this.add("commands", this.commandBatches, commands, deadlineMs);
  }

  /** Answers a question about the state; `stale` takes whatever this node has. */
  async query(
    question: Uint8Array,
    stale: boolean = false,
    deadlineMs: number = DEADLINE_MS,
  ): Promise<Packable> {
    return answerOf(await this.queries([question], stale, deadlineMs));
  }

  /** The same for several questions: one read index serves all that a turn brings. */
  queries(
    questions: readonly Uint8Array[],
    stale: boolean = false,
    deadlineMs: number = DEADLINE_MS,
  ): Promise<readonly Outcome[]> {
    const batches = stale ? this.staleBatches : this.questionBatches;
    return this.add("questions", batches, questions, deadlineMs);
  }

  private async add(
    kind: "commands" | "questions",
    batches: TurnBatches,
    contents: readonly Uint8Array[],
    deadlineMs: number,
  ): Promise<readonly Outcome[]> {
    if (this.waitingBytes[kind] >= MOST_WAITING_BYTES) {
      const state = "those that wait take all the memory for them";
      throw new TrilogError("overloaded", `Cannot take request: ${state}`);
    }
    const bytes = CALL_BYTES + weightOf(contents);
    this.waitingBytes[kind] += bytes;
    try {
      return await batches.add(contents, this.options.clock.monotonicMs() + deadlineMs);
    } finally {
      this.waitingBytes[kind] -= bytes;
    }
  }

  /** Makes one entry of many commands. */
  private async runTogether(
    commands: readonly Uint8Array[],
    endMs: number,
  ): Promise<readonly Packable[]> {
    for (;;) {
      const session = await this.openSession(endMs);
      try {
        return await this.runInSession(session, commands, endMs);
      } catch (thrown) {
        const error = toTrilogError(thrown);
        // The group forgot the session before these commands were ever handed over under it.
        if (error.code !== "session_expired") throw error;
        if (this.opened === session) this.opened = this.session = null;
      }
    }
  }

  private async answerTogether(
    questions: readonly Uint8Array[],
    reads: ReadMode,
    endMs: number,
  ): Promise<readonly Outcome[]> {
    try {
      if (reads === "lease") return await this.answerUnderLease(questions, endMs);
      return await this.repeat(endMs, async () => {
        const replica = this.replica();
        if (reads === "index") await this.within(endMs, replica.readBarrier());
        return await this.answering.answer({ questions, machine: replica.machine, endMs });
      });
    } catch (thrown) {
      const error = toTrilogError(thrown);
      // Reading changes nothing: whatever the reason, it is certain that nothing happened.
      throw error.outcomeUnknown ? this.unavailable(error) : error;
    }
  }

  private async answerUnderLease(
    questions: readonly Uint8Array[],
    endMs: number,
  ): Promise<readonly Outcome[]> {
    const found = await this.repeat(endMs, () => this.leasedAnswers(questions, endMs));
    if (!("leader" in found)) return found;
    throw new TrilogError("not_leader", `Cannot read here: the leader is ${found.leader}`, found);
  }

  /**
   * The answers, or the address of the node that can give them. Under a lease, too, the machine then
   * contains all that was committed before the questions came: answers may take several turns.
   */
  private async leasedAnswers(
    questions: readonly Uint8Array[],
    endMs: number,
  ): Promise<readonly Outcome[] | { readonly leader: string }> {
    const replica = this.replica();
    if (!replica.mayAnswerAlone) {
      if (!replica.isLeader) {
        const leader = replica.leaderAddress();
        if (leader !== undefined) return { leader };
        throw new TrilogError("unavailable", "Cannot read: no leader is known");
      }
      // A transfer that failed has given the lease up for the whole term: a quorum still answers.
      await this.within(endMs, replica.readBarrier());
    }
    return await this.answering.answer({ questions, machine: replica.machine, endMs });
  }

  /** Serves {@link PROPOSE_METHOD}: replicates a command that another node enveloped. */
  async servePropose(params: Packable): Promise<Packable> {
    return await this.propose(proposeCodec.decode(params, "proposal").command);
  }

  /** Replicates an enveloped command from here; rejects where this node does not lead. */
  private async propose(command: Uint8Array): Promise<Packable> {
    const { length } = command;
    if (length > LONGEST_COMMAND_BYTES) {
      const state = `it has ${length} bytes and the limit is ${LONGEST_COMMAND_BYTES}`;
      throw new TrilogError("frame_too_large", `Cannot replicate command: ${state}`);
    }
    return (await this.replica().propose(command)).answer;
  }

  private async openSession(endMs: number): Promise<SessionId> {
    for (;;) {
      const isOwn = this.session === null;
      const opening = this.session ?? this.beginSession(endMs);
      try {
        return await this.within(endMs, opening);
      } catch (thrown) {
        const error = toTrilogError(thrown);
        // Another command had begun it, with less time left than this one has.
        if (!isOwn && error.code !== "deadline_exceeded") continue;
        // A session opened twice does no harm, so the user's command certainly did not happen.
        throw this.unavailable(error);
      }
    }
  }

  /** Begins a session for all commands that wait for one; where that fails, the next begins another. */
  private beginSession(endMs: number): Promise<SessionId> {
    const opening = this.submit(openSessionCommand(), openedSession, endMs)
      .then((session) => this.opened = session);
    opening.catch(() => {
      if (this.session === opening) this.session = null;
    });
    return this.session = opening;
  }

  private async runInSession(
    session: SessionId,
    commands: readonly Uint8Array[],
    endMs: number,
  ): Promise<readonly Packable[]> {
    const sequence = await this.window.take(endMs);
    const lowestUnacknowledged = this.window.lowest;
    try {
      const request = sessionCommand({ session, sequence, lowestUnacknowledged, commands });
      return await this.submit(request, sessionAnswers, endMs);
    } finally {
      this.window.release(sequence);
    }
  }

  /** Hands a session command to the leader until it is applied or the time is over. */
  private submit<T>(
    command: Uint8Array,
    read: (answer: Packable) => T,
    endMs: number,
  ): Promise<T> {
    return this.repeat(endMs, async () => read(await this.submitOnce(command, endMs)));
  }

  private async submitOnce(command: Uint8Array, endMs: number): Promise<Packable> {
    const replica = this.replica();
    if (replica.isLeader) return await this.within(endMs, this.propose(command));
    const { leader: id } = replica.raft;
    const leader = id === null ? undefined : this.options.addressOf(id);
    if (leader === undefined) {
      throw new TrilogError("unavailable", "Cannot reach the leader: none is known");
    }
    const deadlineMs = Math.min(ATTEMPT_MS, endMs - this.options.clock.monotonicMs());
    const params = proposeCodec.encode({ command });
    return await this.options.caller.call(leader, PROPOSE_METHOD, params, { deadlineMs });
  }

  /** Repeats what may be repeated, and says whether any attempt may have had an effect. */
  private async repeat<T>(endMs: number, attempt: () => Promise<T>): Promise<T> {
    const { clock, random } = this.options;
    const backoff = new Backoff(random, PAUSES);
    const retry = new Retry(clock, endMs);
    const ending = await retry.run(attempt, (error) => error.retryable ? backoff.next() : null);
    if (ending.kind === "answered") return ending.answer;
    const error = ending.error!;
    if (retry.mayHaveHappened) {
      const message = `Cannot determine the outcome of command: ${stateOf(error)}`;
      throw new TrilogError("outcome_unknown", message, { cause: error });
    }
    throw ending.kind === "expired" ? this.unavailable(error) : error;
  }

  private within<T>(endMs: number, work: Promise<T>): Promise<T> {
    const { clock } = this.options;
    const late = () =>
      new TrilogError("deadline_exceeded", "Cannot complete request: no quorum answered");
    return within(clock, endMs - clock.monotonicMs(), work, late);
  }

  private replica(): Replica {
    const replica = this.options.replica();
    if (replica !== null) return replica;
    const reason = this.options.waitingFor?.() ?? "it asks its peers";
    const state = `this node has not joined a cluster yet, ${reason}`;
    throw new TrilogError("unavailable", `Cannot serve: ${state}`);
  }

  private unavailable(cause: TrilogError): TrilogError {
    if (cause.code === "disk_full") return cause;
    const missing = this.options.replica()?.missingQuorum() ?? null;
    if (missing === null && cause.code === "unavailable") return cause;
    const message = `Cannot reach a quorum: ${missing ?? stateOf(cause)}`;
    return new TrilogError("unavailable", message, { cause });
  }
}
