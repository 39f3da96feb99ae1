/** These tests check how a node expires keys and serves watchers. */

import { assertEquals, assertRejects } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { limits } from "../../../lib/base/limits.ts";
import { silentLogger } from "../../../lib/base/logging/logger.ts";
import { kvApp } from "../../../lib/apps/kv/application.ts";
import { CHECK_INTERVAL_MS, startExpirer } from "../../../lib/apps/kv/expirer.ts";
import { watchCodec, WatchService } from "../../../lib/apps/kv/watch_service.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { VirtualClock } from "../../support/virtual_time.ts";
import { Store } from "./store.ts";

/**
 * A store whose entries get their timestamps from the clock, with an expirer that proposes to it.
 */
class Node {
  readonly clock = new VirtualClock();
  readonly store = new Store();
  leads = true;
  proposals = 0;
  failures = 0;
  readonly expirer = startExpirer({
    logTimeMs: () => this.clock.wallMs(),
    clock: this.clock,
    logger: silentLogger,
    machine: this.store.machine,
    isLeader: () => this.leads,
    propose: (command) => this.propose(command),
  });

  constructor() {
    this.store.timeMs = this.clock.wallMs();
  }

  private propose(command: Uint8Array): Promise<unknown> {
    this.proposals += 1;
    if (this.proposals <= this.failures) {
      return Promise.reject(new TrilogError("unavailable", "Cannot propose: told so"));
    }
    this.store.timeMs = this.clock.wallMs();
    return Promise.resolve(this.store.applyBytes(command));
  }
}

Deno.test("the leader expires a key soon after it is due, and proposes nothing before", async () => {
  const node = new Node();
  node.store.set("a", "1", 1_000);
  await node.clock.run(999);
  assertEquals([node.proposals, node.store.get("a")], [0, "1"]);
  await node.clock.run(CHECK_INTERVAL_MS + 2);
  assertEquals([node.proposals, node.store.get("a")], [1, null]);
  await node.clock.run(10_000);
  assertEquals(node.proposals, 1);
});

Deno.test("a follower expires no keys, and a failed proposal is retried", async () => {
  const node = new Node();
  node.store.set("a", "1", 100);
  node.leads = false;
  await node.clock.run(1_000);
  assertEquals([node.proposals, node.store.get("a")], [0, "1"]);
  node.leads = true;
  node.failures = 2;
  await node.clock.run(10 * CHECK_INTERVAL_MS);
  assertEquals([node.proposals, node.store.get("a")], [3, null]);
  node.expirer.cancel();
  node.store.set("b", "1", 1);
  await node.clock.run(1_000);
  assertEquals(node.proposals, 3);
});

/** The signal of callers that never abort. */
const WAITING = new AbortController().signal;

/** The parts of a node that watchers depend on. */
class Watched {
  readonly clock = new VirtualClock();
  readonly store = new Store();
  readonly listeners = new Set<(applied: number) => void>();
  leader: string | null = "k1";
  readonly watching: WatchService;

  constructor() {
    const replica = {
      raft: this as never,
      onApplied: (listener: (applied: number) => void) => {
        this.listeners.add(listener);
        return () => this.listeners.delete(listener);
      },
    };
    const { clock, store } = this;
    this.watching = new WatchService({ clock, machine: store.machine, replica: () => replica });
  }

  set(key: string, value = "x"): void {
    this.store.set(key, value);
    for (const listener of this.listeners) listener(this.store.index);
  }

  /**
   * Returns the revisions of the changes in the response, and the revision up to which it is
   * complete.
   */
  async watch(prefix: string, after: number, signal = WAITING): Promise<[number[], number]> {
    const params = watchCodec.encode({ prefix: utf8(prefix), after, deadlineMs: 1_000 });
    const answer = kvApp.decodeResponse(await this.watching.serve(params, signal));
    if (answer.kind !== "changes") throw new Error(answer.kind);
    return [answer.changes.map(({ revision }) => revision), answer.upTo];
  }
}

Deno.test("existing changes are returned at once, and later ones when they happen", async () => {
  const node = new Watched();
  node.set("a");
  node.set("b");
  assertEquals(await node.watch("a", 0), [[1], 2]);
  const waiting = node.watch("a", 2);
  await Promise.resolve();
  node.set("b");
  await Promise.resolve();
  node.set("a");
  assertEquals(await waiting, [[4], 4]);
  assertEquals([node.listeners.size, node.clock.pendingTimers], [0, 0]);
});

Deno.test("a call ends at its timeout and returns the revision that it reached", async () => {
  const node = new Watched();
  node.set("b");
  assertEquals(await node.clock.settle(node.watch("a", 0)), [[], 1]);
  assertEquals([node.listeners.size, node.clock.pendingTimers], [0, 0]);
});

Deno.test("changes to other keys do not affect a waiting watcher", async () => {
  const node = new Watched();
  const value = "x".repeat(200 * 1024);
  const seen: number[] = [];
  const watcher = (async () => {
    for (let upTo = 0; seen.length < 2;) {
      const [changes, next] = await node.watch("mine", upTo);
      seen.push(...changes);
      upTo = next;
    }
  })();
  node.set("mine");
  // Write 24 MiB to other keys, three times the size of the change log.
  for (let at = 0; at < 120; at += 1) {
    node.set("other", value);
    for (let turn = 0; turn < 10; turn += 1) await Promise.resolve();
  }
  node.set("mine");
  await watcher;
  assertEquals(seen, [1, 122]);
});

Deno.test("a watcher survives writes to other keys that replace the change log in one step", async () => {
  const node = new Watched();
  const flood = () => {
    for (let at = 0; at < 10; at += 1) node.store.set("other", "x".repeat(1_000_000));
  };
  const waiting = node.watch("mine", 0);
  await Promise.resolve();
  flood();
  node.set("other");
  assertEquals(await waiting, [[], 11]);
  // The same happens between two calls, and then with many small writes.
  flood();
  for (let at = 0; at <= limits.watchedChanges; at += 1) node.store.set("other", "x");
  node.set("mine");
  const { revision } = node.store.machine;
  assertEquals(await node.watch("mine", 11), [[revision], revision]);
  flood();
  await assertRejects(() => node.watch("mine", revision - 1), Error, "refused");
  await assertRejects(() => node.watch("oth", revision), Error, "refused");
  const params = watchCodec.encode({ prefix: utf8("oth"), after: revision, deadlineMs: 0 });
  assertEquals(
    kvApp.decodeResponse(await node.watching.serve(params, WAITING, true)).kind,
    "changes",
  );
});

Deno.test("a watcher is refused once the keys of the evicted changes are forgotten too", async () => {
  const node = new Watched();
  const key = "k".repeat(limits.keyBytes);
  const count = (limits.watchedBytes + limits.evictedKeyBytes) / limits.keyBytes;
  for (let at = 0; at < count + 10; at += 1) node.store.set(key, "");
  await assertRejects(() => node.watch("mine", 9), Error, "refused");
  assertEquals(await node.watch("mine", 10), [[], count + 10]);
});

Deno.test("a change wakes none of the thousands of watchers of other keys", async () => {
  const node = new Watched();
  for (const key of ["one", "two", "three"]) node.set(key);
  let asked = 0;
  const { machine } = node.store;
  const query = machine.query.bind(machine);
  machine.query = (question) => (asked += 1, query(question));
  const waiting = Array.from({ length: 1_000 }, (_, at) => node.watch(`w${at}.`, 3));
  await Promise.resolve();
  for (let at = 0; at < 10; at += 1) {
    node.set("other");
    for (let turn = 0; turn < 10; turn += 1) await Promise.resolve();
  }
  assertEquals([asked, node.listeners.size], [1_000, 1_000]);
  node.set("w7.key");
  assertEquals(await waiting[7], [[14], 14]);
  assertEquals(asked, 1_001);
  // The other watchers have advanced past all changes.
  assertEquals(await node.clock.settle(waiting[8]), [[], 14]);
});

Deno.test("a held call is answered before its caller's revision is evicted", async () => {
  const node = new Watched();
  node.set("mine");
  let done = false;
  const waiting = node.watch("mine", 1).finally(() => done = true);
  let sets = 0;
  for (; !done; sets += 1) {
    node.set("other");
    for (let turn = 0; turn < 6; turn += 1) await Promise.resolve();
  }
  const [changes, upTo] = await waiting;
  assertEquals([changes, upTo], [[], 1 + sets]);
  assertEquals(node.store.changes(1, "mine"), [], "the old position is still remembered");
});

Deno.test("a node that is behind the watcher waits until it has caught up", async () => {
  const node = new Watched();
  node.set("a");
  assertEquals(await node.clock.settle(node.watch("a", 5)), [[], 5]);
});

Deno.test("a node without a leader refuses a watch", async () => {
  const node = new Watched();
  node.leader = null;
  await rejectsWith("unavailable", () => node.watch("a", 0));
});

Deno.test("a stopping node ends the watch calls that it holds", async () => {
  const node = new Watched();
  const held = assertRejects(() => node.watch("a", 0), TrilogError);
  node.watching.stop();
  assertEquals((await held).code, "shutting_down");
  assertEquals([node.listeners.size, node.clock.pendingTimers], [0, 0]);
});

Deno.test("a call ends when its caller no longer waits", async () => {
  const node = new Watched();
  const caller = new AbortController();
  const held = assertRejects(() => node.watch("a", 0, caller.signal), TrilogError);
  assertEquals(node.listeners.size, 1);
  caller.abort(new TrilogError("cancelled", "Cannot call: the caller no longer waits"));
  await held;
  assertEquals([node.listeners.size, node.clock.pendingTimers], [0, 0]);
});

Deno.test("attack: calls that are held keep megabytes each", async () => {
  const node = new Watched();
  const long = "x".repeat(limits.keyBytes + 1);
  await rejectsWith("key_too_large", () => node.watch(long, 0));
});

Deno.test("attack: calls of some clients that wait for changes take all memory of a node", async () => {
  const node = new Watched();
  const callers = Array.from({ length: 16_384 }, () => new AbortController());
  const held = callers.map(({ signal }) => node.watch("a", 0, signal).catch(() => {}));
  await assertRejects(() => node.watch("a", 0), TrilogError, "too many watchers");
  for (const caller of callers) caller.abort();
  await Promise.all(held);
  assertEquals(await node.clock.settle(node.watch("a", 0)), [[], 0]);
});

Deno.test("attack: thousands of calls at once for all changes fill the memory of a node", async () => {
  const clock = new VirtualClock();
  const value = new Uint8Array(2 ** 20);
  const change = { revision: 1, kind: "set", key: utf8("k"), value } as const;
  const answer = kvApp.responses.encode({ kind: "changes", changes: [change], upTo: 1 });
  let asked = 0;
  const query = () => (asked += 1, answer);
  const changes = { isNearEviction: () => false, hasChanges: () => true, skipEvicted: () => 0 };
  const machine = { query, ...changes, revision: 1 };
  const watching = new WatchService({ clock, machine, replica: () => null });
  const params = watchCodec.encode({ prefix: utf8(""), after: 0, deadlineMs: 1_000 });
  const answers = Promise.all(Array.from({ length: 1_000 }, () => watching.serve(params, WAITING)));
  await Promise.resolve();
  assertEquals(asked < 50, true, `${asked} answers in one turn`);
  assertEquals((await clock.settle(answers)).length, 1_000);
});
