/**
 * The two ways to a replicated machine: the node of this process, and a connection to one of
 * several others.
 */

import type { Clock } from "../../base/clock.ts";
import type { Codec } from "../../base/codec.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/msgpack.ts";
import { Failures } from "../../base/failures.ts";
import type { Caller } from "../net/rpc_client.ts";
import type { GroupService } from "./group_service.ts";
import type { MemberService } from "./member_service.ts";
import * as protocol from "./protocol.ts";
import { type Outcome, TurnBatches } from "./turn_batches.ts";

/**
 * One way to a replicated machine. All calls reject with `TrilogError`s, whose `outcomeUnknown`
 * must be true unless the call certainly had no effect and never will have one. `timeoutMs` is the
 * time until then. Only the backend can find out whether the call may have had an effect, so it
 * should use that time and answer before it is over.
 */
export interface Backend {
  /**
   * Requests that the machine had remembered when it was last heard, for the ids of new ones; null
   * before the first answer.
   */
  readonly requests: number | null;
  /** Has a command replicated and applied; resolves with the machine's answer. */
  command(command: Uint8Array, timeoutMs: number): Promise<Packable>;
  /** Asks the machine, as its nodes read; with `stale` any replica in its present state. */
  query(question: Uint8Array, stale: boolean, timeoutMs: number): Promise<Packable>;
  /** The state of the node that this leads to. */
  status(timeoutMs: number): Promise<protocol.NodeStatus>;
  /** The state of the node at an address, and of no other. */
  statusAt(address: string, timeoutMs: number): Promise<protocol.NodeStatus>;
  /** Adds or removes a member. */
  changeMember(change: protocol.MemberChange, timeoutMs: number): Promise<protocol.MemberState>;
}

/** What is needed of the node of this process; `node.ts` is one. */
export interface BackendNode {
  readonly requests: number;
  readonly service: Pick<GroupService, "command" | "query">;
  readonly membership: Pick<MemberService, "change">;
  readonly process: { readonly caller: Caller };
  status(): protocol.NodeStatus;
}

/** The machine as this process replicates it. */
export class LocalBackend implements Backend {
  constructor(private readonly node: BackendNode) {}

  get requests(): number {
    return this.node.requests;
  }

  command(command: Uint8Array, timeoutMs: number): Promise<Packable> {
    return this.node.service.command(command, timeoutMs);
  }

  query(question: Uint8Array, stale: boolean, timeoutMs: number): Promise<Packable> {
    return this.node.service.query(question, stale, timeoutMs);
  }

  status(): Promise<protocol.NodeStatus> {
    return Promise.resolve(this.node.status());
  }

  statusAt(address: string, timeoutMs: number): Promise<protocol.NodeStatus> {
    return askStatus(this.node.process.caller, address, timeoutMs);
  }

  changeMember(change: protocol.MemberChange, timeoutMs: number): Promise<protocol.MemberState> {
    return this.node.membership.change(change, timeoutMs);
  }
}

/** Longest wait for one of several nodes before the next one is asked. */
const ONE_OF_SEVERAL_MS = 1_500;
/** Content of one frame: half of what a client's frame may hold. */
const FRAME_LIMITS = { bytes: limits.clientFrameBytes / 2, count: limits.batchedCommands };
/** Commands are not halved: a second entry and its syncs cost what that gains. */
const QUESTION_LIMITS = { ...FRAME_LIMITS, halvedCallers: 128 };
/** Of the time that a call may take, this much is left for the way there and back. */
const WAY_MS = 100;

/**
 * The machine over a connection to one of several nodes: the one that answered last, then the
 * next; and the leader, wherever it is, when a node names it.
 */
export class RemoteBackend implements Backend {
  requests: number | null = null;
  private current = 0;
  /** Address of the leader as a node named it last; null: there is no better place to ask. */
  private leader: string | null = null;
  /** What the nodes answered since one of them last gave an answer that counts. */
  private readonly failures = new Failures();

  private readonly commands: TurnBatches;
  private readonly questions: TurnBatches;
  private readonly staleQuestions: TurnBatches;

  /** `addresses`: `host:port` of one or more nodes. */
  constructor(
    private readonly caller: Caller,
    private readonly addresses: readonly string[],
    private readonly clock: Clock,
  ) {
    const ask = (stale: boolean) =>
      new TurnBatches(clock, QUESTION_LIMITS, (questions, endMs) => {
        return this.askTogether(questions, stale, endMs);
      });
    this.commands = new TurnBatches(clock, FRAME_LIMITS, (commands, endMs) => {
      const deadlineMs = this.timeThere(endMs - clock.monotonicMs());
      const params = protocol.commandsCodec.encode({ commands, deadlineMs });
      return this.callTogether(protocol.COMMANDS_METHOD, params, deadlineMs, commands.length);
    });
    this.questions = ask(false);
    this.staleQuestions = ask(true);
  }

  command(command: Uint8Array, timeoutMs: number): Promise<Packable> {
    return this.commands.addOne(command, this.clock.monotonicMs() + timeoutMs);
  }

  query(question: Uint8Array, stale: boolean, timeoutMs: number): Promise<Packable> {
    const batches = stale ? this.staleQuestions : this.questions;
    return batches.addOne(question, this.clock.monotonicMs() + timeoutMs);
  }

  async status(timeoutMs: number): Promise<protocol.NodeStatus> {
    const deadlineMs = this.timeThere(timeoutMs);
    return await this.call(protocol.STATUS_METHOD, null, deadlineMs, readStatus);
  }

  statusAt(address: string, timeoutMs: number): Promise<protocol.NodeStatus> {
    return askStatus(this.caller, address, timeoutMs);
  }

  async changeMember(
    change: protocol.MemberChange,
    timeoutMs: number,
  ): Promise<protocol.MemberState> {
    const deadlineMs = this.timeThere(timeoutMs);
    const params = protocol.memberChangeCodec.encode({ ...change, deadlineMs });
    return await this.call(protocol.MEMBER_METHOD, params, deadlineMs, readMemberState);
  }

  /** How long the node that is asked may take, in whole milliseconds. */
  protected timeThere(timeoutMs: number): number {
    const ownMs = this.addresses.length > 1 ? Math.min(timeoutMs, ONE_OF_SEVERAL_MS) : timeoutMs;
    return Math.max(1, Math.floor(ownMs - WAY_MS));
  }

  /** One call for all questions, or several where the answers do not fit into one frame. */
  private async askTogether(
    questions: readonly Uint8Array[],
    stale: boolean,
    endMs: number,
  ): Promise<readonly Outcome[]> {
    const { length } = questions;
    const deadlineMs = this.timeThere(endMs - this.clock.monotonicMs());
    const params = protocol.queriesCodec.encode({ questions, stale, deadlineMs });
    try {
      return await this.callTogether(protocol.QUERIES_METHOD, params, deadlineMs, length);
    } catch (thrown) {
      if (toTrilogError(thrown).code !== "frame_too_large" || length === 1) throw thrown;
    }
    const middle = length >>> 1;
    const first = await this.askTogether(questions.slice(0, middle), stale, endMs);
    return [...first, ...await this.askTogether(questions.slice(middle), stale, endMs)];
  }

  /** One call for several requests. */
  private async callTogether(
    method: string,
    params: Packable,
    timeThereMs: number,
    count: number,
  ): Promise<readonly Outcome[]> {
    const { outcomes, requests } = await this.call(method, params, timeThereMs, (result) => {
      const answer = readOutcomes(result);
      if (answer.outcomes.length === count) return answer;
      throw new TrilogError("internal", "Cannot use answer: it is not one for each request");
    });
    this.requests = requests;
    return outcomes;
  }

  /** Asks the current node; a failure makes the next one current for the next try. */
  protected async call<T>(
    method: string,
    params: Packable,
    timeThereMs: number,
    read: (result: Packable) => T,
  ): Promise<T> {
    const asked = this.current;
    const address = this.leader ?? this.addresses[asked];
    const deadlineMs = timeThereMs + WAY_MS;
    try {
      const answer = read(await this.caller.call(address, method, params, { deadlineMs }));
      this.failures.clear();
      return answer;
    } catch (thrown) {
      const error = toTrilogError(thrown);
      this.leaveFor(error, address, asked);
      this.failures.note(address, undefined, error);
      throw this.explained(error);
    }
  }

  /** A node that does not answer is named together with what the others answered, or did not. */
  private explained(error: TrilogError): TrilogError {
    const { silent, silentCount, answer, reason } = this.failures;
    if (error.answered) return error;
    const verb = silentCount === 1 ? "does" : "do";
    const state = answer === null
      ? `no node answers at ${silent} (${reason})`
      : silent === null
      ? answer
      : `${answer}; ${silent} ${verb} not answer`;
    const { code, retryable } = error;
    return new TrilogError(code, `Cannot reach the nodes: ${state}`, { retryable, cause: error });
  }

  /** The node to ask next after `address` failed. */
  private leaveFor({ code, leader }: TrilogError, address: string, asked: number): void {
    // This node has the answers: it is asked again for fewer.
    if (code === "frame_too_large") return;
    if (code === "not_leader" && leader !== undefined && leader !== address) {
      this.leader = leader;
    } else if (this.leader === address) this.leader = null;
    else if (this.current === asked) this.current = (asked + 1) % this.addresses.length;
  }
}

const readMemberState = readerOf(protocol.memberStateCodec, "member state");
const readStatus = readerOf(protocol.nodeStatusCodec, "status");
const readOutcomes = readerOf(protocol.outcomesCodec, "outcomes");

async function askStatus(caller: Caller, address: string, deadlineMs: number) {
  return readStatus(await caller.call(address, protocol.STATUS_METHOD, null, { deadlineMs }));
}

/** An answer that cannot be read says nothing about what was done: that is not `malformed`. */
function readerOf<T>(codec: Codec<T>, thing: string): (result: Packable) => T {
  return (result) => {
    try {
      return codec.decode(result, thing);
    } catch (thrown) {
      throw new TrilogError("internal", toTrilogError(thrown).message, { cause: thrown });
    }
  };
}
