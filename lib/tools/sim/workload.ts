/**
 * Clients of a system under sessions: they send commands and reads, repeat a command under the same
 * request id, and record the answers. `session_system.ts` compares those with the log.
 */

import { TrilogError } from "../../base/errors.ts";
import type { Prng } from "../../base/prng.ts";
import type { Index } from "../../consensus/raft/types.ts";
import type { StateMachine } from "../../consensus/multiraft/state_machine.ts";
import type { CommandWatch, Noted } from "./command_watch.ts";
import { type ClientHabits, PATIENT } from "./options.ts";
import type { SimProcess } from "./process.ts";
import type { Reach, ReplicaEnvironment, SimClient } from "./system.ts";
import type { GroupService } from "../../consensus/node/group_service.ts";

/** How often one mutation is tried at most. */
const MOST_ATTEMPTS = 6;

/** What clients ask, and the reference model that judges the answers. */
export interface WorkloadSpec<Command, Question, Answer, Machine extends StateMachine> {
  newMachine(): Machine;
  newReference(): Reference<Command, Question, Answer>;
  /** What a node does by itself beside answering. */
  background(machine: Machine, environment: ReplicaEnvironment, service: GroupService): void;
  /** The stored forms of the application. */
  readonly app: {
    encodeCommand(command: Command): Uint8Array;
    decodeCommand(bytes: Uint8Array): Command | null;
    encodeQuestion(question: Question): Uint8Array;
    decodeAnswer(bytes: Uint8Array): Answer;
  };
  /** Null for a command that no client gave. */
  requestIdOf(command: Command): string | null;
  drawCommand(random: Prng, requestId: string): Command;
  drawQuestion(random: Prng): Question;
  /** A command and a question that a healed group must answer. */
  proofCommand(random: Prng, requestId: string): Command;
  readonly proofQuestion: Question;
}

/** What must follow from the commands of one group's log, by the simplest possible rules. */
export interface Reference<Command, Question, Answer> {
  /** Takes the next command of the log; `first`: its request id is new. */
  enter(noted: Noted<Command>, first: boolean): void;
  /** The index at which each version of the state begins, from 0, ascending. */
  readonly versions: readonly Index[];
  /** How an answer differs from the reference model, or null. `index`: of the request's first command. */
  wrongAnswer(index: Index, command: Command, answer: Answer): string | null;
  /** Whether an answer is true in the version of this number. */
  isTrue(version: number, question: Question, answer: Answer): boolean;
}

/** A mutation and what became of it. */
interface Mutation<Command, Answer> {
  readonly requestId: string;
  readonly command: Command;
  /** Highest index in the group whose effect any client had seen when it began. */
  readonly knownBefore: Index;
  /** Acknowledged with an answer; refused: certainly not done; or the outcome is not known. */
  outcome: "acknowledged" | "refused" | "unknown" | "under way";
  answer: Answer | null;
}

/** A linearizable read and its answer. */
export interface Read<Question, Answer> {
  readonly question: Question;
  readonly answer: Answer;
  readonly knownBefore: Index;
  /** How many reads of the group had been answered when this one began. */
  readonly readsBefore: number;
  /** Highest index applied anywhere when the answer arrived. */
  readonly highestAfter: Index;
}

/** What the clients of one group share. */
export interface GroupRecord<Command, Question, Answer> {
  readonly watch: CommandWatch<Command>;
  /** Highest index whose effect any client has seen in an answer. */
  known: Index;
  readonly mutations: Mutation<Command, Answer>[];
  /** In the order of their answers. */
  readonly reads: Read<Question, Answer>[];
}

export class SessionClient<Command, Question, Answer> implements SimClient {
  private requests = 0;
  private stopping = false;
  private address: string;
  busy = false;

  constructor(
    private readonly process: SimProcess,
    private readonly spec: WorkloadSpec<Command, Question, Answer, StateMachine>,
    private readonly records: readonly GroupRecord<Command, Question, Answer>[],
    private readonly reach: Reach,
    private readonly random: Prng,
    private readonly habits: ClientHabits = PATIENT,
  ) {
    this.address = random.pick(reach.addresses);
  }

  start(): void {
    if (this.stopping) return;
    this.process.after(this.random.between(1, 40), "customer", () => {
      const { random, habits } = this;
      const group = drawGroup(random, habits, this.records.length);
      if (happens(random, habits.wandering)) this.address = random.pick(this.reach.addresses);
      this.busy = true;
      this.work(group).then(() => {
        this.busy = false;
        this.start();
      });
    });
  }

  private async work(group: number): Promise<void> {
    const { random, habits } = this;
    if (random.chance(0.3)) {
      await this.read(group, this.spec.drawQuestion(random));
      return;
    }
    const count = habits.burst > 1 ? random.between(1, habits.burst) : 1;
    await Promise.all(
      Array.from({ length: count }, () => this.mutate(group, this.spec.drawCommand)),
    );
  }

  stop(): void {
    this.stopping = true;
  }

  async prove(group: number): Promise<void> {
    const { proofCommand, proofQuestion } = this.spec;
    while (!await this.mutate(group, proofCommand));
    while (!await this.read(group, proofQuestion));
  }

  /** Asks; true when there was an answer. */
  private async read(group: number, question: Question): Promise<boolean> {
    const record = this.records[group];
    const { known: knownBefore, reads: { length: readsBefore } } = record;
    const bytes = await this.attempt(group, "query", this.spec.app.encodeQuestion(question));
    if (bytes instanceof TrilogError) return false;
    const highestAfter = this.reach.highest(group);
    const answer = this.spec.app.decodeAnswer(bytes);
    record.reads.push({ question, answer, knownBefore, readsBefore, highestAfter });
    return true;
  }

  /** Runs one command until it is answered or patience ends; true when it was acknowledged. */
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
      knownBefore: record.known,
      outcome: "under way",
      answer: null,
    };
    record.mutations.push(mutation);
    const bytes = this.spec.app.encodeCommand(command);
    let mayHaveHappened = false;
    for (let left = this.random.between(1, MOST_ATTEMPTS); left > 0; left -= 1) {
      const reply = await this.attempt(group, "command", bytes);
      if (!(reply instanceof TrilogError)) {
        mutation.answer = this.spec.app.decodeAnswer(reply);
        mutation.outcome = "acknowledged";
        record.known = Math.max(record.known, record.watch.indexOf(requestId) ?? 0);
        return true;
      }
      mayHaveHappened ||= reply.outcomeUnknown;
    }
    mutation.outcome = mayHaveHappened ? "unknown" : "refused";
    return false;
  }

  /** One call; a failure that a user may meet is returned, and the next call goes elsewhere. */
  private async attempt(
    group: number,
    method: "command" | "query",
    params: Uint8Array,
  ): Promise<Uint8Array | TrilogError> {
    try {
      const name = `${this.reach.groupNames[group]}/${method}`;
      return await this.reach.call(this.process, this.address, name, params) as Uint8Array;
    } catch (error) {
      if (!(error instanceof TrilogError)) throw error;
      // A node names the leader if it has one; otherwise any node may be asked.
      this.address = error.leader ?? this.random.pick(this.reach.addresses);
      return error;
    }
  }
}

/** The group of a client's next operation. */
export function drawGroup(random: Prng, { skew }: ClientHabits, groups: number): number {
  const group = random.below(groups);
  return happens(random, skew) ? 0 : group;
}

/** Draws only where something may happen at all: other seeds stay as they are. */
export function happens(random: Prng, probability: number): boolean {
  return probability > 0 && random.chance(probability);
}
