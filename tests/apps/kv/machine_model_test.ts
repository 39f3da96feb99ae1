/** These tests compare the key-value state machine with a simple model under random commands. */

import { assert, assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { kvApp } from "../../../lib/apps/kv/application.ts";
import { KvMachine } from "../../../lib/apps/kv/machine.ts";
import { codeOf, restored, setCommand, Store } from "./store.ts";

const SEEDS = 30;
const STEPS = 400;
const KEYS = ["a", "ab", "b", "ba", "c"];

/** A simple model of the store's content. */
class Model {
  readonly entries = new Map<string, { value: string; endsMs: number }>();

  advanceTo(timeMs: number): void {
    for (const [key, { endsMs }] of this.entries) if (endsMs <= timeMs) this.entries.delete(key);
  }

  list(prefix: string): [string, string][] {
    return [...this.entries].filter(([key]) => key.startsWith(prefix))
      .map(([key, { value }]): [string, string] => [key, value])
      .sort(([left], [right]) => left < right ? -1 : 1);
  }
}

function runRandomCommand(store: Store, model: Model, random: Prng): void {
  const key = random.pick(KEYS);
  const value = String(random.below(3));
  const entries = model.entries.get(key);
  switch (random.below(6)) {
    case 0: {
      const ttlMs = random.pick([null, 1, 20, 500]);
      assertEquals(codeOf(store.set(key, value, ttlMs)), "ok");
      model.entries.set(key, { value, endsMs: ttlMs === null ? Infinity : store.timeMs + ttlMs });
      return;
    }
    case 1:
      assertEquals(store.delete(key), { kind: "deleted", existed: model.entries.delete(key) });
      return;
    case 2:
    case 3: {
      const old = random.chance(0.3) ? null : String(random.below(3));
      const fits = old === null ? entries === undefined : entries?.value === old;
      assertEquals(codeOf(store.cas(key, old, value)) === "ok", fits);
      if (fits) model.entries.set(key, { value, endsMs: Infinity });
      return;
    }
    case 4:
      store.run({ op: "expire" });
      return;
    default:
      assertEquals(store.get(key), entries?.value ?? null);
  }
}

Deno.test("the state machine behaves like a plain map with expiry times", () => {
  for (let seed = 1; seed <= SEEDS; seed += 1) {
    const random = new Prng(seed);
    const store = new Store();
    const model = new Model();
    let ended = 0;
    for (let step = 0; step < STEPS; step += 1) {
      store.timeMs += random.pick([0, 0, 1, 7, 100]);
      const before = model.entries.size;
      model.advanceTo(store.timeMs);
      ended += before - model.entries.size;
      store.run({ op: "expire" });
      runRandomCommand(store, model, random);
      const prefix = random.pick(["", "a", "b", "zz"]);
      assertEquals(store.list(prefix), model.list(prefix), `seed ${seed}, step ${step}`);
    }
    assert(ended > 5, "keys came to their end");
  }
});

Deno.test("a replica restored from a snapshot stays identical to the original", () => {
  for (let seed = 1; seed <= SEEDS; seed += 1) {
    const random = new Prng(seed);
    const store = new Store();
    const model = new Model();
    for (let step = 0; step < 100; step += 1) {
      store.timeMs += random.below(20);
      model.advanceTo(store.timeMs);
      store.run({ op: "expire" });
      runRandomCommand(store, model, random);
    }
    const copy = restored([store.machine.snapshot()]);
    assertEquals(copy.checksum(), store.machine.checksum());
    assertEquals(copy.snapshot(), store.machine.snapshot());
    // From here on, both apply the same commands and must give the same responses and state.
    const apply = store.applyBytes.bind(store);
    store.applyBytes = (command) => {
      const answer = apply(command);
      const context = { index: store.index, term: 1, timeMs: store.timeMs };
      assertEquals(copy.apply(command, context), answer);
      return answer;
    };
    const query = kvApp.encodeQuery({ op: "changes", prefix: utf8(""), after: 0 });
    for (let step = 0; step < 100; step += 1) {
      store.timeMs += random.below(20);
      const key = random.pick(KEYS);
      const dice = random.below(4);
      if (dice < 2) store.set(key, String(random.below(3)), random.pick([null, 1, 30]));
      else if (dice === 2) store.delete(key);
      else store.cas(key, String(random.below(3)), "x");
      assertEquals(copy.query(query), store.machine.query(query));
    }
    assertEquals(copy.snapshot(), store.machine.snapshot());
    assertEquals(copy.revision, store.machine.revision);
    assertEquals(copy.nextExpiryMs, store.machine.nextExpiryMs);
  }
});

Deno.test("equal states have equal snapshots, regardless of their history", () => {
  const one = new Store();
  one.set("a", "1");
  one.set("b", "2");
  const other = new Store();
  other.machine.restore(one.machine.snapshot());
  one.set("c", "3", 50);
  other.run(setCommand("id-3", "c", "3", 50));
  assertEquals(other.machine.snapshot(), one.machine.snapshot());
  other.machine.restore(new KvMachine().snapshot());
  assertEquals(other.list(), [], "nothing of the old state remains");
  assertEquals(other.machine.nextExpiryMs, null);
});
