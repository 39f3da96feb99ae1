/**
 * This module provides two ways to use a replicated state machine: through the node in this
 * process, or over a connection to one of several remote nodes.
 */

import type { Clock } from "../../base/time/clock.ts";
import type { Codec } from "../../base/encoding/codec.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { ServerFailures } from "../../base/async/failures.ts";
import type { Caller } from "../net/rpc_client.ts";
import type { GroupService } from "./group_service.ts";
import type { MemberService } from "./member_service.ts";
import * as protocol from "./protocol.ts";
import { type Outcome, TurnBatches } from "./turn_batches.ts";
import { type Attempt, UNIDENTIFIED } from "../../base/requests/received_request.ts";
import { sentence } from "../../base/text/sentence.ts";

/**
 * Access to a replicated state machine. All calls reject with a `TrilogError`, whose
 * `outcomeUnknown` must be true unless the call certainly has no effect, now or later. Only the
 * backend can determine that, so it should use the time in `timeoutMs` and settle before it
 * expires.
 */
export interface Backend {
  /**
   * The total number of requests that the state machine had recorded for deduplication as of the
   * last response. The number is part of new request ids, and is null before the first response.
   */
  readonly requests: number | null;
  /** Replicates and applies a command. Resolves with the state machine's response. */
  command(command: Uint8Array, timeoutMs: number): Promise<Packable>;
  /**
   * Runs a query in the nodes' read mode. With `stale`, any replica answers from its current state.
   */
  query(query: Uint8Array, stale: boolean, timeoutMs: number): Promise<Packable>;
  /** Returns the status of the node that this backend uses. */
  status(timeoutMs: number): Promise<protocol.NodeStatus>;
  /** Returns the status of the node at exactly this address. */
  statusAt(address: string, timeoutMs: number): Promise<protocol.NodeStatus>;
  /** Adds or removes a member. */
  changeMember(change: protocol.MemberChange, timeoutMs: number): Promise<protocol.MemberState>;
}

/** The part of the local node that a backend uses. `Node` implements it. */
export interface BackendNode {
  readonly requests: number;
  readonly service: Pick<GroupService, "command" | "query">;
  readonly membership: Pick<MemberService, "change">;
  readonly process: { readonly caller: Caller };
  status(): protocol.NodeStatus;
}

/** A backend that uses the node in this process. */
export class LocalBackend implements Backend {
  constructor(private readonly node: BackendNode) {}

  get requests(): number {
    return this.node.requests;
  }

  command(command: Uint8Array, timeoutMs: number): Promise<Packable> {
    return this.node.service.command(command, timeoutMs);
  }

  query(query: Uint8Array, stale: boolean, timeoutMs: number): Promise<Packable> {
    return this.node.service.query(query, stale, timeoutMs);
  }

  status(): Promise<protocol.NodeStatus> {
    return Promise.resolve(this.node.status());
  }

  statusAt(address: string, timeoutMs: number): Promise<protocol.NodeStatus> {
    return fetchStatus(this.node.process.caller, address, timeoutMs);
  }

  changeMember(change: protocol.MemberChange, timeoutMs: number): Promise<protocol.MemberState> {
    return this.node.membership.change(change, timeoutMs);
  }
}

/** The maximum wait for one of several nodes before the next is tried. */
const FAILOVER_TIMEOUT_MS = 1_500;
/** The limits of one batch. It may fill half of a client frame. */
const FRAME_LIMITS = { bytes: limits.clientFrameBytes / 2, count: limits.batchedCommands };
/**
 * The limits of a query batch. With at least `minCallersToSplit` callers, the responses are delivered
 * in two halves, so that client and node work in parallel (see `BatchLimits`). Command batches are
 * not halved, because a second log entry and its syncs would cancel the gain.
 */
const QUERY_LIMITS = { ...FRAME_LIMITS, minCallersToSplit: 128 };
/** The part of a call's timeout that is reserved for the network round trip. */
const ROUND_TRIP_MS = 100;

/**
 * A backend that connects to one of several nodes. It uses the node that responded last, moves to
 * the next after a failure, and follows redirects to the leader.
 */
export class RemoteBackend implements Backend {
  requests: number | null = null;
  /** Whether a call whose bytes are moving may outlast its timeout. The owner then enforces the user's. */
  protected readonly extendsTimeouts: boolean = false;
  private currentNodeIndex = 0;
  /** The leader's address from the last redirect, or null if there is none. */
  private leader: string | null = null;
  /** The failures since the last successful response. */
  private readonly failures = new ServerFailures();

  private readonly commands: TurnBatches;
  private readonly queries: TurnBatches;
  private readonly staleQueryBatches: TurnBatches;

  /** `addresses` holds the `host:port` of one or more nodes. */
  constructor(
    private readonly caller: Caller,
    private readonly addresses: readonly string[],
    private readonly clock: Clock,
  ) {
    const queryBatches = (stale: boolean) =>
      new TurnBatches(clock, QUERY_LIMITS, (queries, endMs) => {
        return this.queryBatch(queries, stale, endMs);
      });
    this.commands = new TurnBatches(clock, FRAME_LIMITS, (commands, endMs) => {
      const deadlineMs = this.remoteTimeoutMs(endMs - clock.monotonicMs());
      const params = protocol.commandsCodec.encode({ commands, deadlineMs });
      return this.callBatch(protocol.COMMANDS_METHOD, params, deadlineMs, commands.length);
    });
    this.queries = queryBatches(false);
    this.staleQueryBatches = queryBatches(true);
  }

  command(command: Uint8Array, timeoutMs: number): Promise<Packable> {
    return this.commands.addOne(command, this.clock.monotonicMs() + timeoutMs);
  }

  query(query: Uint8Array, stale: boolean, timeoutMs: number): Promise<Packable> {
    const batches = stale ? this.staleQueryBatches : this.queries;
    return batches.addOne(query, this.clock.monotonicMs() + timeoutMs);
  }

  async status(timeoutMs: number): Promise<protocol.NodeStatus> {
    const deadlineMs = this.remoteTimeoutMs(timeoutMs);
    return await this.call(protocol.STATUS_METHOD, null, deadlineMs, readStatus);
  }

  statusAt(address: string, timeoutMs: number): Promise<protocol.NodeStatus> {
    return fetchStatus(this.caller, address, timeoutMs);
  }

  async changeMember(
    change: protocol.MemberChange,
    timeoutMs: number,
  ): Promise<protocol.MemberState> {
    const deadlineMs = this.remoteTimeoutMs(timeoutMs);
    const params = protocol.memberChangeCodec.encode({ ...change, deadlineMs });
    const attempt = { ...UNIDENTIFIED, ageMs: 0 };
    return await this.call(protocol.MEMBER_METHOD, params, deadlineMs, readMemberState, attempt);
  }

  /** Returns the time that the remote node may take, in whole milliseconds. */
  protected remoteTimeoutMs(timeoutMs: number): number {
    const nodeTimeoutMs = this.addresses.length > 1
      ? Math.min(timeoutMs, FAILOVER_TIMEOUT_MS)
      : timeoutMs;
    return Math.max(1, Math.floor(nodeTimeoutMs - ROUND_TRIP_MS));
  }

  /** Sends all queries in one call, and splits them if the responses do not fit into one frame. */
  private async queryBatch(
    queries: readonly Uint8Array[],
    stale: boolean,
    endMs: number,
  ): Promise<readonly Outcome[]> {
    const { length } = queries;
    const deadlineMs = this.remoteTimeoutMs(endMs - this.clock.monotonicMs());
    const params = protocol.queriesCodec.encode({ queries, stale, deadlineMs });
    try {
      return await this.callBatch(protocol.QUERIES_METHOD, params, deadlineMs, length);
    } catch (thrown) {
      if (toTrilogError(thrown).code !== "frame_too_large" || length === 1) throw thrown;
    }
    const middle = length >>> 1;
    const first = await this.queryBatch(queries.slice(0, middle), stale, endMs);
    return [...first, ...await this.queryBatch(queries.slice(middle), stale, endMs)];
  }

  /** Sends several requests in one call. */
  private async callBatch(
    method: string,
    params: Packable,
    remoteTimeoutMs: number,
    count: number,
  ): Promise<readonly Outcome[]> {
    const { outcomes, requests } = await this.call(method, params, remoteTimeoutMs, (result) => {
      const response = readOutcomes(result);
      if (response.outcomes.length === count) return response;
      throw new TrilogError(
        "internal",
        "Cannot use response: it does not have one outcome for each request",
      );
    });
    this.requests = requests;
    return outcomes;
  }

  /** Calls the current node. After a failure, the next attempt uses the next node. */
  protected async call<T>(
    method: string,
    params: Packable,
    remoteTimeoutMs: number,
    read: (result: Packable) => T,
    attempt?: Attempt,
  ): Promise<T> {
    const nodeIndex = this.currentNodeIndex;
    const address = this.leader ?? this.addresses[nodeIndex];
    const deadlineMs = remoteTimeoutMs + ROUND_TRIP_MS;
    const latestMs = this.extendsTimeouts ? undefined : this.clock.monotonicMs() + deadlineMs;
    try {
      const response = read(
        await this.caller.call(address, method, params, { deadlineMs, latestMs, attempt }),
      );
      this.failures.clear();
      return response;
    } catch (thrown) {
      const error = toTrilogError(thrown);
      this.chooseNextNode(error, address, nodeIndex);
      this.failures.record(address, undefined, error);
      throw this.withOtherFailures(error);
    }
  }

  /** Adds the other nodes' failures to the error of a node that did not respond. */
  private withOtherFailures(error: TrilogError): TrilogError {
    const { unresponsive, unresponsiveCount, lastResponse, reason } = this.failures;
    if (error.answered) return error;
    const verb = unresponsiveCount === 1 ? "does" : "do";
    const state = lastResponse === null
      ? sentence`no node answers at ${unresponsive} (${reason})`
      : unresponsive === null
      ? lastResponse
      : sentence`${lastResponse}; ${unresponsive} ${verb} not answer`;
    const { code, retryable } = error;
    const message = sentence`Cannot reach the nodes: ${state}`;
    return new TrilogError(code, message, { retryable, cause: error });
  }

  /** Chooses the node to try after `address` has failed. */
  private chooseNextNode({ code, leader }: TrilogError, address: string, nodeIndex: number): void {
    // The node works, so it is asked again with a smaller batch.
    if (code === "frame_too_large") return;
    if (code === "not_leader" && leader !== undefined && leader !== address) {
      this.leader = leader;
    } else if (this.leader === address) this.leader = null;
    else if (this.currentNodeIndex === nodeIndex) {
      this.currentNodeIndex = (nodeIndex + 1) % this.addresses.length;
    }
  }
}

const readMemberState = readerOf(protocol.memberStateCodec, "member state");
const readStatus = readerOf(protocol.nodeStatusCodec, "status");
const readOutcomes = readerOf(protocol.outcomesCodec, "outcomes");

export async function fetchStatus(caller: Caller, address: string, deadlineMs: number) {
  return readStatus(await caller.call(address, protocol.STATUS_METHOD, null, { deadlineMs }));
}

/**
 * Returns a decoder for responses. A failure is `internal` rather than `malformed`, because the
 * request may have taken effect.
 */
function readerOf<T>(codec: Codec<T>, description: string): (result: Packable) => T {
  return (result) => {
    try {
      return codec.decode(result, description);
    } catch (thrown) {
      throw new TrilogError("internal", toTrilogError(thrown).message, { cause: thrown });
    }
  };
}
