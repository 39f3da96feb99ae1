/**
 * This module gives the library and the HTTP API of a cluster's store the same interface, so that one
 * workload can use both.
 */

import { isErrorCode, TrilogError } from "../../base/errors.ts";
import type { KeyValueStore } from "../../client/store/kv_types.ts";

export interface StoreRequest {
  readonly f: "get" | "set" | "delete";
  readonly key: string;
  readonly value?: string;
  readonly ifRevision?: number;
}

/** The result of a get, the revision of a set, or whether a deleted key existed. */
export type StoreResult =
  | { readonly value: string; readonly revision: number }
  | null
  | number
  | boolean;

/** Sends a request. Repeats of a write have the same id. It rejects with a `TrilogError`. */
export type StoreCall = (
  request: StoreRequest,
  requestId: string,
  timeoutMs: number,
) => Promise<StoreResult>;

export function libraryCall(kv: KeyValueStore): StoreCall {
  return async ({ f, key, value, ifRevision }, requestId, timeoutMs) => {
    const options = { ifRevision, requestId, timeoutMs };
    if (f === "set") return (await kv.set(key, value, options)).revision;
    if (f === "delete") return await kv.delete(key, options);
    const entry = await kv.get(key, { timeoutMs });
    return entry && { value: entry.text(), revision: entry.revision };
  };
}

const METHODS = { get: "GET", set: "PUT", delete: "DELETE" } as const;

/** `nextAddress` chooses the server of each request. */
export function httpCall(nextAddress: () => string): StoreCall {
  return async ({ f, key, value, ifRevision }, requestId, timeoutMs) => {
    const headers = new Headers({ "content-type": "application/json" });
    if (ifRevision === 0) headers.set("if-none-match", "*");
    else if (ifRevision !== undefined) headers.set("if-match", `"${ifRevision}"`);
    const query = f === "delete" ? `?request_id=${requestId}` : "";
    const { fields, revision } = await fetchJson(`http://${nextAddress()}/kv/${key}${query}`, {
      method: METHODS[f],
      headers,
      body: f === "set" ? JSON.stringify({ value, request_id: requestId }) : null,
      signal: AbortSignal.timeout(timeoutMs),
    });
    if (fields.status === "success") {
      if (f === "delete") return fields.existed;
      return f === "set" ? revision : { value: fields.value, revision };
    }
    if (f === "get" && fields.code === "no_such_key") return null;
    throw new TrilogError(isErrorCode(fields.code) ? fields.code : "internal", fields.message);
  };
}

/** Returns the body of the response, and the revision in its ETag. */
async function fetchJson(url: string, options: RequestInit) {
  try {
    const response = await fetch(url, options);
    const revision = Number(response.headers.get("etag")?.slice(1, -1));
    return { fields: await response.json(), revision };
  } catch (cause) {
    throw new TrilogError("connection_closed", `Cannot request ${url}: ${cause}`, { cause });
  }
}
