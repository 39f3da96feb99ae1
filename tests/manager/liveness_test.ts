/**
 * These tests check when the leader of the managers declares brokers dead, and when a broker's name
 * can be taken over.
 */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { Prng } from "../../lib/base/prng.ts";
import { Liveness } from "../../lib/manager/liveness.ts";

const second = 1000;
const settings = { intervalMs: second, timeToDeadMs: 10 * second };
const none = { dead: [], alive: [] };
const alive = [{ replicaId: "a", alive: true }];
const dead = [{ replicaId: "a", alive: false }];

/**
 * Runs the check every second from `fromMs` to `toMs`, and returns when "a" was declared dead, or
 * null.
 */
function diesAt(liveness: Liveness, fromMs: number, toMs: number): number | null {
  for (let nowMs = fromMs; nowMs <= toMs; nowMs += second) {
    if (liveness.check(alive, nowMs).dead.length > 0) return nowMs;
  }
  return null;
}

Deno.test("a broker without heartbeats is declared dead after the timeout, and not before", () => {
  const liveness = new Liveness(settings);
  liveness.recordHeartbeat("a", 0);
  assertEquals(diesAt(liveness, 0, 60 * second), 10 * second);
});

Deno.test("a heartbeat restarts the timeout", () => {
  const liveness = new Liveness(settings);
  liveness.recordHeartbeat("a", 0);
  assertEquals(diesAt(liveness, 0, 9 * second), null);
  liveness.recordHeartbeat("a", 9 * second);
  assertEquals(diesAt(liveness, 9 * second, 60 * second), 19 * second);
});

Deno.test("a broker that has sent no heartbeat gets the full timeout from the start of the leadership", () => {
  assertEquals(diesAt(new Liveness(settings), 100 * second, 200 * second), 110 * second);
});

Deno.test("a new leader ignores the heartbeats that it received in an earlier leadership", () => {
  const liveness = new Liveness(settings);
  liveness.recordHeartbeat("a", 0);
  liveness.reset();
  assertEquals(liveness.check(alive, 100 * second), none);
  assertEquals(liveness.lastHeartbeatMs("a"), null);
  assertEquals(diesAt(liveness, 100 * second, 200 * second), 110 * second);
});

Deno.test("a leader that was paused declares no broker dead from outdated heartbeats", () => {
  const liveness = new Liveness(settings);
  liveness.recordHeartbeat("a", 0);
  assertEquals(diesAt(liveness, 0, 3 * second), null);
  assertEquals(liveness.check(alive, 40 * second), none);
  assertEquals(diesAt(liveness, 41 * second, 100 * second), 50 * second);
});

Deno.test("a dead broker is revived by its first heartbeat, not by a change of leader", () => {
  const liveness = new Liveness(settings);
  assertEquals(liveness.check(dead, 0), none);
  liveness.recordHeartbeat("a", second);
  assertEquals(liveness.check(dead, second), { dead: [], alive: ["a"] });
});

Deno.test("a name cannot be taken over within two intervals of its broker's last heartbeat", () => {
  for (const heard of [true, false]) {
    const liveness = new Liveness(settings);
    if (heard) liveness.recordHeartbeat("a", 0);
    assertEquals(liveness.takeoverInMs("a", true, 0), 2 * second, "also if it was not heard yet");
    assertEquals(liveness.takeoverInMs("a", true, 2 * second - 1), 1);
    assertEquals(liveness.takeoverInMs("a", true, 2 * second), 0);
    assertEquals(liveness.takeoverInMs("a", false, 2 * second), 58_000, "elsewhere it may live");
    assertEquals(liveness.takeoverInMs("a", false, 60_000), 0);
  }
});

Deno.test("the course's 15 s and 60 s work, and so does a timeout just above the interval", () => {
  for (const [intervalMs, timeToDeadMs] of [[15_000, 60_000], [1000, 1001], [1000, 3000]]) {
    const liveness = new Liveness({ intervalMs, timeToDeadMs });
    liveness.recordHeartbeat("a", 0);
    let diedMs: number | null = null;
    for (let nowMs = 0; diedMs === null; nowMs += liveness.checkIntervalMs) {
      if (liveness.check(alive, nowMs).dead.length > 0) diedMs = nowMs;
    }
    assertEquals(diedMs >= timeToDeadMs, true);
    assertEquals(diedMs < timeToDeadMs + liveness.checkIntervalMs, true);
  }
});

Deno.test("a timeout that does not exceed the interval is refused", () => {
  assertThrows(() => new Liveness({ intervalMs: 1000, timeToDeadMs: 1000 }));
});

Deno.test("no broker with a heartbeat within the timeout is ever declared dead", () => {
  const ids = ["a", "b", "c"];
  for (let seed = 0; seed < 200; seed += 1) {
    const random = new Prng(seed);
    const liveness = new Liveness(settings);
    const declared = new Map(ids.map((id) => [id, true]));
    const heardMs = new Map<string, number>();
    let leadingSinceMs = 0;
    for (let nowMs = 0; nowMs < 120 * second;) {
      nowMs += random.chance(0.03) ? random.below(30 * second) : random.below(second);
      if (random.chance(0.02)) {
        liveness.reset();
        leadingSinceMs = nowMs;
        heardMs.clear();
      }
      for (const id of ids) {
        if (!random.chance(id === "c" ? 0.01 : 0.3)) continue;
        liveness.recordHeartbeat(id, nowMs);
        heardMs.set(id, nowMs);
      }
      const brokers = ids.map((replicaId) => ({ replicaId, alive: declared.get(replicaId)! }));
      const declarations = liveness.check(brokers, nowMs);
      for (const id of declarations.dead) {
        const lastMs = Math.max(heardMs.get(id) ?? 0, leadingSinceMs);
        assertEquals(declared.get(id) && nowMs - lastMs >= settings.timeToDeadMs, true);
        declared.set(id, false);
      }
      for (const id of declarations.alive) {
        assertEquals(!declared.get(id) && heardMs.has(id), true);
        declared.set(id, true);
      }
    }
  }
});

Deno.test("the leader checks often even if heartbeats are rare, so that startup is not delayed", () => {
  const seldom = new Liveness({ intervalMs: 15 * second, timeToDeadMs: 60 * second });
  assert(seldom.checkIntervalMs <= 500);
});

Deno.test("a broker without heartbeats is declared dead even if every leadership is shorter than the timeout", () => {
  const counted = new Map<string, number>();
  const lives = [{ replicaId: "a", alive: true }, { replicaId: "b", alive: true }];
  let nowMs = 0;
  let deadAtMs: number | null = null;
  for (let term = 1; term <= 20 && deadAtMs === null; term += 1) {
    const liveness = new Liveness({ intervalMs: 15 * second, timeToDeadMs: 60 * second });
    for (const endMs = nowMs + 8 * second; nowMs < endMs; nowMs += 500) {
      // A live broker contacts the new leader at once, and sends its next heartbeat much later.
      if (endMs - nowMs === 7 * second) liveness.recordHeartbeat("b", nowMs);
      const { dead } = liveness.check(lives, nowMs, counted);
      if (dead.length > 0) {
        assertEquals(dead, ["a"]);
        deadAtMs ??= nowMs;
      }
      const stored = liveness.silencesToStore(lives, nowMs, counted);
      for (const { replicaId, unresponsiveMs } of stored) counted.set(replicaId, unresponsiveMs);
    }
  }
  assert(deadAtMs !== null && deadAtMs >= 55 * second && deadAtMs <= 90 * second, `${deadAtMs}`);
  assertEquals(counted.get("b") ?? 0, 0);
});

Deno.test("a new leader gives brokers a grace period, and a heartbeat resets the stored count", () => {
  const counted = new Map([["a", 9 * second]]);
  const liveness = new Liveness(settings);
  assertEquals(liveness.check(alive, 0, counted), none);
  assertEquals(liveness.check(alive, 4.5 * second, counted), none);
  assertEquals(liveness.check(alive, 5 * second, counted).dead, ["a"]);
  const other = new Liveness(settings);
  other.check(alive, 0, counted);
  other.recordHeartbeat("a", second);
  assertEquals(other.check(alive, 3 * second, counted), none);
  assertEquals(other.silencesToStore(alive, second, counted), [{
    replicaId: "a",
    unresponsiveMs: 0,
  }]);
});

Deno.test("a pause of the manager does not let another process take a broker's name", () => {
  const liveness = new Liveness(settings);
  liveness.recordHeartbeat("a", 0);
  liveness.check(alive, 0);
  assertEquals(liveness.takeoverInMs("a", false, 3_600 * second), 60 * second);
});
