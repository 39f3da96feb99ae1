/**
 * This module runs commands and queries against a replicated state machine from any of its nodes. A
 * command is forwarded to the leader under this node's session, so it is safe to retry after a lost
 * response or a leader change. A query is answered according to the {@link ReadMode}.
 *
 * Every call ends within its deadline. `unavailable` guarantees that the command has no effect, now
 * or later. `outcome_unknown` means that a leader may have received the command but did not
 * respond.
 */

import { binary, record } from "../../base/encoding/codec.ts";
import { Backoff, type BackoffRange } from "../../base/async/backoff.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { errorReason } from "../../base/async/failures.ts";
import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import type { Random } from "../../base/prng.ts";
import { MAX_OVERDUE_MS, Retry, withTimeout } from "../../base/async/retry.ts";
import { sentence, type Text } from "../../base/text/sentence.ts";
import type { Replica } from "../multiraft/replica.ts";
import { estimatedBytesOf, QueryRunner } from "./query_runner.ts";
import { Forwarding } from "./forwarding.ts";
import { forwardToLeader, type NodeContext, stoppedError } from "./context.ts";
import {
  openedSession,
  openSessionCommand,
  sessionCommand,
  type SessionId,
  SessionMachine,
  sessionResponses,
} from "./sessions.ts";
import { SessionWindow } from "./session_window.ts";
import { type Outcome, responseOf, TurnBatches } from "./turn_batches.ts";

/**
 * The way in which queries are answered:
 * - `index`: Any node answers after obtaining a read index from the leader.
 * - `lease`: Only the leader answers, and other nodes redirect to it. It reads locally while it
 *   holds the lease, and otherwise uses a read index.
 * - `stale`: Any node answers from its current state.
 */
export type ReadMode = "index" | "lease" | "stale";

export interface GroupServiceOptions extends Omit<NodeContext, "logger"> {
  readonly random: Random;
  /** Returns what the node is waiting for while it has no replica. */
  readonly waitingFor?: () => Text;
  /** The read mode. The default is `index`. */
  readonly reads?: ReadMode | undefined;
}

/** The method with which a node forwards a session command to the leader. */
export const PROPOSE_METHOD = "group.propose";
const proposeCodec = record({ command: binary });

/** The range of the exponential backoff between retries. */
const RETRY_BACKOFF: BackoffRange = { firstMs: 4, longestMs: 60 };
/**
 * The default deadline of a command or query, including retries. It is the documented maximum
 * response time minus a margin for the network.
 */
const DEADLINE_MS = limits.responseMs - 500;
/**
 * The maximum size of a command. One that does not fit into a frame to a follower would crash the
 * leader.
 */
const MAX_COMMAND_BYTES = limits.peerFrameBytes - limits.appendBytes;
/**
 * The memory limit for pending commands, and separately for pending queries. A request is admitted
 * whenever memory use is below the limit, even if that request takes the total above it.
 */
const MAX_PENDING_BYTES = 2 * limits.uncommittedBytes;
/** The approximate memory overhead of a pending call. */
const CALL_BYTES = 3 * 1024;

export class GroupService {
  private session: Promise<SessionId> | null = null;
  /** The last session that was opened, or null while none is usable. */
  private openedSessionId: SessionId | null = null;
  private readonly window: SessionWindow;
  private readonly forwarding: Forwarding;

  private readonly commandBatches: TurnBatches;
  private readonly queryBatches: TurnBatches;
  private readonly staleBatches: TurnBatches;
  private readonly queryRunner: QueryRunner;
  /**
   * The memory held by pending requests. It is counted separately, so that commands waiting for a
   * quorum do not block queries.
   */
  private readonly waitingBytes = { commands: 0, queries: 0 };

  constructor(private readonly options: GroupServiceOptions) {
    const { clock, reads: readMode = "index" } = options;
    this.window = new SessionWindow(clock);
    this.forwarding = new Forwarding(clock);
    this.queryRunner = new QueryRunner(clock);
    this.commandBatches = new TurnBatches(
      clock,
      { bytes: limits.batchedCommandsBytes, count: limits.batchedCommands },
      (commands, endMs) => this.runCommandBatch(commands, endMs),
    );
    const unbounded = { bytes: Infinity, count: Infinity };
    const batchesFor = (mode: ReadMode) =>
      new TurnBatches(
        clock,
        unbounded,
        (queries, endMs) => this.runQueryBatch(queries, mode, endMs),
      );
    this.queryBatches = batchesFor(readMode);
    this.staleBatches = batchesFor("stale");
  }

  /**
   * Runs a command exactly once and resolves with the state machine's response. `deadlineMs`
   * overrides the default timeout.
   */
  async command(command: Uint8Array, deadlineMs: number = DEADLINE_MS): Promise<Packable> {
    return responseOf(await this.commands([command], deadlineMs));
  }

  /**
   * Runs several commands exactly once. The outcomes are in the order of the commands, but the
   * commands may take effect in any order, because they may be split across entries. Rejects with
   * `overloaded` if pending commands use too much memory.
   */
  commands(
    commands: readonly Uint8Array[],
    deadlineMs: number = DEADLINE_MS,
  ): Promise<readonly Outcome[]> {
    return this.add("commands", this.commandBatches, commands, deadlineMs);
  }

  /** Runs a query. With `stale`, it uses this node's current state even if that is outdated. */
  async query(
    query: Uint8Array,
    stale: boolean = false,
    deadlineMs: number = DEADLINE_MS,
  ): Promise<Packable> {
    return responseOf(await this.queries([query], stale, deadlineMs));
  }

  /** Runs several queries. All queries of one event-loop turn share one read index. */
  queries(
    queries: readonly Uint8Array[],
    stale: boolean = false,
    deadlineMs: number = DEADLINE_MS,
  ): Promise<readonly Outcome[]> {
    const batches = stale ? this.staleBatches : this.queryBatches;
    return this.add("queries", batches, queries, deadlineMs);
  }

  private async add(
    kind: "commands" | "queries",
    batches: TurnBatches,
    contents: readonly Uint8Array[],
    deadlineMs: number,
  ): Promise<readonly Outcome[]> {
    if (this.waitingBytes[kind] >= MAX_PENDING_BYTES) {
      const state = "too much memory is held by pending requests";
      throw new TrilogError("overloaded", `Cannot accept request: ${state}`);
    }
    const bytes = CALL_BYTES + estimatedBytesOf(contents);
    this.waitingBytes[kind] += bytes;
    try {
      return await batches.add(contents, this.options.clock.monotonicMs() + deadlineMs);
    } finally {
      this.waitingBytes[kind] -= bytes;
    }
  }

  /** Replicates many commands as one log entry. */
  private async runCommandBatch(
    commands: readonly Uint8Array[],
    endMs: number,
  ): Promise<readonly Packable[]> {
    for (;;) {
      const session = await this.openSession(endMs);
      try {
        return await this.runInSession(session, commands, endMs);
      } catch (thrown) {
        const error = toTrilogError(thrown);
        if (this.options.hasStopped?.() && !error.outcomeUnknown) throw stoppedError();
        // The session expired before these commands were ever sent under it, so they can be retried
        // in a new one.
        if (error.code !== "session_expired") throw error;
        if (this.openedSessionId === session) this.openedSessionId = this.session = null;
      }
    }
  }

  private async runQueryBatch(
    queries: readonly Uint8Array[],
    readMode: ReadMode,
    endMs: number,
  ): Promise<readonly Outcome[]> {
    try {
      if (readMode === "lease") return await this.queryUnderLease(queries, endMs);
      return await this.withRetries(endMs, async () => {
        const replica = this.replica();
        if (readMode === "index") await this.withDeadline(endMs, replica.readBarrier());
        return await this.queryRunner.run({ queries, machine: replica.machine, endMs });
      });
    } catch (thrown) {
      const error = toTrilogError(thrown);
      // A read has no effect, so its outcome is never unknown.
      throw error.outcomeUnknown ? this.unavailable(error) : error;
    }
  }

  private async queryUnderLease(
    queries: readonly Uint8Array[],
    endMs: number,
  ): Promise<readonly Outcome[]> {
    const result = await this.withRetries(endMs, () => this.tryLeaseRead(queries, endMs));
    if (!("leader" in result)) return result;
    throw new TrilogError(
      "not_leader",
      "Cannot read on this node: only the leader serves reads, and the leader is " +
        `${result.leader}`,
      result,
    );
  }

  /**
   * Returns the outcomes, or the address of the leader if this node cannot answer. After the lease
   * check or the read barrier, the state machine contains everything that was committed before the
   * queries arrived. The queries may therefore run over several event-loop turns, even if the lease
   * expires meanwhile.
   */
  private async tryLeaseRead(
    queries: readonly Uint8Array[],
    endMs: number,
  ): Promise<readonly Outcome[] | { readonly leader: string }> {
    const replica = this.replica();
    if (!replica.mayReadLocally) {
      if (!replica.isLeader) {
        const leader = replica.leaderAddress();
        if (leader !== undefined) return { leader };
        throw new TrilogError("unavailable", "Cannot read: no leader is known");
      }
      // A failed leadership transfer disables the lease for the rest of the term, but a read index
      // still works.
      await this.withDeadline(endMs, replica.readBarrier());
    }
    return await this.queryRunner.run({ queries, machine: replica.machine, endMs });
  }

  /** Serves {@link PROPOSE_METHOD} by replicating another node's session command. */
  async servePropose(params: Packable): Promise<Packable> {
    return await this.propose(proposeCodec.decode(params, "proposal").command);
  }

  /** Replicates a session command. Rejects if this node is not the leader. */
  private async propose(command: Uint8Array): Promise<Packable> {
    const { length } = command;
    if (length > MAX_COMMAND_BYTES) {
      const state = `it has ${length} bytes and the limit is ${MAX_COMMAND_BYTES}`;
      throw new TrilogError("frame_too_large", `Cannot replicate command: ${state}`);
    }
    return (await this.replica().propose(command)).response;
  }

  private async openSession(endMs: number): Promise<SessionId> {
    for (;;) {
      const isOpener = this.session === null;
      const opening = this.session ?? this.beginSession(endMs);
      try {
        return await this.withDeadline(endMs, opening);
      } catch (thrown) {
        const error = toTrilogError(thrown);
        // Another command with an earlier deadline had started opening the session, so try again.
        if (!isOpener && error.code !== "deadline_exceeded") continue;
        // Opening a session twice is harmless, and the user's command was certainly not sent.
        throw this.unavailable(error);
      }
    }
  }

  /**
   * Opens a session for all commands that wait for one. If that fails, the next command tries
   * again.
   */
  private beginSession(endMs: number): Promise<SessionId> {
    const opening = this.submit(openSessionCommand(), openedSession, endMs)
      .then((session) => this.openedSessionId = session);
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
    const bytes = commands.reduce((sum, { length }) => sum + length, 0);
    let sequence: number;
    try {
      sequence = await this.window.acquire(endMs, bytes);
    } catch (thrown) {
      const error = toTrilogError(thrown);
      throw error.code === "unavailable" ? this.unavailable(error) : error;
    }
    const lowestUnacknowledged = this.window.lowest;
    try {
      const request = sessionCommand({ session, sequence, lowestUnacknowledged, commands });
      try {
        return await this.submit(request, sessionResponses, endMs);
      } catch (thrown) {
        if (request.length > MAX_COMMAND_BYTES || !isFrameTooLarge(thrown)) throw thrown;
        return await this.localResponses(session, sequence, commands.length, endMs);
      }
    } finally {
      this.window.release(sequence);
    }
  }

  /**
   * Returns this replica's responses to commands that the leader has applied, but whose responses
   * did not fit into a frame. The session keeps them until the sequence number is released.
   */
  private async localResponses(
    session: SessionId,
    sequence: number,
    count: number,
    endMs: number,
  ): Promise<readonly Packable[]> {
    await this.runQueryBatch([], "index", endMs).catch(
      ignoreBecause("missing responses are reported"),
    );
    const machine = this.options.replica()?.machine;
    const responses = machine instanceof SessionMachine
      ? machine.responsesTo(session, sequence)
      : undefined;
    if (responses?.length === count) return responses;
    const reason = "the leader's response was too large, and this node does not have its own yet";
    throw new TrilogError("outcome_unknown", `Cannot determine the outcome of command: ${reason}`);
  }

  /** Sends a session command to the leader, retrying until it is applied or the deadline passes. */
  private submit<T>(
    command: Uint8Array,
    read: (response: Packable) => T,
    endMs: number,
  ): Promise<T> {
    let attempts = 0;
    return this.withRetries(endMs, async () => {
      if (attempts++ > 0 && this.options.clock.monotonicMs() > endMs + MAX_OVERDUE_MS) {
        throw new TrilogError("unavailable", "Cannot repeat command: its time has run out");
      }
      return read(await this.submitOnce(command, endMs));
    });
  }

  private async submitOnce(command: Uint8Array, endMs: number): Promise<Packable> {
    const replica = this.replica();
    if (replica.isLeader) return await this.withDeadline(endMs, this.propose(command));
    const { leader: id } = replica.raft;
    const leader = id === null ? undefined : this.options.addressOf(id);
    if (id === null || leader === undefined) {
      throw new TrilogError("unavailable", "Cannot reach the leader: no leader is known");
    }
    replica.onLeaderKnown = this.forwarding.follow;
    const params = proposeCodec.encode({ command });
    return await this.forwarding.attempt(
      id,
      endMs,
      (deadlineMs) => forwardToLeader(this.options, leader, PROPOSE_METHOD, params, { deadlineMs }),
    );
  }

  /**
   * Retries an attempt after retryable errors. Throws `outcome_unknown` if any failed attempt may
   * have taken effect.
   */
  private async withRetries<T>(endMs: number, attempt: () => Promise<T>): Promise<T> {
    const { clock, random } = this.options;
    const backoff = new Backoff(random, RETRY_BACKOFF);
    const retry = new Retry(clock, endMs);
    const result = await retry.run(attempt, (error) => error.retryable ? backoff.next() : null);
    if (result.kind === "answered") return result.response;
    const error = result.error!;
    if (retry.mayHaveHappened) {
      const message = sentence`Cannot determine the outcome of command: ${errorReason(error)}`;
      throw new TrilogError("outcome_unknown", message, { cause: error });
    }
    throw result.kind === "expired" ? this.unavailable(error) : error;
  }

  private withDeadline<T>(endMs: number, work: Promise<T>): Promise<T> {
    const { clock } = this.options;
    const timeoutError = () =>
      new TrilogError("deadline_exceeded", "Cannot complete request: no quorum answered");
    return withTimeout(clock, endMs - clock.monotonicMs(), work, timeoutError);
  }

  private replica(): Replica {
    if (this.options.hasStopped?.()) throw stoppedError();
    const replica = this.options.replica();
    if (replica !== null) return replica;
    const reason = this.options.waitingFor?.() ?? "it is contacting its peers";
    const state = sentence`this node has not joined a cluster yet, ${reason}`;
    throw new TrilogError("unavailable", sentence`Cannot serve: ${state}`);
  }

  private unavailable(cause: TrilogError): TrilogError {
    if (this.options.hasStopped?.()) return stoppedError();
    if (cause.code === "disk_full") return cause;
    const unreachableVoters = this.options.replica()?.missingQuorum() ?? null;
    if (unreachableVoters === null && cause.code === "unavailable") return cause;
    const message = sentence`Cannot reach a quorum: ${unreachableVoters ?? errorReason(cause)}`;
    const subcode = unreachableVoters === null ? undefined : "missing_quorum";
    return new TrilogError("unavailable", message, { cause, subcode });
  }
}

/** After an attempt without an answer, the last attempt's error is only the cause. */
function isFrameTooLarge(thrown: unknown): boolean {
  return thrown instanceof TrilogError &&
    (thrown.code === "frame_too_large" || isFrameTooLarge(thrown.cause));
}
