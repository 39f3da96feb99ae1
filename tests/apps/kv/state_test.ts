/** These tests check the key-value store's point-in-time views, snapshots and size limit. */

import { assert, assertEquals } from "@std/assert";
import { concatBytes, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { pack } from "../../../lib/base/encoding/msgpack.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { kvApp, type KvResponse } from "../../../lib/apps/kv/application.ts";
import { KvMachine } from "../../../lib/apps/kv/machine.ts";
import {
  openSessionCommand,
  sessionCommand,
  SessionMachine,
  sessionResponses,
} from "../../../lib/consensus/node/sessions.ts";
import { streamOf } from "../../../lib/consensus/multiraft/snapshots/state_stream.ts";
import { crc32c } from "../../../lib/base/encoding/crc32c.ts";
import { codeOf, restored, setCommand, START_MS, Store } from "./store.ts";

Deno.test("a frozen view is not affected by commands applied while it is read", () => {
  const store = new Store();
  const random = new Prng(3);
  const act = () => {
    const key = `k${random.below(400)}`;
    const dice = random.below(10);
    if (dice < 2) store.delete(key);
    else if (dice < 4) store.set(key, "short-lived", random.between(1, 500));
    else store.set(key, "v".repeat(random.below(2_000)));
    store.timeMs += 1;
  };
  for (let step = 0; step < 2_000; step += 1) act();
  const before = store.machine.snapshot();
  const parts: Uint8Array[] = [];
  for (const part of store.machine.freeze()) {
    parts.push(part);
    for (let step = 0; step < 50; step += 1) act();
  }
  assert(parts.length > 5, "it comes in parts");
  assert(parts.every((part) => part.length < 80_000), "no part is long");
  assertEquals(restored(parts).snapshot(), before);
});

Deno.test("a full store refuses only the commands that would grow it", () => {
  const store = new Store(new KvMachine(10_000));
  let stored = 0;
  while (codeOf(store.set(`k${stored}`, "x".repeat(900))) === "ok") stored += 1;
  assertEquals([stored, codeOf(store.set("more", "x".repeat(900)))], [10, "storage_full"]);
  const { revision } = store.machine;
  assertEquals(codeOf(store.cas("k0", "x".repeat(900), "x".repeat(2_000))), "storage_full");
  assertEquals(store.machine.revision, revision, "a refusal changes nothing");
  assertEquals(codeOf(store.set("k1", "y".repeat(900))), "ok", "an equally long value");
  assertEquals(codeOf(store.set("k2", "short")), "ok");
  assertEquals(codeOf(store.set("more", "x".repeat(700))), "ok", "there is room again");
  store.delete("k3");
  assertEquals(codeOf(store.set("k4", "x".repeat(1_700))), "ok");
  // A restored machine counts the same bytes.
  const copy = new Store(new KvMachine(10_000));
  copy.machine.restore(store.machine.snapshot());
  const next = store.newId();
  while (copy.newId() !== next);
  for (const key of ["a", "k5", "k6"]) {
    const [left, right] = [store, copy].map((each) => codeOf(each.set(key, "x".repeat(1_000))));
    assertEquals(left, right);
  }
  store.set("gone", "x".repeat(50), 10);
  store.timeMs += 10_000;
  for (let at = 0; at < 10; at += 1) store.delete(`k${at}`);
  store.delete("more");
  assertEquals(codeOf(store.set("large", "x".repeat(9_900))), "ok", "nothing of them is counted");
});

Deno.test("snapshots of versions 1 and 2 are still restored, with the requests they remember", () => {
  const [a, b] = [utf8("a"), utf8("b")];
  const changes = [["set", b, utf8("2")], ["delete", utf8("c"), null]];
  const set = (requestId: string, value: string) => setCommand(requestId, "a", value);
  const answer: KvResponse = { kind: "set", revision: 1 };
  // A long command was stored as its length, its checksum and its first bytes.
  const long = kvApp.encodeCommand(set("id-2", "x".repeat(500)));
  const short = concatBytes([pack([long.length, crc32c(long)]), long.subarray(0, 64)]);
  const packed = pack(kvApp.responses.encode(answer));
  const whole = kvApp.encodeCommand(set("id-1", "x"));
  const requests = [["id-1", whole, packed], ["id-2", short, packed]];
  const entries = [[a, utf8("1"), 1, null], [b, utf8("2"), 2, START_MS + 5]];
  const first = pack([1, [3, entries, changes, [2, requests]]]);
  const second = [[3, changes.length, 2], entries, null, changes, null, requests, null];
  for (const snapshot of [first, concatBytes([...streamOf(2, second)])]) {
    const store = new Store();
    store.machine.restore(snapshot);
    assertEquals([store.machine.revision, store.get("a"), store.get("b")], [3, "1", "2"]);
    assertEquals(store.changes(1), ["2 set b 2", "3 delete c"]);
    assertEquals(store.machine.nextExpiryMs, START_MS + 5);
    assertEquals(store.run(set("id-1", "x")), answer);
    assertEquals(store.run(set("id-2", "x".repeat(500))), answer);
    assertEquals(codeOf(store.run(set("id-2", "y".repeat(500)))), "invalid_argument");
    assertEquals(restored(store.machine.freeze()).snapshot(), store.machine.snapshot());
  }
});

Deno.test("restoring a snapshot replaces the whole state", () => {
  const [store, other] = [new Store(), new Store()];
  store.set("kept", "new");
  other.set("kept", "old");
  other.set("gone", "old");
  other.machine.restore(store.machine.snapshot());
  assertEquals(other.machine.snapshot(), store.machine.snapshot());
});

Deno.test("session responses from an older snapshot equal those of a replica that applied the commands", () => {
  const commands = [kvApp.encodeCommand(setCommand("id", "a", "1"))];
  const request = { session: 1, sequence: 1, lowestUnacknowledged: 1, commands };
  const context = (index: number) => ({ index, term: 1, timeMs: START_MS });
  const kv = new KvMachine();
  const machine = new SessionMachine(kv);
  machine.apply(openSessionCommand(), context(1));
  const answer = machine.apply(sessionCommand(request), context(2));
  const older = pack(sessionResponses(answer)[0]);
  const sessions = streamOf(2, [[1, 1, [[1, older]]], null, machine.invitations.snapshot()]);
  const copy = new SessionMachine(new KvMachine());
  copy.restore(concatBytes([...sessions, kv.snapshot()]));
  assertEquals(copy.checksum(), machine.checksum());
  assertEquals(copy.apply(sessionCommand(request), context(3)), answer);
});
