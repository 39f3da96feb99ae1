/**
 * This module serves the methods of the key-value store on a broker. It decodes every command and
 * query to check the caller's permission for its key.
 */

import { kvApp } from "../apps/kv/application.ts";
import { refuse } from "../apps/kv/refusals.ts";
import { watchCodec } from "../apps/kv/watch_service.ts";
import { equalBytes } from "../base/encoding/bytes.ts";
import type { Clock } from "../base/time/clock.ts";
import { errorToWire, toTrilogError, TrilogError } from "../base/errors.ts";
import { limits } from "../base/limits.ts";
import type { Packable } from "../base/encoding/msgpack.ts";
import type { Call } from "../consensus/net/rpc.ts";
import { estimatedBytesOf } from "../consensus/node/query_runner.ts";
import type { Outcome } from "../consensus/node/turn_batches.ts";
import { type Access, CLUSTER, type Principal } from "../protocol/access/access.ts";
import type { Broker } from "../broker/broker.ts";
import type { PartitionRequest } from "../client/connection/access.ts";
import { serve } from "../protocol/calls.ts";
import {
  type RequestOf,
  storeCommandsMethod,
  storeQueriesMethod,
  storeWatchMethod,
} from "../protocol/mod.ts";
import { serveStoreBackups, tryToOpen } from "./store_backup_service.ts";
import { StorePartition } from "./store_partition.ts";

/** The responses of one call end before they exceed this size, but there is at least one. */
const RESPONSE_BYTES = 1024 * 1024;
/** The size of the largest valid command, which fits into a log entry. */
const MAX_COMMAND_BYTES = limits.valueBytes + 3 * limits.keyBytes;

export function serveStore(broker: Broker, clock: Clock): void {
  const { access, process: { rpc } } = broker;
  const storeOf = ({ raftGroupId, epoch }: PartitionRequest) =>
    broker.requireReplica(raftGroupId, epoch, StorePartition);
  serveStoreBackups(broker, storeOf);
  serve(rpc, storeCommandsMethod, async (request, { principal }: Call) => {
    const store = storeOf(request);
    requireBatchSize(request.commands);
    store.requireLeader("write to");
    if (store.isClosed && !await tryToOpen(store, access)) {
      return closedResponse(store, request.commands);
    }
    const refusals = request.commands.map((bytes) =>
      commandRefusal(store, access, principal, bytes)
    );
    const accepted = request.commands.filter((_, at) => refusals[at] === null);
    // A proposal ends with the leadership, so it needs no deadline of its own.
    const applied = (await store.commands.add(accepted, 0)).values();
    // The client finds the next leader only if the whole call fails.
    const outcomes = refusals.map((refusal) =>
      refusal ?? applied.next().value ?? closedStoreError()
    );
    const [first] = outcomes;
    if (first instanceof TrilogError && outcomes.every((one) => one === first)) throw first;
    return responseOf(store, outcomes);
  });
  serve(rpc, storeQueriesMethod, async (request, { principal }: Call) => {
    const store = storeOf(request);
    requireBatchSize(request.queries);
    await store.awaitCurrentState();
    if (store.queryBudget.isExhausted) await store.queryBudget.waitForCapacity();
    if (store.isClosed && !await tryToOpen(store, access)) {
      return closedResponse(store, request.queries);
    }
    const outcomes: Outcome[] = [];
    let totalBytes = 0;
    for (const query of request.queries) {
      const startMs = clock.monotonicMs();
      const outcome = queryRefusal(access, principal, query) ?? store.machine.query(query);
      const bytes = outcome instanceof TrilogError ? 1024 : estimatedBytesOf(outcome);
      store.queryBudget.charge(bytes, clock.monotonicMs() - startMs);
      totalBytes += bytes;
      if (totalBytes > RESPONSE_BYTES && outcomes.length > 0) break;
      outcomes.push(outcome);
      if (store.queryBudget.isExhausted) break;
    }
    return responseOf(store, outcomes);
  });
  serve(rpc, storeWatchMethod, (request, call: Call) => {
    return watch(storeOf(request), access, request, call);
  });
}

function requireBatchSize({ length }: readonly Uint8Array[]): void {
  if (length <= limits.batchedCommands) return;
  const reason = `a call has at most ${limits.batchedCommands} requests, not ${length}`;
  throw new TrilogError("invalid_argument", `Cannot use the key-value store: ${reason}`);
}

function responseOf({ machine }: StorePartition, outcomes: readonly Outcome[]) {
  return {
    outcomes: outcomes.map((outcome) =>
      outcome instanceof TrilogError
        ? { response: null, error: errorToWire(outcome) }
        : { response: outcome, error: null }
    ),
    requests: machine.requestsSeen,
  };
}

/** Refuses each request on its own, because a failed call makes the client look for another leader. */
function closedResponse(store: StorePartition, requests: readonly Uint8Array[]) {
  return responseOf(store, requests.map(closedStoreError));
}

function closedStoreError(): TrilogError {
  const reason = "the store is closed until `trilog cluster restore` has finished";
  return new TrilogError("unavailable", `Cannot use the key-value store: ${reason}`);
}

/** Returns the outcome of a command that must not reach the log, or null for any other. */
function commandRefusal(
  store: StorePartition,
  access: Access,
  principal: Principal,
  bytes: Uint8Array,
): Outcome | null {
  if (bytes.length > MAX_COMMAND_BYTES) return refuse("value_too_large");
  const command = kvApp.decodeCommand(bytes);
  if (command === null) return refuse("malformed");
  return errorOf(() => {
    if (!("key" in command)) return access.authorize(principal, "admin", CLUSTER);
    access.authorizeKey(principal, "produce", command.key);
    // The outcome of a comparison reveals the value.
    if (command.op === "cas") access.authorizeKey(principal, "consume", command.key);
    if ("fenceKey" in command && command.fenceKey !== null) {
      access.authorizeKey(principal, "consume", command.fenceKey);
    }
    // Deletions and the renewals of locks continue while the memory or the disk is full.
    if ("value" in command) store.memory.requireRoom("write to", "store");
    if ("value" in command) store.requireSpace("write to", bytes.length);
  });
}

function queryRefusal(access: Access, principal: Principal, bytes: Uint8Array): Outcome | null {
  const query = kvApp.decodeQuery(bytes);
  if (query === null) return refuse("malformed");
  return errorOf(() => {
    if ("key" in query) access.authorizeKey(principal, "consume", query.key);
    else if ("prefix" in query) access.authorizePrefix(principal, "consume", query.prefix);
    else access.authorizeAnyKey(principal);
  });
}

function errorOf(check: () => void): TrilogError | null {
  try {
    check();
    return null;
  } catch (thrown) {
    return toTrilogError(thrown);
  }
}

async function watch(
  store: StorePartition,
  access: Access,
  { prefix, exact, after, maxWaitMs }: RequestOf<typeof storeWatchMethod>,
  { principal, signal }: Call,
): Promise<Packable> {
  const authorize = () =>
    exact
      ? access.authorizeKey(principal, "consume", prefix)
      : access.authorizePrefix(principal, "consume", prefix);
  authorize();
  await store.awaitCurrentState();
  if (!await tryToOpen(store, access)) throw closedStoreError();
  // A revision that this store has not reached belongs to another history.
  if (after > store.machine.revision) return refuse("changes_forgotten");
  const start = after === 0 ? store.machine.firstRevision : after;
  const params = watchCodec.encode({ prefix, after: start, deadlineMs: maxWaitMs });
  const packed = await store.watches.serve(params, signal, exact);
  // The permission may have been revoked during the wait.
  authorize();
  const response = kvApp.decodeResponse(packed);
  if (!exact || response.kind !== "changes") return packed;
  const changes = response.changes.filter(({ key }) => equalBytes(key, prefix));
  return kvApp.responses.encode({ ...response, changes });
}
