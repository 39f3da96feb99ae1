/**
 * This module implements the clients of an application that uses client sessions. They send
 * commands and reads, retry a command with the same request id, and record the responses.
 * `session_system.ts` compares the responses with the log.
 */

import { TrilogError } from "../../../base/errors.ts";
import type { Prng } from "../../../base/prng.ts";
import type { Index } from "../../../consensus/raft/types.ts";
import type { StateMachine } from "../../../consensus/multiraft/state_machine.ts";
import type { CommandRecorder, LoggedCommand } from "./command_watch.ts";
import { type ClientBehavior, DEFAULT_CLIENT_BEHAVIOR } from "../options.ts";
import type { SimProcess } from "../process.ts";
import type { ClusterAccess, ReplicaEnvironment, SimClient } from "./system.ts";
import type { GroupService } from "../../../consensus/node/group_service.ts";

/** The maximum number of attempts for one mutation, which is a command that a client sends. */
const MAX_ATTEMPTS = 6;

/** The requests that clients send, and the reference model that checks the responses. */
export interface WorkloadSpec<Command, Query, Answer, Machine extends StateMachine> {
  newMachine(): Machine;
  newReference(): Reference<Command, Query, Answer>;
  /** Starts the background work of a node, if the application has any. */
  startBackgroundWork(
    machine: Machine,
    environment: ReplicaEnvironment,
    service: GroupService,
  ): void;
  /** The application's codecs. */
  readonly app: {
    encodeCommand(command: Command): Uint8Array;
    decodeCommand(bytes: Uint8Array): Command | null;
    encodeQuery(query: Query): Uint8Array;
    decodeResponse(bytes: Uint8Array): Answer;
  };
  /** Returns the request id of a command, or null if the command did not come from a client. */
  requestIdOf(command: Command): string | null;
  drawCommand(random: Prng, requestId: string): Command;
  drawQuery(random: Prng): Query;
  /**
   * Returns a command that a group must accept after all faults have ended. `probeQuery` is a query
   * that the group must then answer.
   */
  probeCommand(random: Prng, requestId: string): Command;
  readonly probeQuery: Query;
}

/**
 * A reference model, which derives the expected results from the commands in one group's log by the
 * simplest possible rules.
 */
export interface Reference<Command, Query, Answer> {
  /** Applies the next command of the log. `isFirstAttempt` is true if its request id is new. */
  apply(applied: LoggedCommand<Command>, isFirstAttempt: boolean): void;
  /** The index at which each version of the state begins, in ascending order from 0. */
  readonly versions: readonly Index[];
  /**
   * Describes how a response differs from the expected one, or returns null if it is correct.
   * `index` is the log index at which the request first appears, because retries can repeat it.
   */
  checkResponse(index: Index, command: Command, answer: Answer): string | null;
  /** Returns whether a response to a query is correct in the given version. */
  isCorrectIn(version: number, query: Query, answer: Answer): boolean;
}

/** A mutation and its outcome. */
interface Mutation<Command, Answer> {
  readonly requestId: string;
  readonly command: Command;
  /** The highest index in the group whose effect any client had seen when the mutation began. */
  readonly seenIndexAtStart: Index;
  /**
   * An `acknowledged` mutation got a response, a `refused` one certainly had no effect, and an
   * `unknown` one may have taken effect.
   */
  outcome: "acknowledged" | "refused" | "unknown" | "in flight";
  answer: Answer | null;
}

/** A linearizable read and its response. */
export interface Read<Query, Answer> {
  readonly query: Query;
  readonly answer: Answer;
  readonly seenIndexAtStart: Index;
  /** The number of reads of the group that had completed when this one began. */
  readonly readsBefore: number;
  /** The highest index that any replica had applied when the response arrived. */
  readonly appliedIndexAtEnd: Index;
}

/** The requests and responses of all clients of one Raft group. */
export interface GroupRecord<Command, Query, Answer> {
  readonly recorder: CommandRecorder<Command>;
  /** The highest index whose effect any client has seen in a response. */
  highestSeen: Index;
  readonly mutations: Mutation<Command, Answer>[];
  /** The reads in the order of their responses. */
  readonly reads: Read<Query, Answer>[];
}

export class SessionClient<Command, Query, Answer> implements SimClient {
  private requests = 0;
  private stopping = false;
  private address: string;
  busy = false;

  constructor(
    private readonly process: SimProcess,
    private readonly spec: WorkloadSpec<Command, Query, Answer, StateMachine>,
    private readonly records: readonly GroupRecord<Command, Query, Answer>[],
    private readonly cluster: ClusterAccess,
    private readonly random: Prng,
    private readonly clientBehavior: ClientBehavior = DEFAULT_CLIENT_BEHAVIOR,
  ) {
    this.address = random.pick(cluster.addresses);
  }

  start(): void {
    if (this.stopping) return;
    this.process.after(this.random.between(1, 40), "customer", () => {
      const { random, clientBehavior } = this;
      const group = drawGroup(random, clientBehavior, this.records.length);
      if (drawIfPossible(random, clientBehavior.forgetLeaderProbability)) {
        this.address = random.pick(this.cluster.addresses);
      }
      this.busy = true;
      this.work(group).then(() => {
        this.busy = false;
        this.start();
      });
    });
  }

  private async work(group: number): Promise<void> {
    const { random, clientBehavior } = this;
    if (random.chance(0.3)) {
      await this.read(group, this.spec.drawQuery(random));
      return;
    }
    const count = clientBehavior.maxBurst > 1 ? random.between(1, clientBehavior.maxBurst) : 1;
    await Promise.all(
      Array.from({ length: count }, () => this.mutate(group, this.spec.drawCommand)),
    );
  }

  stop(): void {
    this.stopping = true;
  }

  async verifyProgress(group: number): Promise<void> {
    const { probeCommand, probeQuery } = this.spec;
    while (!await this.mutate(group, probeCommand));
    while (!await this.read(group, probeQuery));
  }

  /** Sends a query, and resolves with whether it got a response. */
  private async read(group: number, query: Query): Promise<boolean> {
    const record = this.records[group];
    const { highestSeen: seenIndexAtStart, reads: { length: readsBefore } } = record;
    const bytes = await this.attempt(group, "query", this.spec.app.encodeQuery(query));
    if (bytes instanceof TrilogError) return false;
    const appliedIndexAtEnd = this.cluster.highestApplied(group);
    const answer = this.spec.app.decodeResponse(bytes);
    record.reads.push({ query, answer, seenIndexAtStart, readsBefore, appliedIndexAtEnd });
    return true;
  }

  /**
   * Sends one command until it gets a response or runs out of attempts. Resolves with whether it
   * was acknowledged.
   */
  private async mutate(
    group: number,
    draw: (random: Prng, requestId: string) => Command,
  ): Promise<boolean> {
    const record = this.records[group];
    const requestId = `${this.process.name}-${++this.requests}`;
    const command = draw(this.random, requestId);
    const mutation: Mutation<Command, Answer> = {
      requestId,
      command,
      seenIndexAtStart: record.highestSeen,
      outcome: "in flight",
      answer: null,
    };
    record.mutations.push(mutation);
    const bytes = this.spec.app.encodeCommand(command);
    let mayHaveHappened = false;
    for (
      let attemptsLeft = this.random.between(1, MAX_ATTEMPTS);
      attemptsLeft > 0;
      attemptsLeft -= 1
    ) {
      const reply = await this.attempt(group, "command", bytes);
      if (!(reply instanceof TrilogError)) {
        mutation.answer = this.spec.app.decodeResponse(reply);
        mutation.outcome = "acknowledged";
        record.highestSeen = Math.max(record.highestSeen, record.recorder.indexOf(requestId) ?? 0);
        return true;
      }
      mayHaveHappened ||= reply.outcomeUnknown;
    }
    mutation.outcome = mayHaveHappened ? "unknown" : "refused";
    return false;
  }

  /**
   * Makes one call. If the call fails with a `TrilogError`, this method returns the error instead
   * of throwing it, and chooses another node for the next call.
   */
  private async attempt(
    group: number,
    method: "command" | "query",
    params: Uint8Array,
  ): Promise<Uint8Array | TrilogError> {
    try {
      const name = `${this.cluster.groupNames[group]}/${method}`;
      return await this.cluster.call(this.process, this.address, name, params) as Uint8Array;
    } catch (error) {
      if (!(error instanceof TrilogError)) throw error;
      // The error names the leader if the node knows the leader. Otherwise the client tries a
      // random node.
      this.address = error.leader ?? this.random.pick(this.cluster.addresses);
      return error;
    }
  }
}

/** Draws the group of a client's next operation. */
export function drawGroup(
  random: Prng,
  { firstGroupProbability }: ClientBehavior,
  groups: number,
): number {
  const group = random.below(groups);
  return drawIfPossible(random, firstGroupProbability) ? 0 : group;
}

/**
 * Returns true with the given probability. A probability of 0 consumes no random number, so that a
 * disabled client behaviour does not change the run of a seed.
 */
export function drawIfPossible(random: Prng, probability: number): boolean {
  return probability > 0 && random.chance(probability);
}
