/** These tests list keys that fill several pages, while other clients write. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { HIGHEST_LEVEL } from "../../lib/base/levels.ts";
import { Prng } from "../../lib/base/prng.ts";
import { storeCommands } from "../../lib/protocol/store_format.ts";
import { VirtualClock } from "../support/virtual_time.ts";
import { MemoryStore } from "../gateways/http/memory_store.ts";

/** Three such values fill a page. */
const VALUE = new Uint8Array(300_000);
const MEBIBYTE = new Uint8Array(2 ** 20);

/** A store that records each of its states, and calls `meanwhile` before the reads of a turn. */
class BusyStore extends MemoryStore {
  declare readonly clock: VirtualClock;
  readonly states = new Map<number, string[]>();
  meanwhile = () => {};
  private readonly keys = new Map<string, string>();
  private isInTurn = false;

  constructor() {
    super(new VirtualClock(60_000));
  }

  /** Sets a key, or deletes it if `value` is null. */
  write(name: string, value: Uint8Array | null, ttlMs: number | null = null): void {
    const fields = { requestId: `w${this.requests}`, key: utf8(name) };
    const command = value === null
      ? storeCommands.pack({ op: "delete", ...fields })
      : storeCommands.pack({ op: "set", ...fields, value, ttlMs });
    this.machine.apply(command, { index: 1, term: 1, timeMs: 0, level: HIGHEST_LEVEL });
    if (value === null) this.keys.delete(name);
    else this.keys.set(name, `${name} ${this.machine.revision} ${value.length} ${ttlMs}`);
    this.states.set(this.machine.revision, [...this.keys.values()].sort());
  }

  override query(query: Uint8Array) {
    if (!this.isInTurn) this.meanwhile();
    this.isInTurn = true;
    queueMicrotask(() => this.isInTurn = false);
    return super.query(query);
  }

  /** Asserts that a list of the keys `k…` shows the state at its revision. */
  async assertList(after = "", limit?: number): Promise<void> {
    const { entries, more, revision } = await this.clock.settle(
      this.kv.list("k", { after, limit }),
    );
    const expected = this.states.get(revision)!
      .filter((line) => line.startsWith("k") && line.split(" ")[0] > after);
    const listed = entries.map((one) =>
      `${one.key} ${one.revision} ${one.value.length} ${one.expiresAtMs}`
    );
    assertEquals(listed, expected.slice(0, limit));
    assert(more || listed.length === expected.length);
  }
}

function filled(): BusyStore {
  const store = new BusyStore();
  for (let at = 10; at < 20; at += 1) store.write(`k${at}`, VALUE);
  return store;
}

Deno.test("a list shows the state at its revision, whatever is written between its pages", async () => {
  for (let seed = 1; seed <= 20; seed += 1) {
    const [random, store] = [new Prng(seed), filled()];
    store.meanwhile = () => {
      store.write("k10", utf8("changes all the time"), random.between(1, 9));
      const value = random.pick([null, null, utf8("small"), VALUE]);
      store.write(`${random.pick(["k", "k", "x"])}${random.between(11, 22)}`, value, seed);
    };
    await store.assertList(random.pick(["", "k11"]), random.pick([undefined, 5, 8]));
  }
});

Deno.test("large writes to other keys do not disturb a list", async () => {
  const store = filled();
  store.meanwhile = () => {
    for (let at = 0; at < 9; at += 1) store.write("other", MEBIBYTE);
  };
  await store.assertList();
});

Deno.test("a list starts again if it has missed changes, until its time is up", async () => {
  const store = filled();
  let turns = 0;
  const flood = () => {
    for (let at = 0; at < 9; at += 1) store.write("k10", MEBIBYTE);
  };
  store.meanwhile = () => void ((turns += 1) === 2 && flood());
  await store.assertList();
  store.meanwhile = flood;
  const list = store.clock.settle(store.kv.list("k", { timeoutMs: 12 }));
  await assertRejects(() => list, TrilogError, "change faster than they can be read");
});
