/**
 * PURE. This module defines the formats of the key-value store's commands, queries and responses.
 * The state machine (`lib/apps/kv`) and the client library both use them. Commands and responses are
 * stored in logs and snapshots, so a number is never reused and a released format never changes.
 */

import {
  binary,
  type Decoded,
  flag,
  list,
  nullable,
  record,
  text,
  whole,
  word,
} from "../base/encoding/codec.ts";
import {
  CONDITIONAL_WRITES_LEVEL,
  REVISION_GAPS_LEVEL,
  TIME_STEPS_LEVEL,
} from "../base/stored_levels.ts";
import { errorCode, type Fields, Form, type Variant, Variants } from "../base/encoding/variants.ts";
import { expectedRevision } from "../base/collections/revision_set.ts";

/** The number and the fields of a write. The stored command has a request id before the fields. */
interface WriteFormat<F extends Fields> {
  readonly number: number;
  readonly fields: F;
  readonly since?: number;
}

/** The conditions of a write. A condition that is null always holds. */
const conditions = {
  /** The revision that the key must have. 0 means that the key must not exist. */
  ifRevision: nullable(expectedRevision),
  /** The key of a lock, which must exist and have the revision `fenceRevision`. */
  fenceKey: nullable(binary),
  fenceRevision: whole,
};

export const writeFormats = {
  set: { number: 1, fields: { key: binary, value: binary, ttlMs: nullable(whole) } },
  delete: { number: 2, fields: { key: binary } },
  /** `old` is the expected value, or null if the key must not exist. */
  cas: {
    number: 3,
    fields: { key: binary, old: nullable(binary), value: binary, ttlMs: nullable(whole) },
  },
  setIf: {
    number: 5,
    since: CONDITIONAL_WRITES_LEVEL,
    fields: { key: binary, value: binary, ttlMs: nullable(whole), ...conditions },
  },
  deleteIf: { number: 6, since: CONDITIONAL_WRITES_LEVEL, fields: { key: binary, ...conditions } },
  renew: {
    number: 7,
    since: CONDITIONAL_WRITES_LEVEL,
    fields: { key: binary, ttlMs: whole, ...conditions },
  },
} as const;

function writeForm<F extends Fields>({ number, fields, since }: WriteFormat<F>) {
  return new Form(number, { requestId: text, ...fields }, since);
}

export const commandForms = {
  set: writeForm(writeFormats.set),
  delete: writeForm(writeFormats.delete),
  cas: writeForm(writeFormats.cas),
  expire: new Form(4, {}),
  setIf: writeForm(writeFormats.setIf),
  deleteIf: writeForm(writeFormats.deleteIf),
  renew: writeForm(writeFormats.renew),
  /** `timeMs` is the current time in milliseconds since 1970. */
  skip: new Form(8, { timeMs: whole }, CONDITIONAL_WRITES_LEVEL),
  postpone: new Form(9, { stepMs: whole }, TIME_STEPS_LEVEL),
  raise: new Form(10, { timeMs: whole }, REVISION_GAPS_LEVEL),
};

export const queryForms = {
  get: new Form(1, { key: binary }),
  /** Selects the keys that start with `prefix` and sort after `after`, which may be empty. */
  list: new Form(2, { prefix: binary, after: binary }),
  revision: new Form(3, {}),
  changes: new Form(4, { prefix: binary, after: whole }),
  requests: new Form(5, {}),
  /** Like `list`, but for at most `limit` keys, and the response includes the store's revision. */
  page: new Form(6, { prefix: binary, after: binary, limit: whole }),
  /**
   * Like `list`, but with only the beginning of each value. With `hasFolders`, the keys that share a
   * part up to the next slash after `prefix` are one item.
   */
  outline: new Form(20, { prefix: binary, after: binary, limit: whole, hasFolders: flag }),
};

export const keyValue = record({
  key: binary,
  value: binary,
  /** The revision of the change that set the value. */
  revision: whole,
  /** The expiry time in milliseconds since 1970, or null if the key does not expire. */
  expiresAtMs: nullable(whole),
});
export type KeyValue = Readonly<Decoded<typeof keyValue>>;

const watchedChange = record({
  revision: whole,
  kind: word("set", "delete", "expire"),
  key: binary,
  /** The new value, or null if the key was deleted or expired. */
  value: nullable(binary),
});
export type WatchedChange = Readonly<Decoded<typeof watchedChange>>;

const outlineItem = record({
  key: binary,
  /** The key's entry, or null if `key` is a folder. */
  entry: nullable(
    record({ preview: binary, sizeBytes: whole, revision: whole, expiresAtMs: nullable(whole) }),
  ),
});
export type OutlineItem = Readonly<Decoded<typeof outlineItem>>;

export const responseForms = {
  refused: new Form(0, { code: errorCode }),
  /** `revision` is the key's revision after the command. */
  set: new Form(1, { revision: whole }),
  deleted: new Form(2, { existed: flag }),
  value: new Form(3, { entry: keyValue }),
  /** `more` is true if further keys follow this page. */
  entries: new Form(4, { items: list(keyValue), more: flag }),
  revision: new Form(5, { revision: whole }),
  /** `upTo` is the revision up to which the list of changes is complete. */
  changes: new Form(6, { changes: list(watchedChange), upTo: whole }),
  requests: new Form(7, { requests: whole }),
  page: new Form(8, { items: list(keyValue), more: flag, revision: whole }),
  outline: new Form(20, { items: list(outlineItem), more: flag }),
};

export const storeCommands = new Variants("op", commandForms);
export const storeQueries = new Variants("op", queryForms);
export const storeResponses = new Variants("kind", responseForms);

export type StoreCommand = Variant<typeof storeCommands>;
export type StoreQuery = Variant<typeof storeQueries>;
export type StoreResponse = Variant<typeof storeResponses>;

/** The method with which the nodes of `trilog kv` serve a watch. */
export const WATCH_METHOD = "kv.watch";

/**
 * Returns a request id that carries `requests`, the number of write requests that the store has
 * recorded so far. The store can tell from that count whether it may have forgotten the request.
 */
export function storeRequestId(requests: number, unique: string): string {
  return `t${requests}.${unique}`;
}

/** The highest revision to which a store can be raised. It leaves 10^15 revisions below 2^53. */
export const MAX_SKIPPED_REVISION = 8e15;
