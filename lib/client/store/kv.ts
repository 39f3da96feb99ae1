/**
 * This module implements the library's interface to the key-value store on top of any transport: a
 * cluster, the nodes of `trilog kv`, or a node in this process.
 */

import { unlessAborted } from "../../base/async/abort.ts";
import { EMPTY_BYTES, equalBytes } from "../../base/encoding/bytes.ts";
import { toTrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { StoreCommand, StoreQuery } from "../../protocol/store_format.ts";
import {
  expected,
  type StoreBackend,
  StoreCalls,
  type StoreEnvironment,
  type StoreOperation,
} from "./kv_calls.ts";
import { listAtOneRevision } from "./kv_listing.ts";
import type {
  KeyValueStore,
  KvChange,
  KvChanges,
  KvChangesOptions,
  KvEntry,
  KvListOptions,
  KvPage,
  KvRenewOptions,
  KvRequestOptions,
  KvSetOptions,
  KvWatchOptions,
  KvWriteOptions,
} from "./kv_types.ts";
import {
  conditionsOf,
  keyBytes,
  prefixBytes,
  quotedKey,
  ReceivedChange,
  ReceivedEntry,
  timeToLiveOption,
  valueBytes,
  type WriteConditions,
} from "./kv_values.ts";
import {
  durationOption,
  flagOption,
  integerOption,
  nameOption,
  requireKnownOptions,
} from "../options.ts";
import type { BytesOrText } from "../producer/outgoing.ts";

const DEFAULT_TIMEOUT_MS = 10_000;
/** The long-poll time of a watch. */
const WATCH_WAIT_MS = 5_000;

const REQUEST_OPTIONS = ["timeoutMs"];
const WRITE_OPTIONS = ["ifRevision", "fence", "requestId", ...REQUEST_OPTIONS];
const SET_OPTIONS = ["ttlMs", ...WRITE_OPTIONS];
const LIST_OPTIONS = ["after", "limit", ...REQUEST_OPTIONS];
/** The options that only the HTTP API uses. */
const INTERNAL_OPTIONS = ["ifRevisionIn", "isOnePart"];
const WATCH_OPTIONS = ["after", "exact", "signal"];
const CHANGES_OPTIONS = ["after", "exact", "waitMs", ...REQUEST_OPTIONS];

export class StoreRequests implements KeyValueStore {
  private readonly calls: StoreCalls;

  constructor(
    private readonly backend: StoreBackend,
    private readonly environment: StoreEnvironment,
  ) {
    this.calls = new StoreCalls(backend, environment);
  }

  async get(name: BytesOrText, options: KvRequestOptions = {}): Promise<KvEntry | null> {
    const key = keyBytes(name);
    const operation = this.begin(options, REQUEST_OPTIONS, () => `get ${quotedKey(key)}`);
    const response = await this.calls.query({ op: "get", key }, operation);
    if (response.kind === "refused" && response.code === "no_such_key") return null;
    return new ReceivedEntry(expected("value", response, operation).entry);
  }

  async set(name: BytesOrText, content: unknown, options: KvSetOptions = {}) {
    const key = keyBytes(name);
    const operation = this.begin(options, SET_OPTIONS, () => `set ${quotedKey(key)}`);
    const value = valueBytes(key, content);
    const ttlMs = options.ttlMs === undefined ? null : timeToLiveOption(options.ttlMs);
    const conditions = conditionsOf(options);
    const build = (requestId: string): StoreCommand =>
      isUnconditional(conditions)
        ? { op: "set", requestId, key, value, ttlMs }
        : { op: "setIf", requestId, key, value, ttlMs, ...conditions };
    const response = await this.calls.write(build, requestIdOf(options), operation);
    return { revision: expected("set", response, operation).revision };
  }

  async delete(name: BytesOrText, options: KvWriteOptions = {}): Promise<boolean> {
    const key = keyBytes(name);
    const operation = this.begin(options, WRITE_OPTIONS, () => `delete ${quotedKey(key)}`);
    const conditions = conditionsOf(options);
    const build = (requestId: string): StoreCommand =>
      isUnconditional(conditions)
        ? { op: "delete", requestId, key }
        : { op: "deleteIf", requestId, key, ...conditions };
    const response = await this.calls.write(build, requestIdOf(options), operation);
    return expected("deleted", response, operation).existed;
  }

  async renew(name: BytesOrText, options: KvRenewOptions) {
    const key = keyBytes(name);
    const operation = this.begin(options, SET_OPTIONS, () => `renew ${quotedKey(key)}`);
    const fields = { key, ttlMs: timeToLiveOption(options.ttlMs), ...conditionsOf(options) };
    const build = (requestId: string): StoreCommand => ({ op: "renew", requestId, ...fields });
    const response = await this.calls.write(build, requestIdOf(options), operation);
    return { revision: expected("set", response, operation).revision };
  }

  async list(start: BytesOrText = "", options: KvListOptions = {}): Promise<KvPage> {
    const prefix = prefixBytes(start);
    const operation = this.begin(options, LIST_OPTIONS, () => `list ${quotedKey(prefix)}`);
    const limit = integerOption("limit", options.limit ?? Number.MAX_SAFE_INTEGER, 1);
    const after = prefixBytes(options.after ?? EMPTY_BYTES, "option after");
    // Unlike the query for changes, a watch passes over evicted changes to other keys.
    const query = (query: StoreQuery) =>
      query.op === "changes"
        ? this.calls.read(operation, () => this.backend.watch(prefix, query.after, 0, false))
        : this.calls.query(query, operation);
    const source = { clock: this.environment.clock, endMs: operation.endMs, query };
    const response = options.isOnePart
      ? await query({ op: "page", prefix, after, limit })
      : await listAtOneRevision(source, { prefix, after, limit });
    const { items, more, revision } = expected("page", response, operation);
    return { entries: items.map((item) => new ReceivedEntry(item)), more, revision };
  }

  watch(start: BytesOrText = "", options: KvWatchOptions = {}): AsyncIterableIterator<KvChange> {
    requireKnownOptions(options, WATCH_OPTIONS);
    const exact = flagOption("exact", options.exact ?? false);
    if (options.after !== undefined) integerOption("after", options.after, 0);
    return this.follow(exact ? keyBytes(start) : prefixBytes(start), options);
  }

  private async *follow(
    prefix: Uint8Array,
    { after, exact, signal }: KvWatchOptions,
  ): AsyncGenerator<KvChange, void, void> {
    const poll = async (): Promise<KvChanges> =>
      after === undefined
        ? { changes: [], revision: await this.revision() }
        : await this.changes(prefix, { after, exact, waitMs: WATCH_WAIT_MS });
    while (!signal?.aborted) {
      const polled = poll().catch(nullIfRetryable);
      const result = await (signal === undefined ? polled : unlessAborted(polled, signal));
      after = result?.revision ?? after;
      for (const change of result?.changes ?? []) {
        if (signal?.aborted) return;
        yield change;
        await this.environment.clock.yieldIfBusy?.();
      }
    }
  }

  async changes(start: BytesOrText, options: KvChangesOptions): Promise<KvChanges> {
    const operation = this.begin(options, CHANGES_OPTIONS, () => `watch ${quotedKey(prefix)}`);
    const exact = flagOption("exact", options.exact ?? false);
    const prefix = exact ? keyBytes(start) : prefixBytes(start);
    const after = integerOption("after", options.after, 0);
    const waitMs = Math.min(durationOption("waitMs", options.waitMs ?? 0, 0), limits.callMs);
    const { clock } = this.environment;
    const waitEndMs = clock.monotonicMs() + waitMs;
    const response = await this.calls.read(
      { ...operation, endMs: operation.endMs + waitMs },
      () => {
        const remainingMs = Math.max(0, Math.round(waitEndMs - clock.monotonicMs()));
        return this.backend.watch(prefix, after, remainingMs, exact, operation.endMs + waitMs);
      },
    );
    const { changes, upTo } = expected("changes", response, operation);
    const wanted = exact ? changes.filter(({ key }) => equalBytes(key, prefix)) : changes;
    return { changes: wanted.map((change) => new ReceivedChange(change)), revision: upTo };
  }

  async revision(options: KvRequestOptions = {}): Promise<number> {
    const operation = this.begin(options, REQUEST_OPTIONS, () => "read the store's revision");
    const response = await this.calls.query({ op: "revision" }, operation);
    return expected("revision", response, operation).revision;
  }

  async newRequestId(options: KvRequestOptions = {}): Promise<string> {
    const operation = this.begin(options, REQUEST_OPTIONS, () => "create a request id");
    return await this.calls.newRequestId(operation);
  }

  /** The store's number of write requests as of the last response, or null before the first. */
  get knownWrites(): number | null {
    return this.backend.requests;
  }

  countWrites(options: KvRequestOptions = {}): Promise<number> {
    return this.calls.requestCount(this.begin(options, REQUEST_OPTIONS, () => "count the writes"));
  }

  private begin(
    options: KvRequestOptions,
    optionNames: readonly string[],
    action: () => string,
  ): StoreOperation {
    requireKnownOptions(options, optionNames, INTERNAL_OPTIONS);
    const defaultMs = Math.min(DEFAULT_TIMEOUT_MS, this.environment.timeoutMs ?? Infinity);
    const timeoutMs = durationOption("timeoutMs", options.timeoutMs ?? defaultMs, 1);
    const isStrict = (options.timeoutMs ?? this.environment.timeoutMs) !== undefined;
    return { action, endMs: this.environment.clock.monotonicMs() + timeoutMs, isStrict };
  }
}

/** A write without conditions uses the shorter commands `set` and `delete`. */
function isUnconditional({ ifRevision, fenceKey }: WriteConditions): boolean {
  return ifRevision === null && fenceKey === null;
}

function requestIdOf({ requestId }: KvWriteOptions): string | undefined {
  return requestId === undefined ? undefined : nameOption("requestId", requestId);
}

function nullIfRetryable(thrown: unknown): null {
  if (toTrilogError(thrown).retryable) return null;
  throw thrown;
}
