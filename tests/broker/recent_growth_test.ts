/** These tests check which topic is held to have taken a disk's last space. */

import { assertEquals } from "@std/assert";
import { RecentGrowth } from "../../lib/broker/space/recent_growth.ts";

const MIB = 2 ** 20;
const DISK_MIB = 10_000;

/**
 * Records each state of the topics, in mebibytes, and returns the topic after the last one.
 * `otherFiles` is not a topic.
 */
function growerAfter(...states: Record<string, number>[]) {
  const growth = new RecentGrowth();
  let sizes;
  for (const state of states) {
    sizes = new Map(Object.entries(state).map(([topic, size]) => [topic, size * MIB]));
    sizes.delete("otherFiles");
    growth.record(sizes, Object.values(state).reduce((free, size) => free - size, DISK_MIB) * MIB);
  }
  return growth.grower(sizes)?.topic;
}

Deno.test("what a broker finds at its start, and a little more, is no growth", () => {
  assertEquals(growerAfter({ old: 5_000 }, { old: 5_000, logs: 40 }), undefined);
});

Deno.test("a runaway topic is named although a larger one was restored just before", () => {
  const runaway = [50, 100, 150, 200].map((debug) => ({ old: 5_000, debug }));
  assertEquals(growerAfter({}, { old: 5_000 }), "old");
  assertEquals(growerAfter({}, { old: 5_000 }, ...runaway), "debug");
});

Deno.test("after a deletion, a topic stays named until it is small or another one grows", () => {
  const before = [{ a: 3_000, b: 0 }, { a: 3_000, b: 500 }, { b: 500 }];
  assertEquals(growerAfter(...before), "b");
  assertEquals(growerAfter(...before.slice(0, 2), { a: 2_000, b: 10 }), undefined);
  assertEquals(growerAfter(...before, { a: 200, b: 500 }), "a");
});

Deno.test("a busy topic with a limit does not hide one that keeps growing", () => {
  const states = Array.from({ length: 300 }, (_, at) => ({ busy: 900 + at % 2 * 40, slow: at }));
  assertEquals(growerAfter(...states), "slow");
});

Deno.test("no topic is named if other files have taken the space", () => {
  const before = [{ old: 3_000 }, { old: 3_000, orders: 150 }];
  assertEquals(growerAfter(...before), "orders");
  const filled = { old: 3_000, orders: 150, otherFiles: 6_000 };
  assertEquals(growerAfter(...before, filled), undefined);
  assertEquals(growerAfter(...before, filled, { ...filled, logs: 30 }), "logs");
});

Deno.test("a topic is named although four more of its replicas share the disk", () => {
  assertEquals(growerAfter({ old: 3_000 }, { old: 3_000, logs: 150, otherFiles: 600 }), "logs");
});
