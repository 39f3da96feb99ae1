/** This module reaches the store through the library, or over HTTP as docs/http-api.md#the-key-value-store describes. */

import { isErrorCode, toTrilogError, TrilogError } from "../../../../../base/errors.ts";
import { streamOf } from "../../../deployment/http.ts";
import { HttpFailure, type Session } from "../../session.ts";
import type { Change, Entry, Page } from "./records.ts";

/** The options of a write. With `ifRevision` 0 the key must not exist. */
export interface WriteOptions {
  readonly ttlMs?: number;
  readonly ifRevision?: number;
}

export interface StoreAccess {
  get(key: string): Promise<Entry | null>;
  list(prefix: string, limit: number): Promise<Page>;
  set(key: string, value: string, options: WriteOptions): Promise<{ revision: number }>;
  renew(key: string, options: WriteOptions & { ttlMs: number }): Promise<{ revision: number }>;
  delete(key: string, options: WriteOptions): Promise<{ existed: boolean }>;
  watch(prefix: string, after: number): AsyncIterable<Change>;
}

export function changeOf(
  change: Pick<Change, "type" | "key" | "revision"> & { text(): string },
): Change {
  const { type, key, revision } = change;
  return { type, key, revision, value: change.text() };
}

export function libraryAccess({ client: { kv } }: Session): StoreAccess {
  const entryOf = (entry: Omit<Entry, "value"> & { text(): string }): Entry => ({
    key: entry.key,
    revision: entry.revision,
    value: entry.text(),
  });
  return {
    get: (key) => kv.get(key).then((entry) => entry && entryOf(entry)),
    list: (prefix, limit) =>
      kv.list(prefix, { limit }).then((page) => ({ ...page, entries: page.entries.map(entryOf) })),
    set: (key, value, options) => kv.set(key, value, options),
    renew: (key, options) => kv.renew(key, options),
    delete: async (key, options) => ({ existed: await kv.delete(key, options) }),
    async *watch(prefix, after) {
      for await (const change of kv.watch(prefix, { after })) yield changeOf(change);
    },
  };
}

const HTTP_ATTEMPTS = 3;
/** These refusals are remembered with the id of a request, so they also describe earlier attempts. */
const REMEMBERED_CODES: readonly string[] = ["revision_differs", "no_such_key"];

/** Repeats a write with the same id, at any server, while its outcome is unknown. */
async function write<Fields>(
  session: Session,
  route: string,
  fields: object,
  { ttlMs, ifRevision }: WriteOptions,
): Promise<Fields> {
  const ttl = ttlMs === undefined ? {} : { ttl_seconds: ttlMs / 1_000 };
  const body = { ...fields, ...ttl, request_id: session.client.newRequestId() };
  const condition = ifRevision === 0 ? { "if-none-match": "*" } : { "if-match": `"${ifRevision}"` };
  const options = { headers: ifRevision === undefined ? {} : condition, timeoutMs: 4_000 };
  let unknown: TrilogError | null = null;
  for (let attempt = 0; attempt < HTTP_ATTEMPTS; attempt += 1) {
    try {
      return await session.http<Fields>(route, body, options);
    } catch (thrown) {
      const error = toTrilogError(thrown);
      if (!error.outcomeUnknown) {
        throw REMEMBERED_CODES.includes(error.code) ? error : unknown ?? error;
      }
      unknown = error;
    }
  }
  throw unknown;
}

/** Yields the changes of one stream of server-sent events, which ends with its connection. */
async function* watchOverHttp(session: Session, prefix: string, after: number) {
  const route = `GET /watch?prefix=${prefix}&after=${after}`;
  const address = session.random.pick(session.addresses);
  let unread = "";
  for await (
    const { status, text } of streamOf(session, address, route, session.authorization)
  ) {
    if (status >= 400) throw new HttpFailure(status, JSON.parse(text));
    const events = (unread + text).split("\n\n");
    unread = events.pop()!;
    for (const data of events.flatMap((event) => /^data: (.+)$/m.exec(event)?.[1] ?? [])) {
      const { code, message, type, key, revision, value } = JSON.parse(data);
      if (isErrorCode(code)) throw new TrilogError(code, message);
      yield { type, key, revision, value: value ?? "" };
    }
  }
}

export function httpAccess(session: Session): StoreAccess {
  const entryOf = ({ key, revision, value }: Entry): Entry => ({ key, revision, value });
  return {
    get: (key) =>
      session.http<Entry>(`GET /kv/${key}`).then(entryOf, (thrown) => {
        if (toTrilogError(thrown).code === "no_such_key") return null;
        throw thrown;
      }),
    async list(prefix, limit) {
      const { entries, next, revision } = await session
        .http<Page & { next: string | null }>(`GET /kv?prefix=${prefix}&limit=${limit}`);
      return { entries: entries.map(entryOf), more: next !== null, revision };
    },
    set: (key, value, options) => write(session, `PUT /kv/${key}`, { value }, options),
    renew: (key, options) => write(session, `PATCH /kv/${key}`, {}, options),
    delete: (key, options) => write(session, `DELETE /kv/${key}`, {}, options),
    watch: (prefix, after) => watchOverHttp(session, prefix, after),
  };
}
