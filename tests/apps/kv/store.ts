/** A key-value machine driven by commands and questions as values, with the log's time in hand. */

import { textOf, utf8 } from "../../../lib/base/bytes.ts";
import {
  type Answer,
  type Command,
  kvApp,
  type Question,
} from "../../../lib/apps/kv/application.ts";
import { KvMachine } from "../../../lib/apps/kv/machine.ts";
import type { Packable } from "../../../lib/base/msgpack.ts";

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
  /** Stamp of the next entry. */
  timeMs = START_MS;
  index = 0;
  private ids = 0;

  constructor(readonly machine = new KvMachine()) {}

  newId(): string {
    this.ids += 1;
    return `id-${this.ids}`;
  }

  run(command: Command): Answer {
    return kvApp.decodeAnswer(this.applyBytes(kvApp.encodeCommand(command)));
  }

  applyBytes(command: Uint8Array): Packable {
    this.index += 1;
    return this.machine.apply(command, { index: this.index, term: 1, timeMs: this.timeMs });
  }

  ask(question: Question): Answer {
    return kvApp.decodeAnswer(this.machine.query(kvApp.encodeQuestion(question)));
  }

  set(key: string, value: string, ttlMs: number | null = null): Answer {
    return this.run(setCommand(this.newId(), key, value, ttlMs));
  }

  cas(key: string, old: string | null, value: string): Answer {
    const set = setCommand(this.newId(), key, value);
    return this.run({ ...set, op: "cas", old: old === null ? null : utf8(old) });
  }

  delete(key: string): Answer {
    return this.run({ op: "delete", requestId: this.newId(), key: utf8(key) });
  }

  /** The value as text, or null. */
  get(key: string): string | null {
    const answer = this.ask({ op: "get", key: utf8(key) });
    return answer.kind === "value" ? textOf(answer.entry.value) : null;
  }

  /** All pages of a list, as texts. */
  list(prefix = ""): [string, string][] {
    const all: [string, string][] = [];
    let after: Uint8Array = new Uint8Array(0);
    while (true) {
      const page = this.ask({ op: "list", prefix: utf8(prefix), after });
      if (page.kind !== "entries") throw new Error(JSON.stringify(page));
      for (const { key, value } of page.items) all.push([textOf(key), textOf(value)]);
      if (!page.more) return all;
      after = page.items[page.items.length - 1].key;
    }
  }

  /** Changes after a revision as texts, `3 set a 1`; or the refusal's code. */
  changes(after: number, prefix = ""): string[] | string {
    const answer = this.ask({ op: "changes", prefix: utf8(prefix), after });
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

export function codeOf(answer: Answer): string {
  return answer.kind === "refused" ? answer.code : "ok";
}
