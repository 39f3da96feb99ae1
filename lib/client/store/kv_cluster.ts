/**
 * This module sends the requests of the key-value store to the leader of a cluster's store
 * partition. The requests of one event-loop turn share a call.
 */

import { errorFromWire, sentenceOf, toTrilogError, TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { withTimeout } from "../../base/async/retry.ts";
import { sentence, type Text } from "../../base/text/sentence.ts";
import { readWireError } from "../../consensus/net/handshake/handshake.ts";
import { type Outcome, TurnBatches } from "../../consensus/node/turn_batches.ts";
import {
  COORDINATOR_TOPIC,
  createStoreMethod,
  type Method,
  type ResponseOf,
  STORE_PARTITION,
  storeCommandsMethod,
  storeQueriesMethod,
  storeWatchMethod,
} from "../../protocol/mod.ts";
import type { PartitionAccess, PartitionRequest } from "../connection/access.ts";
import { isCoordinatorTopicMissing } from "../connection/coordinators.ts";
import type { StoreBackend } from "./kv_calls.ts";
import type { Managers } from "../connection/managers.ts";
import type { Route } from "../connection/routing.ts";

export interface StoreAccess
  extends Pick<PartitionAccess, "clock" | "route" | "askLeader" | "noteFailure"> {
  readonly managers: Pick<Managers, "request" | "silence">;
}

/** A batch may fill half of a client frame. */
const COMMAND_LIMITS = { bytes: limits.clientFrameBytes / 2, count: limits.batchedCommands };
const QUERY_LIMITS = { ...COMMAND_LIMITS, minCallersToSplit: 128 };
/** The timeout of the request that creates the store, and of a watch beyond its long-poll time. */
const REQUEST_MS = 3_000;

export class ClusterStoreBackend implements StoreBackend {
  requests: number | null = null;
  private readonly commands: TurnBatches;
  private readonly queries: TurnBatches;
  /** The route lookup in flight, which all batches share. */
  private lookup: Promise<Route> | null = null;

  constructor(private readonly access: StoreAccess) {
    this.commands = new TurnBatches(access.clock, COMMAND_LIMITS, async (commands, endMs) => {
      return this.outcomesOf(await this.call(storeCommandsMethod, { commands }, endMs));
    });
    this.queries = new TurnBatches(access.clock, QUERY_LIMITS, this.queryBatch.bind(this));
  }

  command(command: Uint8Array, timeoutMs: number): Promise<Packable> {
    return this.commands.addOne(command, this.access.clock.monotonicMs() + timeoutMs);
  }

  /** Runs a query. Only the leader serves queries, so they are never stale. */
  query(query: Uint8Array, _stale: boolean, timeoutMs: number): Promise<Packable> {
    return this.queries.addOne(query, this.access.clock.monotonicMs() + timeoutMs);
  }

  watch(
    prefix: Uint8Array,
    after: number,
    waitMs: number,
    exact = false,
    latestMs = Infinity,
  ): Promise<Packable> {
    const maxWaitMs = Math.max(0, Math.floor(waitMs));
    const endMs = Math.min(latestMs, this.access.clock.monotonicMs() + maxWaitMs + REQUEST_MS);
    return this.call(storeWatchMethod, { prefix, exact, after, maxWaitMs }, endMs);
  }

  /** The leader answers only as many queries as fit into one response. */
  private async queryBatch(all: readonly Uint8Array[], endMs: number): Promise<Outcome[]> {
    const outcomes: Outcome[] = [];
    try {
      while (outcomes.length < all.length) {
        const queries = all.slice(outcomes.length);
        outcomes.push(...this.outcomesOf(await this.call(storeQueriesMethod, { queries }, endMs)));
      }
      return outcomes;
    } catch (thrown) {
      const error = toTrilogError(thrown);
      return all.map((_, at) => outcomes[at] ?? error);
    }
  }

  private outcomesOf({ outcomes, requests }: ResponseOf<typeof storeCommandsMethod>): Outcome[] {
    this.requests = requests;
    return outcomes.map(({ response, error }) =>
      error === null ? response : errorFromWire(readWireError(error))
    );
  }

  /** Makes one attempt at the broker that is believed to lead the store. */
  private async call<Request extends PartitionRequest, Result>(
    method: Method<Request, Result>,
    request: Omit<Request, keyof PartitionRequest>,
    endMs: number,
  ): Promise<Result> {
    const { access, access: { clock } } = this;
    this.lookup ??= this.findRoute().finally(() => this.lookup = null);
    const timedOut = () => noRoute(access.managers.silence);
    const route = await withTimeout(clock, endMs - clock.monotonicMs(), this.lookup, timedOut);
    try {
      return await access.askLeader(route, method, request, endMs - clock.monotonicMs());
    } catch (thrown) {
      access.noteFailure(route, toTrilogError(thrown));
      throw thrown;
    }
  }

  /** Returns the route to the store, which is created if it does not exist. */
  private async findRoute(): Promise<Route> {
    const { access } = this;
    const route = () => access.route(COORDINATOR_TOPIC, STORE_PARTITION);
    try {
      return await route().catch(async (thrown) => {
        if (!isStoreMissing(thrown)) throw thrown;
        await access.managers.request(createStoreMethod, {}, REQUEST_MS);
        return await route();
      });
    } catch (thrown) {
      // The command has not been sent yet, whatever became of a request to the managers.
      const error = toTrilogError(thrown);
      if (!error.outcomeUnknown && !isStoreMissing(error)) throw error;
      throw isStoreMissing(error) ? noRoute() : new TrilogError("unavailable", sentenceOf(error));
    }
  }
}

/** Returns whether a route lookup failed because the cluster has no store yet. */
export function isStoreMissing(thrown: unknown): boolean {
  return isCoordinatorTopicMissing(thrown) || toTrilogError(thrown).code === "no_such_partition";
}

function noRoute(silence: Text | null = null): TrilogError {
  const reason = silence ?? "the managers did not report its leader in time";
  return new TrilogError("unavailable", sentence`Cannot use the key-value store: ${reason}`);
}
