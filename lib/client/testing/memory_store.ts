/** A key-value store in memory answers the store's requests in a test that has no server. */

import { AsyncLocalStorage } from "node:async_hooks";
import { hasRevision } from "../../base/collections/revision_set.ts";
import { charactersOf } from "../../base/encoding/bytes.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { sleep } from "../../base/time/clock.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import {
  type KeyValue,
  type StoreCommand,
  storeCommands,
  storeQueries,
  type StoreQuery,
  type StoreResponse,
  storeResponses,
  type WatchedChange,
} from "../../protocol/store_format.ts";
import type { StoreBackend } from "../store/kv_calls.ts";
import { LOCAL_STORES, localStores } from "../store/local_store.ts";

const WATCH_MS = 10;

type Write = Extract<StoreCommand, { readonly requestId: string }>;

/**
 * Calls `run`, in which the `kv` and the locks of all clients use an empty store in memory. `runJob`
 * does so itself. Enclose its call in this one to prepare and check keys.
 */
export function withMemoryStore<T>(run: () => T): T {
  const stores = localStores[LOCAL_STORES] ??= new AsyncLocalStorage();
  return stores.run(stores.getStore() ?? new MemoryStore(), run);
}

class MemoryStore implements StoreBackend {
  private readonly entries = new Map<string, KeyValue>();
  /** The revision of a change is its position, counted from 1. */
  private readonly changes: WatchedChange[] = [];
  private readonly responses = new Map<string, Packable>();

  get requests(): number {
    return this.responses.size;
  }

  command(bytes: Uint8Array): Promise<Packable> {
    this.expire();
    const command = storeCommands.unpack(bytes.slice()) as Write;
    const response = this.responses.get(command.requestId) ??
      storeResponses.encode(this.write(command));
    this.responses.set(command.requestId, response);
    return Promise.resolve(response);
  }

  query(bytes: Uint8Array): Promise<Packable> {
    return Promise.resolve(storeResponses.encode(this.read(storeQueries.unpack(bytes)!)));
  }

  async watch(prefix: Uint8Array, after: number, waitMs: number): Promise<Packable> {
    if (after >= this.changes.length) await sleep(systemClock, Math.min(waitMs, WATCH_MS));
    return storeResponses.encode(this.read({ op: "changes", prefix, after }));
  }

  private write(command: Write): StoreResponse {
    const { key } = command;
    const entry = this.entries.get(charactersOf(key));
    if ("fenceKey" in command) {
      const { fenceKey, fenceRevision, ifRevision } = command;
      if (fenceKey && this.entries.get(charactersOf(fenceKey))?.revision !== fenceRevision) {
        return { kind: "refused", code: "fenced" };
      }
      if (ifRevision !== null && !hasRevision(ifRevision, entry?.revision ?? 0)) {
        return { kind: "refused", code: "revision_differs" };
      }
    }
    if (!("ttlMs" in command)) {
      if (entry !== undefined) this.remove(key, "delete");
      return { kind: "deleted", existed: entry !== undefined };
    }
    const written = "value" in command
      ? { key, value: command.value, revision: this.record("set", key, command.value) }
      : entry;
    if (written === undefined) return { kind: "refused", code: "no_such_key" };
    const expiresAtMs = command.ttlMs && Math.floor(systemClock.wallMs()) + command.ttlMs;
    this.entries.set(charactersOf(key), { ...written, expiresAtMs });
    return { kind: "set", revision: written.revision };
  }

  private read(query: StoreQuery): StoreResponse {
    this.expire();
    const revision = this.changes.length;
    switch (query.op) {
      case "get": {
        const entry = this.entries.get(charactersOf(query.key));
        return entry ? { kind: "value", entry } : { kind: "refused", code: "no_such_key" };
      }
      case "page": {
        const [prefix, after] = [query.prefix, query.after].map((bytes) => charactersOf(bytes));
        const keys = [...this.entries.keys()].filter((key) =>
          key.startsWith(prefix) && key > after
        );
        const items = keys.sort().slice(0, query.limit).map((key) => this.entries.get(key)!);
        return { kind: "page", items, more: keys.length > items.length, revision };
      }
      case "changes": {
        const prefix = charactersOf(query.prefix);
        const changes = this.changes.slice(query.after)
          .filter(({ key }) => charactersOf(key).startsWith(prefix));
        return { kind: "changes", changes, upTo: revision };
      }
      case "revision":
        return { kind: "revision", revision };
      case "requests":
        return { kind: "requests", requests: this.requests };
      default:
        return { kind: "refused", code: "unsupported_version" };
    }
  }

  private expire(): void {
    const nowMs = systemClock.wallMs();
    for (const { key, expiresAtMs } of this.entries.values()) {
      if (expiresAtMs !== null && expiresAtMs <= nowMs) this.remove(key, "expire");
    }
  }

  private remove(key: Uint8Array, kind: "delete" | "expire"): void {
    this.entries.delete(charactersOf(key));
    this.record(kind, key, null);
  }

  private record(kind: WatchedChange["kind"], key: Uint8Array, value: Uint8Array | null): number {
    return this.changes.push({ revision: this.changes.length + 1, kind, key, value });
  }
}
