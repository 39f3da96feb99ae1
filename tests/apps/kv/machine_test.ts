/** These tests check the commands, expiry and change log of the key-value state machine. */

import { assert, assertEquals } from "@std/assert";
import { processorMs } from "../../support/processor_time.ts";
import { throwsWith } from "../../support/refusals.ts";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { limits } from "../../../lib/base/limits.ts";
import { pack, unpack } from "../../../lib/base/encoding/msgpack.ts";
import { kvApp } from "../../../lib/apps/kv/application.ts";
import { ChangeLog } from "../../../lib/apps/kv/changes.ts";
import { KvMachine } from "../../../lib/apps/kv/machine.ts";
import { REQUEST_WINDOW } from "../../../lib/apps/replicated_app/request_memory.ts";
import { codeOf, setCommand, START_MS, Store } from "./store.ts";

Deno.test("set stores and replaces a value, and delete removes it", () => {
  const store = new Store();
  assertEquals(store.get("a"), null);
  assertEquals(store.set("a", "1"), { kind: "set", revision: 1 });
  assertEquals(store.get("a"), "1");
  assertEquals(store.set("a", "2"), { kind: "set", revision: 2 });
  assertEquals(store.get("a"), "2");
  assertEquals(store.delete("a"), { kind: "deleted", existed: true });
  assertEquals(store.delete("a"), { kind: "deleted", existed: false });
  assertEquals(store.get("a"), null);
  assertEquals(store.machine.revision, 3);
});

Deno.test("compare-and-set writes only if the expected value matches", () => {
  const store = new Store();
  assertEquals(codeOf(store.cas("a", "1", "2")), "no_such_key");
  assertEquals(codeOf(store.cas("a", null, "1")), "ok");
  assertEquals(codeOf(store.cas("a", null, "9")), "key_exists");
  assertEquals(codeOf(store.cas("a", "9", "2")), "value_differs");
  assertEquals(codeOf(store.cas("a", "1", "2")), "ok");
  assertEquals(store.get("a"), "2");
});

Deno.test("an empty value is a value", () => {
  const store = new Store();
  store.set("a", "");
  assertEquals(store.get("a"), "");
  assertEquals(codeOf(store.cas("a", "", "1")), "ok");
});

Deno.test("keys and values are bytes of any kind", () => {
  const store = new Store();
  const key = Uint8Array.of(0, 0xff, 0x80);
  const value = Uint8Array.from({ length: 256 }, (_, byte) => byte);
  store.run({ op: "set", requestId: "x", key, value, ttlMs: null });
  const answer = store.query({ op: "get", key });
  assert(answer.kind === "value");
  assertEquals(answer.entry.value, value);
});

Deno.test("lists are sorted by key bytes, regardless of insertion order", () => {
  const store = new Store();
  for (const key of ["é", "b", "a", "aa", "ab", "Z", "a\u{10000}", "a\uffff"]) store.set(key, "x");
  const keys = () => store.list().map(([key]) => key);
  assertEquals(keys(), ["Z", "a", "aa", "ab", "a\uffff", "a\u{10000}", "b", "é"]);
  assertEquals(store.list("a").length, 5);
  store.delete("aa");
  store.set("aaa", "x");
  assertEquals(store.list("aa"), [["aaa", "x"]]);
  assertEquals(store.list("zz"), []);
});

Deno.test("a list of many large values is paged without gaps", () => {
  const store = new Store();
  const large = "v".repeat(400_000);
  for (let at = 0; at < 7; at += 1) store.set(`k${at}`, large);
  store.set("k7", "w".repeat(limits.valueBytes));
  const first = store.query({ op: "list", prefix: utf8("k"), after: new Uint8Array(0) });
  assert(first.kind === "entries" && first.more && first.items.length === 2);
  assertEquals(store.list("k").map(([key]) => key), [0, 1, 2, 3, 4, 5, 6, 7].map((at) => `k${at}`));
});

Deno.test("oversized, empty or malformed commands are refused and change nothing", () => {
  const store = new Store();
  const before = store.machine.snapshot();
  const key = "k".repeat(limits.keyBytes);
  assertEquals(codeOf(store.set("", "x")), "invalid_key");
  assertEquals(codeOf(store.set(`${key}k`, "x")), "key_too_large");
  assertEquals(codeOf(store.set("k", "x".repeat(limits.valueBytes + 1))), "value_too_large");
  assertEquals(codeOf(store.cas("k", "x".repeat(limits.valueBytes), "y")), "value_too_large");
  for (const ttlMs of [0, limits.timeToLiveMs + 1]) {
    assertEquals(codeOf(store.set("k", "x", ttlMs)), "invalid_argument");
  }
  assertEquals(codeOf(store.run(setCommand("no/name", "k", "v"))), "malformed");
  for (const bytes of [utf8("nonsense"), pack([9]), pack([1, "id"]), pack(null)]) {
    assertEquals(store.applyBytes(bytes), store.applyBytes(utf8("\xc1")));
  }
  assertEquals(store.machine.snapshot(), before);
  assertEquals(codeOf(store.set(key, "x".repeat(limits.valueBytes))), "ok");
});

Deno.test("attack: commands of a million values keep all nodes busy", () => {
  const store = new Store();
  // An array of empty arrays.
  const bytes = new Uint8Array(1024 * 1024).fill(0x90);
  bytes[0] = 0xdd;
  new DataView(bytes.buffer).setUint32(1, bytes.length - 5);
  const timeOf = (run: () => void) => {
    const startMs = processorMs();
    run();
    return processorMs() - startMs;
  };
  const refused = () => assertEquals(store.applyBytes(bytes), [0, "malformed"]);
  // Take the fastest of five runs, because garbage collection may delay some.
  const times = Array.from({ length: 5 }, () => timeOf(refused));
  assert(10 * Math.min(...times) < timeOf(() => unpack(bytes)));
});

Deno.test("a retried request gets its original response and changes nothing", () => {
  const store = new Store();
  const command = kvApp.encodeCommand(setCommand("once", "a", "x".repeat(1_000)));
  const first = store.applyBytes(command);
  store.set("a", "2");
  assertEquals(store.applyBytes(command), first);
  assertEquals(store.get("a"), "2");
  const other = { op: "delete", requestId: "once", key: utf8("a") } as const;
  assertEquals(codeOf(store.run(other)), "invalid_argument");
});

Deno.test("the same id with a different long value is not treated as a retry", () => {
  const store = new Store();
  const setting = (value: string) => store.run(setCommand("once", "a", value));
  const long = "x".repeat(5_000);
  assertEquals(codeOf(setting(`${long}1`)), "ok");
  assertEquals(codeOf(setting(`${long}2`)), "invalid_argument");
  assertEquals(codeOf(setting(`${long}1`)), "ok");
});

Deno.test("an id with a request count that may have been evicted is refused", () => {
  const store = new Store();
  const command = { op: "delete", requestId: "t0.x", key: utf8("a") } as const;
  assertEquals(codeOf(store.run(command)), "ok");
  for (let at = 0; at <= REQUEST_WINDOW; at += 1) store.delete("b");
  assertEquals(codeOf(store.run(command)), "session_expired");
});

Deno.test("a key with a time to live expires only by the timestamps of log entries", () => {
  const store = new Store();
  store.set("a", "1", 1_000);
  assertEquals(store.machine.nextExpiryMs, START_MS + 1_000);
  assertEquals(store.get("a"), "1");
  store.timeMs += 999;
  store.set("b", "2");
  assertEquals(store.get("a"), "1");
  store.timeMs += 1;
  // The key is due, but no entry has advanced the log time, so every replica still has it.
  assertEquals(store.get("a"), "1");
  store.run({ op: "expire" });
  assertEquals(store.get("a"), null);
  assertEquals(store.machine.nextExpiryMs, null);
  assertEquals(store.changes(0), ["1 set a 1", "2 set b 2", "3 expire a"]);
});

Deno.test("a due key expires before the command that advances the time takes effect", () => {
  const store = new Store();
  store.set("a", "1", 1_000);
  store.timeMs += 1_000;
  assertEquals(codeOf(store.cas("a", null, "2")), "ok");
  assertEquals(store.changes(1), ["2 expire a", "3 set a 2"]);
});

Deno.test("setting a key replaces or removes its time to live", () => {
  const store = new Store();
  store.set("stays", "1", 1_000);
  store.set("stays", "2");
  store.set("longer", "1", 1_000);
  store.set("longer", "2", 3_000);
  store.set("shorter", "1", 3_000);
  store.set("shorter", "2", 1_000);
  store.set("deleted", "1", 1_000);
  store.delete("deleted");
  store.set("deleted", "2");
  store.timeMs += 1_000;
  store.run({ op: "expire" });
  assertEquals(store.list().map(([key]) => key), ["deleted", "longer", "stays"]);
  store.timeMs += 2_000;
  store.run({ op: "expire" });
  assertEquals(store.list().map(([key]) => key), ["deleted", "stays"]);
});

Deno.test("keys that are due together expire by time and then by key", () => {
  const store = new Store();
  store.set("b", "", 10);
  store.set("c", "", 5);
  store.set("a", "", 10);
  store.timeMs += 10;
  store.run({ op: "expire" });
  assertEquals(store.changes(3), ["4 expire c", "5 expire a", "6 expire b"]);
});

Deno.test("changes are listed after a revision and by prefix", () => {
  const store = new Store();
  store.set("a1", "x");
  store.set("b1", "y");
  store.delete("a1");
  store.delete("a1");
  store.set("a2", "z");
  assertEquals(store.changes(0), ["1 set a1 x", "2 set b1 y", "3 delete a1", "4 set a2 z"]);
  assertEquals(store.changes(1, "a"), ["3 delete a1", "4 set a2 z"]);
  assertEquals(store.changes(4), []);
  assertEquals(store.changes(99), []);
  const answer = store.query({ op: "changes", prefix: utf8("none"), after: 1 });
  assertEquals(answer, { kind: "changes", changes: [], upTo: 4 });
});

Deno.test("a query for evicted changes is refused", () => {
  const store = new Store();
  for (let at = 0; at < limits.watchedChanges + 5; at += 1) store.set("a", String(at));
  assertEquals(store.changes(4), "changes_forgotten");
  const kept = store.changes(5);
  assertEquals(kept.length, limits.watchedChanges);
  assertEquals(kept[0], "6 set a 5");
});

Deno.test("overwriting a value repeatedly does not fill memory with old values", () => {
  const changes = new ChangeLog();
  const value = new Uint8Array(limits.valueBytes);
  for (let revision = 1; revision <= 1_000; revision += 1) {
    changes.add({ revision, kind: "set", key: "k", value });
  }
  const held = changes["list"].length * limits.valueBytes;
  assert(held <= 2 * limits.watchedBytes + limits.valueBytes, `${held} bytes are held`);
});

Deno.test("large values evict older changes, and changes are paged without gaps", () => {
  const store = new Store();
  const value = "v".repeat(limits.valueBytes);
  for (let at = 0; at < 10; at += 1) store.set("k", value);
  assertEquals(store.changes(0), "changes_forgotten");
  const revisions: number[] = [];
  for (let after = 3; after < 10;) {
    const page = store.query({ op: "changes", prefix: utf8(""), after });
    assert(page.kind === "changes");
    assertEquals(page.changes.length, 1);
    revisions.push(...page.changes.map(({ revision }) => revision));
    after = page.upTo;
  }
  assertEquals(revisions, [4, 5, 6, 7, 8, 9, 10]);
});

Deno.test("a snapshot of an unknown version is refused", () => {
  throwsWith("unsupported_version", () => new KvMachine().restore(pack([99, null])));
});
