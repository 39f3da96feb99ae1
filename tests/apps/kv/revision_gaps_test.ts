/** These tests compare the changes that a store keeps across gaps in its revisions with a plain list. */

import { assert, assertEquals } from "@std/assert";
import { kvApp } from "../../../lib/apps/kv/application.ts";
import { KvMachine } from "../../../lib/apps/kv/machine.ts";
import { equalBytes } from "../../../lib/base/encoding/bytes.ts";
import { EVICTED_KEYS_LEVEL, REVISION_GAPS_LEVEL } from "../../../lib/base/stored_levels.ts";
import { limits } from "../../../lib/base/limits.ts";
import { Prng } from "../../../lib/base/prng.ts";

const bytes = (text: string) => new TextEncoder().encode(text);

function apply(machine: KvMachine, command, timeMs: number, level = REVISION_GAPS_LEVEL) {
  const context = { index: 1, term: 1, timeMs, level };
  return kvApp.decodeResponse(machine.apply(kvApp.encodeCommand(command), context));
}

/** Returns the revisions of all changes to `key` after a revision, as a watcher receives them. */
function watched(machine: KvMachine, key: string, after: number): number[] | string {
  const revisions = [];
  after = machine.skipEvicted((other) => other === key, after);
  while (after < machine.revision) {
    const query = kvApp.encodeQuery({ op: "changes", prefix: bytes(key), after });
    const response = kvApp.decodeResponse(machine.query(query));
    if (response.kind === "refused") return response.code;
    revisions.push(...response.changes.map(({ revision }) => revision));
    after = response.upTo;
  }
  return revisions;
}

for (let seed = 1; seed <= 5; seed += 1) {
  Deno.test(`a watch continues from every revision of the history, and from no other (seed ${seed})`, () => {
    const random = new Prng(seed);
    const machine = new KvMachine();
    const large = new Uint8Array(limits.valueBytes);
    const history = [{ revision: 0, key: null }];
    for (let step = 0, timeMs = 1; step < 60; step += 1, timeMs += random.below(2)) {
      const key = random.pick([null, "large", "small"]);
      const value = key === "large" ? large : bytes("x");
      const command = key === null
        ? { op: "raise", timeMs }
        : { op: "set", requestId: `r${step}`, key: bytes(key), value, ttlMs: null };
      const { revision } = apply(machine, command, timeMs);
      if (revision > history.at(-1).revision) history.push({ revision, key });
      if (key === null) assert(revision >= timeMs * 1_000);
    }
    const loaded = new KvMachine();
    loaded.restore(machine.snapshot());
    assertEquals(loaded.checksum(), machine.checksum());
    const retained = machine["state"].changes.all();
    assertEquals(loaded["state"].changes.all().map(({ revision }) => revision), [
      ...retained.map(({ revision }) => revision),
    ]);
    const firstRetained = history.length - retained.length;
    assert(firstRetained > 1, "some changes were evicted");
    for (const [at, { revision }] of history.entries()) {
      const expected = history.slice(at + 1).filter(({ key }) => key === "small");
      const revisions = expected.map((one) => one.revision);
      const isKnown = expected.every((one) => history.indexOf(one) >= firstRetained);
      assertEquals(watched(machine, "small", revision), isKnown ? revisions : "changes_forgotten");
      const isRetained = at + 1 >= firstRetained;
      assertEquals(watched(loaded, "small", revision), isKnown ? revisions : "changes_forgotten");
      if (isRetained) assertEquals(machine.hasChanges("small", revision), revisions.length > 0);
      if ((history[at + 1]?.revision ?? 0) <= revision + 1) continue;
      for (const inside of [revision + 1, history[at + 1].revision - 1]) {
        assertEquals(watched(machine, "unused", inside), "changes_forgotten");
        assertEquals(watched(loaded, "unused", inside), "changes_forgotten");
      }
    }
  });
}

Deno.test("snapshots keep the keys that were evicted from level 9 on, whenever a replica restarted", () => {
  const value = new Uint8Array(limits.valueBytes);
  const restarted = (machine: KvMachine) => {
    const loaded = new KvMachine();
    loaded.restore(machine.snapshot());
    return loaded;
  };
  const running = new KvMachine();
  let restarting = new KvMachine();
  for (const level of [EVICTED_KEYS_LEVEL - 1, EVICTED_KEYS_LEVEL]) {
    const before = running.revision;
    for (let step = 0; step < 12; step += 1) {
      const requestId = `r${level}-${step}`;
      const command = { op: "set", requestId, key: bytes("large"), value, ttlMs: null };
      for (const machine of [running, restarting]) apply(machine, command, 1, level);
      if (step % 5 === 0) restarting = restarted(restarting);
    }
    assert(equalBytes(running.snapshot(), restarting.snapshot()));
    assertEquals(watched(running, "quiet", before), []);
    const expected = level < EVICTED_KEYS_LEVEL ? "changes_forgotten" : [];
    assertEquals(watched(restarted(restarting), "quiet", before), expected);
  }
});

Deno.test("a key that is due at a raise expires above the gap", () => {
  const machine = new KvMachine();
  const lock = { op: "set", requestId: "a", key: bytes("lock"), value: bytes("x"), ttlMs: 1_000 };
  apply(machine, lock, 1);
  apply(machine, { op: "raise", timeMs: 5_000 }, 5_000);
  apply(machine, { op: "expire" }, 5_000);
  assertEquals(watched(machine, "lock", 1), [5_000_001]);
});

Deno.test("a raise changes nothing at a released level, or with an impossible time", () => {
  const machine = new KvMachine();
  const released = apply(machine, { op: "raise", timeMs: 5 }, 5, REVISION_GAPS_LEVEL - 1);
  assertEquals(released.code, "malformed");
  assertEquals(apply(machine, { op: "raise", timeMs: 9e12 }, 5).code, "invalid_argument");
  assertEquals(machine.revision, 0);
});
