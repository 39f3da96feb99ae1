/**
 * This module defines the simulated workload of the key-value store, and its reference model. The
 * model tracks the store's entries (its key-value pairs) after each command, and removes the
 * entries that have expired by the command's timestamp.
 */

import { assert } from "@std/assert/assert";
import { textOf, utf8 } from "../../../base/encoding/bytes.ts";
import { silentLogger } from "../../../base/logging/logger.ts";
import type { Prng } from "../../../base/prng.ts";
import { type Command, kvApp, type KvResponse, type Query } from "../../../apps/kv/application.ts";
import type { KeyValue } from "../../../apps/kv/commands/get.ts";
import { startExpirer } from "../../../apps/kv/expirer.ts";
import { KvMachine } from "../../../apps/kv/machine.ts";
import type { Index } from "../../../consensus/raft/types.ts";
import type { LoggedCommand } from "./command_watch.ts";
import type { Reference, WorkloadSpec } from "./workload.ts";

type Read = Extract<Query, { op: "get" | "list" | "revision" }>;

const KEYS = ["ada", "bob", "bobby", "cy"].map((key) => utf8(key));
/** There are few values, so that a compare-and-set often finds the expected one. */
const VALUES = ["", "one", "two", "x".repeat(300)].map((value) => utf8(value));
/**
 * The times to live. Some expire between two commands, and some while the leader is unavailable.
 */
const TIMES_TO_LIVE_MS = [null, null, 1, 60, 2_000];

export const kvWorkload: WorkloadSpec<Command, Read, KvResponse, KvMachine> = {
  newMachine: () => new KvMachine(),
  newReference: () => new KvReference(),
  startBackgroundWork: (machine, { clock, replica }, service) =>
    void startExpirer({
      clock,
      logger: silentLogger,
      machine,
      isLeader: () => replica.isLeader,
      logTimeMs: () => replica.logTimeMs(),
      propose: (command) => service.command(command),
    }),
  app: kvApp,
  requestIdOf: (command) => "requestId" in command ? command.requestId : null,
  drawCommand,
  drawQuery: drawRead,
  probeCommand: (random, requestId) => ({ ...drawSet(random, requestId), key: KEYS[0] }),
  probeQuery: { op: "get", key: KEYS[0] },
};

function drawCommand(random: Prng, requestId: string): Command {
  const op = random.pick(["set", "set", "delete", "cas", "cas"] as const);
  const set = drawSet(random, requestId);
  if (op === "set") return set;
  if (op === "delete") return { op, requestId, key: set.key };
  return { ...set, op, old: random.pick([null, ...VALUES]) };
}

function drawSet(random: Prng, requestId: string): Extract<Command, { op: "set" }> {
  const [key, value] = [random.pick(KEYS), random.pick(VALUES)];
  return { op: "set", requestId, key, value, ttlMs: random.pick(TIMES_TO_LIVE_MS) };
}

function drawRead(random: Prng): Read {
  const op = random.pick(["get", "get", "list", "revision"] as const);
  const key = random.pick(KEYS);
  if (op === "get") return { op, key };
  return op === "list" ? { op, prefix: key, after: utf8("") } : { op };
}

/** The state of the whole store at one point in the log. */
interface State {
  /** The entries, keyed and sorted by the text of the key. */
  readonly entries: ReadonlyMap<string, KeyValue>;
  readonly revision: number;
}

class KvReference implements Reference<Command, Read, KvResponse> {
  readonly versions: Index[] = [0];
  private readonly states: State[] = [{ entries: new Map(), revision: 0 }];
  /**
   * The expected response to each request, by the log index at which the request first appears. A
   * retried request can appear in the log several times.
   */
  private readonly expectedResponses = new Map<Index, KvResponse>();
  private entries = new Map<string, KeyValue>();
  private revision = 0;

  apply({ index, timeMs, command }: LoggedCommand<Command>, isFirstAttempt: boolean): void {
    for (const [name, entry] of this.entries) {
      const { expiresAtMs } = entry;
      if (expiresAtMs === null) continue;
      if (command.op === "postpone") {
        this.entries.set(name, { ...entry, expiresAtMs: expiresAtMs + command.stepMs });
      } else if (expiresAtMs <= timeMs) this.drop(name);
    }
    if (isFirstAttempt && command.op !== "expire" && command.op !== "postpone") {
      this.expectedResponses.set(index, this.run(command, timeMs));
    }
    this.versions.push(index);
    const sorted = [...this.entries].sort(([left], [right]) => left < right ? -1 : 1);
    this.states.push({ entries: new Map(sorted), revision: this.revision });
  }

  checkResponse(index: Index, _: Command, answer: KvResponse): string | null {
    const expected = responseText(this.expectedResponses.get(index) as KvResponse);
    return expected === responseText(answer)
      ? null
      : `the response was ${responseText(answer)}, not ${expected}`;
  }

  isCorrectIn(version: number, query: Read, answer: KvResponse): boolean {
    return responseText(answer) === responseText(this.answer(this.states[version], query));
  }

  private run(command: Exclude<Command, { op: "expire" }>, timeMs: number): KvResponse {
    const { op } = command;
    assert(op === "set" || op === "delete" || op === "cas", "the workload draws only these writes");
    const name = textOf(command.key);
    const existing = this.entries.get(name);
    if (command.op === "delete") {
      if (existing !== undefined) this.drop(name);
      return { kind: "deleted", existed: existing !== undefined };
    }
    if (command.op === "cas") {
      const { old } = command;
      if (old === null && existing !== undefined) return { kind: "refused", code: "key_exists" };
      if (old !== null && existing === undefined) return { kind: "refused", code: "no_such_key" };
      if (old !== null && textOf(old) !== textOf(existing!.value)) {
        return { kind: "refused", code: "value_differs" };
      }
    }
    const { key, value, ttlMs } = command;
    this.revision += 1;
    const { revision } = this;
    const expiresAtMs = ttlMs === null ? null : timeMs + ttlMs;
    this.entries.set(name, { key, value, revision, expiresAtMs });
    return { kind: "set", revision };
  }

  private answer({ entries, revision }: State, query: Read): KvResponse {
    if (query.op === "revision") return { kind: "revision", revision };
    if (query.op === "get") {
      const entry = entries.get(textOf(query.key));
      return entry === undefined
        ? { kind: "refused", code: "no_such_key" }
        : { kind: "value", entry };
    }
    const prefix = textOf(query.prefix);
    const found = [...entries].filter(([name]) => name.startsWith(prefix));
    return { kind: "entries", items: found.map(([, entry]) => entry), more: false };
  }

  private drop(name: string): void {
    this.entries.delete(name);
    this.revision += 1;
  }
}

/** Formats a response as text, with byte arrays decoded as strings. */
function responseText(answer: KvResponse): string {
  return JSON.stringify(answer, (_, value) => value instanceof Uint8Array ? textOf(value) : value);
}
