/**
 * This helper drives a key-value state machine with commands and queries, and controls the log
 * time.
 */

import { textOf, utf8 } from "../../../lib/base/encoding/bytes.ts";
import {
  type Command,
  kvApp,
  type KvResponse,
  type Query,
} from "../../../lib/apps/kv/application.ts";
import { KvMachine } from "../../../lib/apps/kv/machine.ts";
import type { Packable } from "../../../lib/base/encoding/msgpack.ts";

export const START_MS = 1_700_000_000_000;

export function setCommand(requestId: string, key: string, value: string, ttlMs?: number | null) {
  return {
    op: "set",
    requestId,
    key: utf8(key),
    value: utf8(value),
    ttlMs: ttlMs ?? null,
  } as const;
}

export class Store {
  /** The timestamp of the next entry. */
  timeMs = START_MS;
  index = 0;
  private ids = 0;

  constructor(readonly machine = new KvMachine()) {}

  newId(): string {
    this.ids += 1;
    return `id-${this.ids}`;
  }

  run(command: Command): KvResponse {
    return kvApp.decodeResponse(this.applyBytes(kvApp.encodeCommand(command)));
  }

  applyBytes(command: Uint8Array): Packable {
    this.index += 1;
    return this.machine.apply(command, { index: this.index, term: 1, timeMs: this.timeMs });
  }

  query(query: Query): KvResponse {
    return kvApp.decodeResponse(this.machine.query(kvApp.encodeQuery(query)));
  }

  set(key: string, value: string, ttlMs: number | null = null): KvResponse {
    return this.run(setCommand(this.newId(), key, value, ttlMs));
  }

  cas(key: string, old: string | null, value: string): KvResponse {
    const set = setCommand(this.newId(), key, value);
    return this.run({ ...set, op: "cas", old: old === null ? null : utf8(old) });
  }

  delete(key: string): KvResponse {
    return this.run({ op: "delete", requestId: this.newId(), key: utf8(key) });
  }

  /** Returns the value as text, or null. */
  get(key: string): string | null {
    const answer = this.query({ op: "get", key: utf8(key) });
    return answer.kind === "value" ? textOf(answer.entry.value) : null;
  }

  /** Returns all pages of a list as text. */
  list(prefix = ""): [string, string][] {
    const all: [string, string][] = [];
    let after: Uint8Array = new Uint8Array(0);
    while (true) {
      const page = this.query({ op: "list", prefix: utf8(prefix), after });
      if (page.kind !== "entries") throw new Error(JSON.stringify(page));
      for (const { key, value } of page.items) all.push([textOf(key), textOf(value)]);
      if (!page.more) return all;
      after = page.items[page.items.length - 1].key;
    }
  }

  /**
   * Returns the changes after a revision as text, such as `3 set a 1`, or the code of the refusal.
   */
  changes(after: number, prefix = ""): string[] | string {
    const answer = this.query({ op: "changes", prefix: utf8(prefix), after });
    if (answer.kind === "refused") return answer.code;
    if (answer.kind !== "changes") throw new Error(JSON.stringify(answer));
    return answer.changes.map(({ revision, kind, key, value }) =>
      `${revision} ${kind} ${textOf(key)}${value === null ? "" : ` ${textOf(value)}`}`
    );
  }
}

export function restored(parts: Iterable<Uint8Array>): KvMachine {
  const machine = new KvMachine();
  machine.restoreParts(parts);
  return machine;
}

export function codeOf(answer: KvResponse): string {
  return answer.kind === "refused" ? answer.code : "ok";
}
