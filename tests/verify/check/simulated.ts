/**
 * This module generates histories of simulated clients and objects. The objects are written
 * independently of the models, and as simply as possible. Each operation takes effect at one point
 * between its invocation and its response, which makes the history linearizable.
 */

import type { Prng } from "../../../lib/base/prng.ts";
import type { HistoryEvent } from "../../../lib/apps/history/history_event.ts";
import type { ModelName } from "../../../lib/verify/check/models/models.ts";
import type { Value } from "../../../lib/apps/history/values.ts";
import { type Bar, eventsOf } from "./bars.ts";

export interface SimulationOptions {
  readonly clients: number;
  readonly operations: number;
  readonly keys: number;
  /** The fraction of operations that never get a response. */
  readonly unknown: number;
}

type Request = Pick<Bar, "f" | "key" | "input">;

/** The output of an operation, or its failure. */
type Reply = { readonly output: Value } | { readonly fails: string | true };

interface SimulatedObject {
  request(random: Prng): Request;
  answer(request: Request): Reply;
}

/** Returns the events of one simulated run. */
export function simulatedHistory(
  model: ModelName,
  random: Prng,
  options: SimulationOptions,
): HistoryEvent[] {
  const object = OBJECTS[model](options.keys);
  const plans = planned(random, options).sort((left, right) => left.point - right.point);
  const bars = plans.map(({ process, at, point }): Bar => {
    const request = object.request(random);
    // The reply to an operation with an unknown outcome produces no event.
    const reply = point === Infinity ? {} : object.answer(request);
    return { process, ...request, ...reply, at };
  });
  return eventsOf(bars);
}

interface Plan {
  readonly process: string;
  readonly at: Bar["at"];
  /**
   * The time at which the operation takes effect. With an unknown outcome, that may be much later
   * or never.
   */
  readonly point: number;
}

/**
 * Plans the times of each invocation and response. After an unknown outcome, a client continues
 * under a new name.
 */
function planned(random: Prng, { clients, operations, unknown }: SimulationOptions): Plan[] {
  const free = Array.from({ length: clients }, (_, client) => ({ client, life: 0, time: 0 }));
  return Array.from({ length: operations }, (): Plan => {
    const one = random.pick(free);
    const process = `${one.client}.${one.life}`;
    const call = one.time + random.next();
    const point = call + random.next() * 3;
    const answer = point + random.next();
    one.time = answer;
    if (random.chance(unknown)) {
      one.life += 1;
      const never = random.chance(0.3);
      return { process, at: [call], point: never ? Infinity : point + random.next() * 10 };
    }
    return { process, at: [call, answer], point };
  });
}

const OBJECTS: { readonly [Name in ModelName]: (keys: number) => SimulatedObject } = {
  register: simulatedRegister,
  kv: simulatedMap,
  queue: simulatedQueue,
  bank: simulatedBank,
  store: simulatedStore,
};

function simulatedRegister(keys: number): SimulatedObject {
  const values = new Map<string, Value>();
  return {
    request(random) {
      const key = String(random.below(keys));
      const f = random.pick(["read", "write", "cas"]);
      if (f === "read") return { f, key };
      return {
        f,
        key,
        input: f === "write" ? random.below(4) : [random.below(4), random.below(4)],
      };
    },
    answer({ f, key = "", input = null }) {
      const value = values.get(key) ?? null;
      if (f === "read") return { output: value };
      const [old, next] = f === "cas" ? input as [number, number] : [value, input];
      if (old !== value) return { fails: true };
      values.set(key, next);
      return { output: input };
    },
  };
}

function simulatedMap(keys: number): SimulatedObject {
  const values = new Map<string, string>();
  let made = 0;
  return {
    request(random) {
      const key = String(random.below(keys));
      const f = random.pick(["get", "get", "put", "append", "append", "delete", "cas"]);
      made += 1;
      const given = f === "cas" ? [values.get(key) ?? null, `c${made}`] : `v${made}`;
      return { f, key, input: f === "get" || f === "delete" ? null : given };
    },
    answer({ f, key = "", input = null }) {
      const value = values.get(key) ?? null;
      if (f === "get") return { output: value };
      if (f === "delete") return { output: values.delete(key) };
      if (f === "cas") {
        const [old, next] = input as [string | null, string];
        if (old !== value) return { fails: true };
        values.set(key, next);
      } else values.set(key, f === "put" ? input as string : `${value ?? ""}${input}`);
      return { output: null };
    },
  };
}

function simulatedStore(keys: number): SimulatedObject {
  const entries = new Map<string, { value: string; revision: number }>();
  let [made, revision] = [0, 0];
  return {
    request(random) {
      const key = String(random.below(keys));
      const f = random.pick(["get", "get", "set", "set", "delete"]);
      if (f === "get") return { f, key };
      const ifRevision = random.pick([null, entries.get(key)?.revision ?? 0, revision]);
      return {
        f,
        key,
        input: f === "set" ? { value: `v${made += 1}`, ifRevision } : { ifRevision },
      };
    },
    answer({ f, key = "", input = null }) {
      if (f === "get") return { output: entries.get(key) ?? null };
      const { value, ifRevision } = input as { value: string; ifRevision: number | null };
      const current = entries.get(key)?.revision ?? 0;
      if ((ifRevision ?? current) !== current) return { fails: true };
      if (f === "delete") return { output: entries.delete(key) };
      entries.set(key, { value, revision: revision += 1 });
      return { output: revision };
    },
  };
}

function simulatedQueue(keys: number): SimulatedObject {
  const logs: Record<string, Value[]> = {};
  const logOf = (key: string) => logs[key] ??= [];
  let made = 0;
  return {
    request(random) {
      const key = String(random.below(keys));
      const f = random.pick(["append", "append", "read", "end"]);
      made += 1;
      if (f === "append") return { f, key, input: `m${made}` };
      return f === "end" ? { f, key } : { f, key, input: random.below(logOf(key).length + 2) };
    },
    answer({ f, key = "", input = null }) {
      const log = logOf(key);
      if (f === "append") return { output: log.push(input) - 1 };
      return { output: f === "end" ? log.length : log[input as number] ?? null };
    },
  };
}

function simulatedBank(keys: number): SimulatedObject {
  const held: Record<string, number> = {};
  return {
    request(random) {
      const key = `a${random.below(keys)}`;
      const f = random.pick(["deposit", "withdraw", "balance", "transfer", "accounts"]);
      const amount = random.between(1, 100);
      if (f === "accounts") return { f };
      if (f === "balance") return { f, key };
      if (f !== "transfer") return { f, key, input: amount };
      return { f, input: { from: key, to: `a${random.below(keys)}`, amount } };
    },
    answer({ f, key, input = null }) {
      if (f === "accounts") return { output: { ...held } };
      const { from, to, amount } = f === "transfer"
        ? input as { from: string; to: string; amount: number }
        : { from: f === "deposit" ? null : key!, to: f === "deposit" ? key! : null, amount: input };
      const isMissing = (account: string | null) => account !== null && !(account in held);
      if (isMissing(from) || (f === "transfer" && isMissing(to))) {
        return { fails: "no_such_account" };
      }
      if (f === "balance") return { output: held[key!] };
      if (from !== null && held[from] < (amount as number)) return { fails: "insufficient_funds" };
      if (from !== null) held[from] -= amount as number;
      if (to !== null) held[to] = (held[to] ?? 0) + (amount as number);
      return f === "transfer" || key === undefined
        ? { output: null }
        : { output: { balance: held[key] } };
    },
  };
}
