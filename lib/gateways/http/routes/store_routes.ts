/**
 * This module implements the HTTP routes of the key-value store. The API's client may use every key,
 * so each route checks the caller's permission itself.
 */

import { createHash } from "node:crypto";
import { charactersOf, utf8 } from "../../../base/encoding/bytes.ts";
import type { Clock } from "../../../base/time/clock.ts";
import { type ErrorCode, toTrilogError, TrilogError } from "../../../base/errors.ts";
import { type Access, principalName } from "../../../protocol/access/access.ts";
import type { StoreRequests } from "../../../client/store/kv.ts";
import { FORGOTTEN_BEFORE_CALL } from "../../../client/store/kv_calls.ts";
import { storeRequestId } from "../../../protocol/store_format.ts";
import type { KvWriteOptions } from "../../../client/store/kv_types.ts";
import { keyBytes, prefixBytes, quotedKey } from "../../../client/store/kv_values.ts";
import { LOCK_PREFIX } from "../../../client/store/lock_options.ts";
import { hasRevision, type RevisionSet } from "../../../base/collections/revision_set.ts";
import type { STORE_ROUTES, writeFields } from "../declarations/store.ts";
import type { Exchange, Handlers } from "../exchange.ts";
import { RequestHash } from "./identities.ts";
import { failure, type HttpResponse, type JsonFields, success } from "../message.ts";
import type { ValuesOf } from "../schema/object_schema.ts";
import {
  allowedRevisions,
  allowingAbsence,
  entityTagOf,
  preconditionsOf,
} from "./preconditions.ts";
import { comparableJson, millisecondsOf, optionalMs } from "../schema/schema.ts";
import { cursorAfter, entryFields, keyOfCursor } from "./store_fields.ts";
import { StoreWatches } from "./store_watch.ts";

/** A store and the users who may access it. */
export interface ServedStore {
  readonly kv: StoreRequests;
  readonly clock: Clock;
  readonly access: Access;
}

type WriteInput = ValuesOf<typeof writeFields> & { readonly key: string | Uint8Array };

/** The queue's routes answer these errors with status 400, which released clients rely on. */
const WRITE_STATUSES: { readonly [Code in ErrorCode]?: number } = {
  fenced: 409,
  storage_full: 507,
};

export function storeHandlers(store: ServedStore): Handlers<typeof STORE_ROUTES> {
  const { kv, access } = store;
  const watches = new StoreWatches(kv, store.clock);
  const counted = ({ store_writes: given }: WriteInput) =>
    given === undefined ? {} : { store_writes: kv.knownWrites ?? given };
  return {
    "GET /store": async (exchange) =>
      success({ store_writes: await kv.countWrites({ timeoutMs: exchange.remainingMs() }) }),
    "GET /kv/{key}": (exchange, { key }) => get(store, exchange, keyBytes(key)),
    async "GET /kv"(exchange, { after: cursor, limit, ...input }) {
      const prefix = prefixBytes(input.prefix ?? "");
      const after = cursor === undefined ? undefined : keyOfCursor(cursor, prefix);
      const authorize = () => access.authorizePrefix(exchange.principal, "consume", prefix);
      const { entries, more, revision } = await authorizedRead(exchange, authorize, (timeoutMs) => {
        return kv.list(prefix, { after, limit, isOnePart: true, timeoutMs });
      });
      const next = more ? cursorAfter(entries.at(-1)!.keyBytes, prefix) : null;
      return success({ entries: entries.map(entryFields), next, revision });
    },
    "PUT /kv/{key}"(exchange, input) {
      const value = input.value_base64 ?? utf8(input.value ?? input.json!);
      const ttlMs = optionalMs(input.ttl_seconds);
      const content = input.json && input.request_id ? utf8(comparableJson(input.json)) : value;
      return write(access, exchange, input, ["set", content, ttlMs], async (options) => {
        const { revision } = await kv.set(input.key, value, { ...options, ttlMs });
        if (ttlMs !== undefined && options.requestId && isLockRequest(input.key, options)) {
          // The store may have repeated an earlier response, for a lock that has expired since.
          const timeoutMs = exchange.remainingMs();
          await kv.renew(input.key, { ttlMs, ifRevision: revision, timeoutMs });
        }
        return tagged({ revision, ...counted(input) });
      });
    },
    "PATCH /kv/{key}"(exchange, input) {
      const ttlMs = millisecondsOf(input.ttl_seconds);
      return write(access, exchange, input, ["renew", ttlMs], async (options) => {
        // A missing key gives 404 whatever the conditions are (RFC 9110, section 13.2.1).
        const ifRevisionIn = options.ifRevisionIn && allowingAbsence(options.ifRevisionIn);
        // The holder counts from a renewal that succeeds, so a repeat must renew the lock again.
        const requestId = isLockRequest(input.key, options) ? undefined : options.requestId;
        const renewed = await kv.renew(input.key, { ...options, ifRevisionIn, requestId, ttlMs });
        return tagged({ ...renewed, ...counted(input) });
      });
    },
    "DELETE /kv/{key}": (exchange, input) =>
      write(access, exchange, input, ["delete"], async (options) => {
        return success({ existed: await kv.delete(input.key, options), ...counted(input) });
      }),
    "GET /watch"(exchange, { after, ...input }) {
      const prefix = prefixBytes(input.prefix ?? "");
      const authorize = () => access.authorizePrefix(exchange.principal, "consume", prefix);
      return watches.open(exchange, { prefix, after, authorize });
    },
  };
}

/** Returns whether a write takes or keeps a lock, given that it has a time to live. */
function isLockRequest(key: string | Uint8Array, { ifRevisionIn }: KvWriteOptions): boolean {
  return ifRevisionIn !== undefined && charactersOf(keyBytes(key)).startsWith(LOCK_PREFIX);
}

/** Checks the permission before and after a read, which may have waited for a new leader. */
export async function authorizedRead<T>(
  exchange: Exchange,
  authorize: () => void,
  read: (timeoutMs: number) => Promise<T>,
): Promise<T> {
  authorize();
  const result = await read(exchange.remainingMs());
  exchange.reauthorize();
  authorize();
  return result;
}

/** Evaluates the conditions in the order of RFC 9110, section 13.2.2. */
async function get(
  { kv, access }: ServedStore,
  exchange: Exchange,
  key: Uint8Array,
): Promise<HttpResponse> {
  const { ifMatch, ifNoneMatch } = preconditionsOf(exchange.headers);
  const authorize = () => access.authorizeKey(exchange.principal, "consume", key);
  const read = (timeoutMs: number) => kv.get(key, { timeoutMs });
  const entry = await authorizedRead(exchange, authorize, read);
  const refusal = (code: ErrorCode, reason: string) =>
    new TrilogError(code, `Cannot get ${quotedKey(key)}: ${reason}`);
  if (entry === null) throw refusal("no_such_key", "there is no such key");
  const holds = (set: RevisionSet | null) => set === null || hasRevision(set, entry.revision);
  if (!holds(ifMatch)) {
    throw refusal("revision_differs", "the key does not have the expected revision");
  }
  if (holds(ifNoneMatch)) return tagged({ ...entryFields(entry), revision: entry.revision });
  return { status: 304, headers: { etag: entityTagOf(entry.revision) }, body: "" };
}

/**
 * Authorizes a write and runs it with the conditions of the request. `content` identifies what the
 * write does to its key.
 */
async function write(
  access: Access,
  exchange: Exchange,
  input: WriteInput,
  content: readonly (string | number | Uint8Array | undefined)[],
  run: (options: KvWriteOptions) => Promise<HttpResponse>,
): Promise<HttpResponse> {
  const { principal } = exchange;
  const key = keyBytes(input.key);
  access.authorizeKey(principal, "produce", key);
  const fence = input.fence_key === undefined
    ? undefined
    : { key: keyBytes(input.fence_key, "fence_key"), token: input.fence_revision! };
  if (fence !== undefined) access.authorizeKey(principal, "consume", fence.key);
  const ifRevisionIn = allowedRevisions(preconditionsOf(exchange.headers)) ?? undefined;
  // Programs that share a token may use the same request ids, so the content is hashed too.
  const hash = input.request_id && new RequestHash(
    principalName(principal),
    input.request_id,
    ...[key, ...content, fence?.key, fence?.token, JSON.stringify(ifRevisionIn)].map(hashable),
  ).id;
  const requestId = hash && input.store_writes !== undefined
    ? storeRequestId(input.store_writes, hash)
    : hash;
  // A write that names a revision, such as the release of a lock, cannot undo a newer one.
  const namesRevision = (exchange.headers["if-match"] ?? "*") !== "*";
  const held = requestId || namesRevision ? null : exchange.received.admitFrequentChange();
  if (held !== null) await held;
  try {
    return await run({ ifRevisionIn, fence, requestId, timeoutMs: exchange.remainingMs() });
  } catch (thrown) {
    const error = toTrilogError(thrown);
    if (error.cause === FORGOTTEN_BEFORE_CALL) return failure(FORGOTTEN_BEFORE_CALL);
    const status = WRITE_STATUSES[error.code];
    if (status === undefined) throw error;
    return { ...failure(error), status };
  }
}

function hashable(part: string | number | Uint8Array | undefined): string | number | null {
  return part instanceof Uint8Array
    ? createHash("sha256").update(part).digest("hex")
    : part ?? null;
}

/** Returns a success whose entity tag is the revision. */
function tagged(fields: JsonFields & { readonly revision: number }): HttpResponse {
  const response = success(fields);
  return { ...response, headers: { ...response.headers, etag: entityTagOf(fields.revision) } };
}
