/** These tests check which topic is held to have taken a disk's last space. */

import { assertEquals } from "@std/assert";
import { RecentGrowth } from "../../lib/broker/space/recent_growth.ts";

const MIB = 2 ** 20;
const DISK_MIB = 10_000;

/**
 * Records each state of the topics, in mebibytes, and returns the topic after the last one.
 * `otherFiles` and `copies` are not topics.
 */
function growerAfter(...states: Record<string, number>[]) {
  const growth = new RecentGrowth();
  growth.resize(DISK_MIB * MIB);
  for (const [at, state] of states.slice(1).entries()) {
    const changeOf = (name: string) => ((state[name] ?? 0) - (states[at][name] ?? 0)) * MIB;
    const topics = Object.keys(state).filter((name) => !["otherFiles", "copies"].includes(name));
    growth.record({
      grownBytes: new Map(topics.map((topic) => [topic, Math.max(0, changeOf(topic))])),
      cycledBytes: new Map(),
      copiedBytes: changeOf("copies"),
      otherBytes: changeOf("otherFiles"),
    }, 0);
  }
  const sizes = Object.entries(states.at(-1)!).map(([topic, size]) => [topic, size * MIB]);
  return growth.grower(new Map(sizes))?.topic;
}

Deno.test("what a broker finds at its start, and a little more, is no growth", () => {
  assertEquals(growerAfter({ old: 5_000 }, { old: 5_000, logs: 40 }), undefined);
});

Deno.test("a runaway topic is named although a larger one has grown just before", () => {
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

Deno.test("a topic that grows during a faster rebuild is not the cause", () => {
  const during = (copies: number) =>
    [1, 2, 3].map((at) => ({ logs: 60 * at, copies: copies * at }));
  assertEquals(growerAfter({}, ...during(50)), "logs");
  assertEquals(growerAfter({}, ...during(200)), undefined);
});

Deno.test("no topic is named once many have taken the space in equal parts", () => {
  const many = (size: number) => Object.fromEntries([..."abcdefgh"].map((name) => [name, size]));
  const later = [15, 30].map((size) => ({ logs: 150, ...many(size) }));
  assertEquals(growerAfter({}, { logs: 150 }, ...later), undefined);
});

Deno.test("no topic is named if other files have taken the space", () => {
  const before = [{ old: 3_000 }, { old: 3_000, orders: 150 }];
  assertEquals(growerAfter(...before), "orders");
  const filled = { old: 3_000, orders: 150, otherFiles: 6_000 };
  assertEquals(growerAfter(...before, filled), undefined);
  assertEquals(growerAfter(...before, filled, { ...filled, logs: 60 }), "logs");
});

Deno.test("a topic is named although four more of its replicas share the disk", () => {
  assertEquals(growerAfter({ old: 3_000 }, { old: 3_000, logs: 150, otherFiles: 600 }), "logs");
});
