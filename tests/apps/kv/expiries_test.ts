/** These tests check the heap that orders keys by expiry time. */

import { assertEquals } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { type Expiry, ExpiryHeap } from "../../../lib/apps/kv/expiries.ts";

/** Removes all keys and returns them in order of expiry. */
function drain(expiries: ExpiryHeap): string[] {
  const keys: string[] = [];
  for (let next = expiries.first; next !== null; next = expiries.first) {
    keys.push(`${next.atMs} ${next.key}`);
    expiries.remove(next);
  }
  return keys;
}

Deno.test("keys expire by time and then by key, after any sequence of sets, updates and deletes", () => {
  const random = new Prng(5);
  for (let run = 0; run < 50; run += 1) {
    const expiries = new ExpiryHeap();
    const model = new Map<string, Expiry>();
    for (let step = 0; step < 200; step += 1) {
      const key = `k${random.below(40)}`;
      const former = model.get(key) ?? null;
      if (!random.chance(0.3)) {
        model.set(key, expiries.add(key, 100 + random.below(30), former));
      } else if (former !== null) {
        expiries.remove(former);
        model.delete(key);
      }
    }
    const wanted = [...model].map(([key, { atMs }]) => `${atMs} ${key}`).sort();
    assertEquals(drain(expiries), wanted);
  }
});

Deno.test("renewing keys leaves no stale entries", () => {
  const expiries = new ExpiryHeap();
  const held: (Expiry | undefined)[] = [];
  for (let atMs = 0; atMs < 10_000; atMs += 1) {
    const number = atMs % 100;
    held[number] = expiries.add(`k${number}`, atMs, held[number] ?? null);
  }
  assertEquals([expiries["heap"].length, expiries.first?.atMs], [100, 9_900]);
});
