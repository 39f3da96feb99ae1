/** These tests check the library's locks against the store's state machine, on virtual time. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { REQUEST_WINDOW } from "../../lib/apps/replicated_app/request_memory.ts";
import type { LockOptions } from "../../lib/client/store/lock_types.ts";
import { MemoryStore } from "./memory_store.ts";

function setUp() {
  const store = new MemoryStore();
  const { clock } = store;
  const [a, b] = [store.connect(), store.connect()];
  const holder = () => clock.settle(b.locks.holder("x", {}));
  const take = (client: typeof a, options: LockOptions = {}) =>
    clock.settle(client.locks.acquire("x", options));
  const errorOf = (work: Promise<unknown>) => assertRejects(() => clock.settle(work), TrilogError);
  return { store, clock, a, b, holder, take, errorOf };
}

Deno.test("a lock is renewed until it is released, and then passes to a waiter", async () => {
  const { clock, a, b, holder, take, errorOf } = setUp();
  const first = await take(a, { value: "host-a" });
  const waiting = b.locks.acquire("x", {});
  await clock.run(70_000);
  assertEquals(await holder(), { value: "host-a", token: first.token });
  const { code, message } = await errorOf(b.locks.acquire("x", { waitMs: 0 }));
  assertEquals([code, message], ["lock_taken", 'Cannot take lock "x": "host-a" holds it']);
  assertEquals((await errorOf(b.locks.acquire("x", { waitMs: 7_000 }))).code, "lock_taken");
  await clock.settle(a.kv.set("data", "a", { fence: first }));
  assertEquals(await clock.settle(first.release()), true);
  assertEquals(first.signal.reason.code, "cancelled");
  const second = await clock.settle(waiting, 200);
  assert(second.token > first.token);
  assertEquals((await errorOf(a.kv.set("data", "late", { fence: first }))).code, "fenced");
  await clock.settle(second.release());
  assertEquals(clock.pendingTimers, 0);
});

Deno.test("a holder gives up half of the time to live after it sent its last acknowledged request", async () => {
  const { clock, a, b, holder, take } = setUp();
  const first = await take(a);
  a.connection.responseMs = 2_000;
  await clock.run(8_000);
  a.connection.loses = "requests";
  await clock.until("the loss", () => first.signal.aborted);
  assertEquals([Math.round(clock.nowMs / 1_000), first.signal.reason.code], [20, "lock_lost"]);
  const second = await take(b);
  assertEquals(Math.round(clock.nowMs / 1_000), 35);
  a.connection.loses = "nothing";
  assertEquals(await clock.settle(first.release()), false);
  assertEquals((await holder())?.token, second.token);
});

Deno.test("a holder that was paused sees the loss before its timers run", async () => {
  const { clock, a, take } = setUp();
  const lock = await take(a);
  const nowMs = clock.monotonicMs();
  clock.monotonicMs = () => nowMs + 15_000;
  assertEquals(lock.signal.reason.code, "lock_lost");
});

Deno.test("a holder whose key was replaced learns that from its next renewal", async () => {
  const { clock, a, b, take } = setUp();
  const first = await take(a);
  await clock.settle(b.kv.delete("locks/x"));
  await take(b);
  await clock.until("the loss", () => first.signal.aborted, 5_100);
});

Deno.test("a request whose responses were lost is repeated, and the lock is renewed before its use", async () => {
  const { clock, a, holder } = setUp();
  a.connection.loses = "responses";
  const waiting = a.locks.acquire("x", { value: "host-a" });
  await clock.run(20_000);
  const { token } = (await holder())!;
  a.connection.loses = "nothing";
  const lock = await clock.settle(waiting, 4_000);
  assertEquals([lock.token, lock.signal.aborted], [token, false]);
});

Deno.test("a late response does not grant a lock that has passed to another holder", async () => {
  const { clock, a, b, take } = setUp();
  a.connection.loses = "responses";
  let isHeld = false;
  const waiting = a.locks.acquire("x", {}).finally(() => isHeld = true);
  await clock.run(100);
  const other = await take(b);
  a.connection.loses = "nothing";
  await clock.run(10_000);
  assertEquals(isHeld, false);
  await clock.settle(other.release());
  assert((await clock.settle(waiting)).token > other.token);
});

Deno.test("if the store has forgotten the request, only a unique value proves ownership", async () => {
  const { store, clock, a, b } = setUp();
  a.connection.loses = "responses";
  const unique = a.locks.acquire("x", {});
  const named = a.locks.acquire("y", { value: "host" });
  await clock.run(100);
  await clock.settle(b.kv.delete("locks/y"));
  const namesake = await clock.settle(b.locks.acquire("y", { value: "host" }));
  for (let at = 0; at < REQUEST_WINDOW; at += 1) {
    store.run({ op: "delete", requestId: `r${at}`, key: utf8("k") });
  }
  a.connection.loses = "nothing";
  assertEquals((await clock.settle(unique, 4_000)).token, 1);
  await clock.run(1_000);
  await clock.settle(namesake.release());
  assert((await clock.settle(named)).token > namesake.token);
});

Deno.test("a cancelled wait leaves no lock behind", async () => {
  const { clock, a, b, holder, take, errorOf } = setUp();
  a.connection.responseMs = 300;
  const inFlight = new AbortController();
  clock.after(100, () => inFlight.abort());
  assertEquals(
    (await errorOf(a.locks.acquire("x", { signal: inFlight.signal }))).code,
    "cancelled",
  );
  assertEquals(await holder(), null);
  const other = await take(b);
  const waiting = new AbortController();
  clock.after(1_000, () => waiting.abort());
  assertEquals((await errorOf(a.locks.acquire("x", { signal: waiting.signal }))).code, "cancelled");
  await clock.settle(other.release());
  assertEquals((await errorOf(a.locks.acquire("x", { signal: waiting.signal }))).code, "cancelled");
  await clock.run(6_000);
  assertEquals([await holder(), clock.pendingTimers], [null, 0]);
});

Deno.test("closing a client ends its waits and tells its holders to stop", async () => {
  const { clock, a, take, errorOf } = setUp();
  const lock = await take(a);
  clock.after(1_000, () => a.locks.close());
  const { code, retryable } = await errorOf(a.locks.acquire("x", {}));
  assertEquals([code, retryable, lock.signal.reason.code], ["unavailable", false, "lock_lost"]);
  assertEquals((await errorOf(a.locks.acquire("y", {}))).code, "unavailable");
  await clock.run(6_000);
  assertEquals(clock.pendingTimers, 0);
});

Deno.test("holdMs keeps the lock taken after a release and after its holder's death", async () => {
  for (
    const [holdMs, ending] of [[8_000, "release"], [50_000, "release"], [50_000, "death"]] as const
  ) {
    const { clock, a, b, take } = setUp();
    const lock = await take(a, { holdMs });
    await clock.run(6_000);
    if (ending === "death") a.locks.close();
    else await clock.settle(lock.release());
    const next = await take(b, { holdMs });
    assertEquals(Math.floor(clock.nowMs / 1_000), holdMs / 1_000);
    await clock.settle(next.release({ ignoreHold: true }));
    await take(b, { waitMs: 0 });
  }
});

Deno.test("an observer sees each holder, also after the store has skipped revisions", async () => {
  const { store, clock, a, b, take } = setUp();
  const stop = new AbortController();
  const seen: (string | null)[] = [];
  const watching = (async () => {
    for await (const holder of b.locks.watch("x", { signal: stop.signal })) {
      seen.push(holder?.value ?? null);
    }
  })();
  await clock.run(100);
  const first = await take(a, { value: "one" });
  await clock.settle(a.locks.acquire("x2", {}));
  await clock.run(100);
  store.run({ op: "skip", timeMs: 1_000_000 });
  await clock.run(31_000);
  assertEquals(first.signal.reason.code, "lock_lost");
  await take(a, { value: "two" });
  await clock.run(100);
  stop.abort();
  await clock.settle(watching, 10);
  assertEquals(seen, [null, "one", "one", null, "two"]);
});

Deno.test("invalid names and options of a lock are refused", async () => {
  const { a, errorOf } = setUp();
  const invalid = [{ ttlMs: 999 }, { ttlMs: 1e15 }, { waitMs: -1 }, { waitMs: NaN }, { ttl: 5 }];
  for (const options of [...invalid, { holdMs: Infinity }, { value: 1 }, { signal: {} }]) {
    const { code } = await errorOf(a.locks.acquire("x", options as LockOptions));
    assertEquals(code, "invalid_argument", JSON.stringify(options));
  }
  assertEquals((await errorOf(a.locks.acquire("", {}))).code, "invalid_argument");
  assertEquals((await errorOf(a.locks.acquire("x".repeat(4_096), {}))).code, "key_too_large");
});
