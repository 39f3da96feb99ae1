/** PURE. This module declares the routes of the key-value store. */

import { limits } from "../../../base/limits.ts";
import type { Declarations } from "../schema/declaration.ts";
import { optional, record, required, withDefault } from "../schema/object_schema.ts";
import {
  base64,
  flag,
  integer,
  json,
  list,
  matching,
  nullable,
  type Schema,
  seconds,
  text,
  time,
  whole,
} from "../schema/schema.ts";
import { requestId } from "./messages.ts";
import { deduplicatedBy, READ } from "../../../base/requests/effects.ts";

/** The maximum number of entries in one page of a list. */
const MAX_PAGE = 1_000;

/** A key. The router passes the bytes of a path, and a query string or a body gives text. */
const key: Schema<string | Uint8Array> = {
  read: (value, path) => value instanceof Uint8Array ? value : text.read(value, path),
  describe: () => ({ type: "string", minLength: 1, maxLength: limits.keyBytes }),
};
const path = { key: required(key, "The key, of up to 4 KiB. It may contain slashes.") };
const prefix = optional(text, "Selects the keys that start with this text. The default is all.");
const revision = required(whole, "The revision of the write that set the value. It is the ETag.");
const timeToLive = seconds(1, limits.timeToLiveMs);

const entryFields = {
  key: required(text, "The key as text. Bytes that are not UTF-8 become U+FFFD."),
  key_base64: optional(text, "The exact key, if it is not valid UTF-8."),
  value: optional(text, "The value, if it is valid UTF-8."),
  value_base64: optional(text, "The value, if it is not valid UTF-8."),
  revision,
  expires_at: required(nullable(time), "The time at which the key expires, if it does."),
};
export const entry = record("StoreEntry", entryFields);

const preconditions = {
  "If-Match": optional(text, 'The key must have one of these ETags, such as "17", or exist (*).'),
  "If-None-Match": optional(text, "The key must have none of these ETags, or be absent (*)."),
};
export const writeFields = {
  fence_key: optional(key, "The key of a lock that must still be held, such as locks/report."),
  fence_revision: optional(integer(1), "The revision that the lock must have, which is its token."),
  request_id: {
    ...requestId,
    description: "A unique id, with which the request can be repeated without a second effect " +
      "until 65,536 other writes have followed it.",
  },
  store_writes: optional(
    whole,
    "A recent `store_writes` of a response, which is the same in all attempts of this request. If the store may have forgotten the request, it then refuses it with `session_expired`.",
  ),
};
const needs = {
  fence_key: "fence_revision",
  fence_revision: "fence_key",
  store_writes: "request_id",
};
const counted = {
  store_writes: optional(whole, "The store's number of writes, if the request has `store_writes`."),
};

const NOT_MET = { 412: "The condition of If-Match or If-None-Match does not hold." };
const WRITE_FAILURES = { 409: "The lock that the fence names is no longer held.", ...NOT_MET };

export const STORE_ROUTES = {
  "GET /store": {
    operation: "describeStore",
    effect: READ,
    does: "return the number of writes that the store has received",
    answers: { store_writes: required(whole, "The value for the `store_writes` of a write.") },
  },
  "GET /kv": {
    operation: "listKeys",
    effect: READ,
    does: "list keys with their values, sorted by key",
    takes: {
      prefix,
      after: optional(
        matching(/^~[A-Za-z0-9_-]*$/, "the value of next from the previous page"),
        "The value of `next` from the previous page of the same prefix.",
      ),
      limit: withDefault(integer(1, MAX_PAGE), 100, "The maximum number of entries."),
    },
    answers: {
      entries: required(list(entry), "The entries. A page ends early after 1 MiB."),
      next: required(nullable(text), "The value of `after` for the next page, if there is one."),
      revision: required(whole, "The store's revision. A watch after it misses no later change."),
    },
  },
  "GET /kv/{key}": {
    operation: "getKey",
    effect: READ,
    does: "return the value of a key",
    path,
    headers: preconditions,
    answers: entryFields,
    hasEntityTag: true,
    statuses: { 304: "The key has an ETag that If-None-Match lists.", ...NOT_MET },
  },
  "PUT /kv/{key}": {
    operation: "setKey",
    effect: deduplicatedBy("its request id"),
    does: "set the value of a key",
    path,
    headers: preconditions,
    takes: {
      value: optional(text, "The value as text. It is stored as UTF-8."),
      value_base64: optional(base64, "The value as bytes."),
      json: optional(json, "The value as any JSON value. It is stored as JSON text."),
      ttl_seconds: optional(timeToLive, "The time to live. Without it, the key does not expire."),
      ...writeFields,
    },
    rules: {
      needsOneOf: ["value", "value_base64", "json"],
      excludes: { value: ["value_base64", "json"], value_base64: ["json"] },
      needs,
    },
    answers: { revision, ...counted },
    hasEntityTag: true,
    statuses: { ...WRITE_FAILURES, 507: "The store is full." },
  },
  "PATCH /kv/{key}": {
    operation: "renewKey",
    effect: deduplicatedBy("its request id"),
    does: "give a key a new time to live; its revision stays the same",
    path,
    headers: preconditions,
    takes: { ttl_seconds: required(timeToLive, "The time to live, from now on."), ...writeFields },
    rules: { needs },
    answers: { revision, ...counted },
    hasEntityTag: true,
    statuses: WRITE_FAILURES,
  },
  "DELETE /kv/{key}": {
    operation: "deleteKey",
    effect: deduplicatedBy("its request id"),
    does: "delete a key",
    path,
    headers: preconditions,
    takes: writeFields,
    rules: { needs },
    answers: { existed: required(flag, "Whether the key existed."), ...counted },
    statuses: WRITE_FAILURES,
  },
  "GET /watch": {
    operation: "watchKeys",
    effect: READ,
    does: "stream the changes to keys as server-sent events",
    headers: {
      "Last-Event-ID": optional(text, "The id of the last event received. It overrides `after`."),
      "Trilog-Long-Poll": optional(
        text,
        "With `true`, the response ends after the first changes, or after ten seconds without " +
          "any, and the connection stays open for the next request.",
      ),
    },
    takes: {
      prefix,
      after: optional(whole, "The revision after which to start. The default is the current one."),
    },
    answers: "text/event-stream",
    statuses: { 410: "The store no longer has these changes. List the keys and watch again." },
  },
} satisfies Declarations;
